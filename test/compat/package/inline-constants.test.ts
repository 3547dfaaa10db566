/** The build inlines a constant only where its name cannot mean anything else. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { readInlined } from '../../../scripts/inline-constants.mjs';

const folder = mkdtempSync(join(tmpdir(), 'quorlite-constants-'));
afterAll(() => rmSync(folder, { recursive: true }));

const CONSTANTS = `export const SIZE: number = 4 * 1024;
  export const Lane = { control: 0, bulk: SIZE + 1 } as const;
  export const counters = { calls: 0 };
  export const Merged = { calls: 1, ...counters } as const;
  export let level = 1;
  const OTHER = 7;
  export { level as OTHER };`;
const IMPORT =
  "import { SIZE, Lane as L, counters, Merged, level, OTHER } from './constants.ts';\n";
writeFileSync(join(folder, 'constants.ts'), CONSTANTS);
let count = 0;

function inlined(code: string): string {
  const path = join(folder, `${count++}.ts`);
  writeFileSync(path, IMPORT + code);
  return readInlined(path).slice(IMPORT.length);
}

test.each([
  ["f('é😀', SIZE.toFixed(), L.bulk)", "f('é😀', (4096).toFixed(), (4097))"],
  ['f({ [L.control]: a[SIZE] as number })', 'f({ [(0)]: a[(4096)] as number })'],
  ['function f(a = SIZE) {}', 'function f(a = (4096)) {}'],
])('inlines %s', (code, expected) => {
  expect(inlined(code)).toBe(expected);
});

test.each([
  'f(counters.calls, Merged.calls, level, OTHER, L[bulk])',
  'f({ SIZE }, { SIZE: 1 }, a.SIZE, a.L.bulk, "SIZE")',
  'function f(SIZE) { return SIZE; }',
  'f(({ a: [L] }) => L.bulk)',
  '{ const { SIZE = 1 } = a; f(SIZE); }',
  'try {} catch (SIZE) { f(SIZE); }',
  'let a: typeof SIZE | typeof L.bulk;',
  'export { SIZE };',
])('leaves %s', (code) => {
  expect(inlined(code)).toBe(code);
});
