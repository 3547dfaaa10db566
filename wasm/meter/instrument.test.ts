import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import loadWabt from 'wabt';
import { readSqliteModules, sqlitePath } from '../load/node.ts';
import { createSqliteEngine } from '../sqlite/engine.ts';
import { type FuelExports, instrument } from './instrument.ts';

const wabt = await loadWabt();
const official = readFileSync(sqlitePath());

function instantiate(functions: string) {
  const text = `(module (import "env" "memory" (memory 1)) (global i32 (i32.const 0)) ${functions})`;
  const bytes = instrument(new Uint8Array(wabt.parseWat('test', text).toBinary({}).buffer));
  const env = { memory: new WebAssembly.Memory({ initial: 1 }) };
  const { exports } = new WebAssembly.Instance(new WebAssembly.Module(bytes), { env });
  return exports as unknown as FuelExports & Record<'run' | 'malloc', (n: number) => number>;
}

const COUNT_DOWN = '(loop (br_if 0 (local.tee 0 (i32.sub (local.get 0) (i32.const 1)))))';

test.each([
  ['a loop', COUNT_DOWN],
  ['recursion', '(if (local.get 0) (then (drop (call 0 (i32.sub (local.get 0) (i32.const 1))))))'],
  ['a fill', '(memory.fill (i32.const 0) (i32.const 1) (local.get 0))'],
  ['a copy', '(memory.copy (i32.const 0) (i32.const 1) (local.get 0))'],
])('%s traps when the fuel is exhausted', (_, code) => {
  const { run, setFuel, getFuel } = instantiate(
    `(func (export "run") (param i32) (result i32) ${code} (i32.const 7))`,
  );
  expect(run(1000)).toBe(7);
  setFuel(200);
  expect(run(2)).toBe(7);
  expect(() => run(1000)).toThrow(WebAssembly.RuntimeError);
  expect(getFuel()).toBeLessThan(0);
});

test('the allocator and the functions that it calls use no fuel', () => {
  const { malloc, setFuel, getFuel } = instantiate(`(func (param i32) ${COUNT_DOWN})
    (func (export "malloc") (param i32) (result i32) (call 0 (local.get 0)) (local.get 0))`);
  setFuel(5);
  expect([malloc(1000), getFuel()]).toEqual([1000, 5]);
});

test('an unknown instruction is refused', () => {
  expect(() => instantiate('(func (export "run") (drop (ref.null func)))')).toThrow(/0xd0/);
});

test('an engine refuses a compiled module without a counter', () => {
  const modules = { ...readSqliteModules(), sqlite: new WebAssembly.Module(official) };
  expect(() => createSqliteEngine(modules)).toThrow(
    expect.objectContaining({ code: 'CONFIG_INVALID' }),
  );
});
