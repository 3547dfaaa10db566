/**
 * Locates the definitions of built-in SQL functions, by searching SQLite's static data for their
 * names.
 */
import { assert } from '../../src/util/assert.ts';
import type { WrappedFunction } from './charged-functions.ts';
import type { Pointer } from './exports.ts';
import type { RowidFunction } from './functions.ts';
import type { Instance } from './instance.ts';

/** Trampolines in the order of the words from `WORD.wrapped`, with the functions that they wrap. */
const WRAPPED: readonly (readonly [trampoline: string, names: readonly string[]])[] = [
  ['like', ['like', 'glob']],
  ['wrapped0', ['length']],
  ['wrapped1', ['substr', 'substring']],
  ['wrapped2', ['json_extract', '->', '->>']],
  ['wrapped3', ['json_type']],
  ['wrapped4', ['json_array_length']],
  ['wrapped5', ['json_valid']],
];

/** Bytes from a definition's beginning (`struct FuncDef`) to its argument count, user data, function, and name. */
const DEFINITION = { arguments: 0, data: 8, call: 16, name: 32, bytes: 40 } as const;
const ARGUMENTS_MAX = 4;

/** Finds the functions that are charged in a fresh instance. */
export function findWrapped(instance: Instance): WrappedFunction[] {
  const text = staticText(instance);
  return WRAPPED.map(([trampoline, names]) => {
    const calls = names
      .flatMap((name) => findDefinitions(instance, name, text))
      .map((at) => at + DEFINITION.call);
    const original = instance.i32[calls[0]! >> 2]!;
    for (const at of calls) {
      const same = instance.i32[at >> 2] === original;
      assert(same, () => `the functions behind ${trampoline} differ`);
    }
    return { trampoline, original, calls };
  });
}

/** SQLite's static data, a character for each byte: searching that is a hundred times faster than a loop over bytes. */
function staticText(instance: Instance): string {
  return new TextDecoder('latin1').decode(instance.u8.subarray(0, instance.staticBytes));
}

/** Finds `last_insert_rowid` in a fresh instance. */
export function findRowidFunction(instance: Instance): RowidFunction {
  const found = findDefinitions(instance, 'last_insert_rowid', staticText(instance));
  assert(found.length === 1, () => `last_insert_rowid is defined ${found.length} times`);
  const call = found[0]! + DEFINITION.call;
  return { data: found[0]! + DEFINITION.data, call, original: instance.i32[call >> 2]! };
}

/**
 * Addresses of all definitions with this name: structs with a pointer to the name and plausible
 * other fields.
 */
function findDefinitions(instance: Instance, name: string, text: string): Pointer[] {
  const words = instance.i32.subarray(0, text.length >> 2);
  const found: Pointer[] = [];
  for (const place of findAll((from) => text.indexOf(`${name}\0`, from))) {
    for (const word of findAll((from) => words.indexOf(place, from))) {
      const at = word * 4 - DEFINITION.name;
      if (at < 0 || at + DEFINITION.bytes > text.length) continue;
      const count = (words[(at + DEFINITION.arguments) >> 2]! << 16) >> 16;
      const call = words[(at + DEFINITION.call) >> 2]!;
      if (count >= -1 && count <= ARGUMENTS_MAX && call > 0 && call < instance.tableLength) {
        found.push(at);
      }
    }
  }
  assert(found.length > 0, () => `SQLite has no function ${name}`);
  return found;
}

/** All matches of `find`, which searches from a given position. */
function findAll(find: (from: number) => number): number[] {
  const found: number[] = [];
  for (let at = find(0); at >= 0; at = find(at + 1)) found.push(at);
  return found;
}
