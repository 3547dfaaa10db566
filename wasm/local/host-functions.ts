/** Turns JavaScript functions into C function pointers. It compiles code at run time, which only server runtimes allow. */
import type { Instance } from '../sqlite/instance.ts';

/** Takes 32-bit integers or pointers. It must not throw. */
export type HostFunction = (...args: number[]) => unknown;

const I32 = 0x7f;
const adapters = new Map<string, WebAssembly.Module>();

/** A pointer lasts as long as its `owner`, so make one for each kind of callback and select the callee by its user data. */
export function pointerTo(
  owner: Pick<Instance, 'pointerTo'>,
  parameters: number,
  result: 'int' | 'void',
  call: HostFunction,
): number {
  const key = `${parameters} ${result}`;
  const adapter = adapters.get(key) ?? compileAdapter(parameters, result === 'int');
  adapters.set(key, adapter);
  return owner.pointerTo(new WebAssembly.Instance(adapter, { a: { a: call } }).exports['a']!);
}

/** A module that exports its only import. */
function compileAdapter(parameters: number, hasResult: boolean): WebAssembly.Module {
  const section = (id: number, ...item: number[]): number[] => [id, item.length + 1, 1, ...item];
  const types = (count: number): number[] => [count, ...new Array<number>(count).fill(I32)];
  const name = [1, 0x61];
  return new WebAssembly.Module(
    Uint8Array.of(
      ...[0, 0x61, 0x73, 0x6d, 1, 0, 0, 0],
      ...section(1, 0x60, ...types(parameters), ...types(Number(hasResult))),
      ...section(2, ...name, ...name, 0, 0),
      ...section(7, ...name, 0, 0),
    ),
  );
}
