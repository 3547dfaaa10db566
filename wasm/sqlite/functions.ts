/** Registers Quorlite's replacements for built-in SQL functions. */
import type { Pointer } from './exports.ts';
import type { Instance } from './instance.ts';
import { createLinearFunctions } from './linear.ts';
import type { LinkedInstance, SqlFunction } from './linked.ts';

const UTF8 = 1;
const DETERMINISTIC = 0x800;
const INNOCUOUS = 0x200000;

/** Names and argument counts, in the order of `createFunctions`. */
const SIGNATURES: readonly (readonly [name: string, args: number, flags: number])[] = [
  ['total_changes', 0, INNOCUOUS],
  ['instr', 2, DETERMINISTIC | INNOCUOUS],
  ['replace', 3, DETERMINISTIC | INNOCUOUS],
  ['trim', 2, DETERMINISTIC | INNOCUOUS],
  ['ltrim', 2, DETERMINISTIC | INNOCUOUS],
  ['rtrim', 2, DETERMINISTIC | INNOCUOUS],
  ['unhex', 2, DETERMINISTIC | INNOCUOUS],
];

/** The function number of `last_insert_rowid()`, which is patched into SQLite's own definition. */
export const ROWID_FUNCTION: number = SIGNATURES.length;

/**
 * The implementations for one instance. `total_changes()` counts only the current command's rows,
 * because the connection's own count differs between replicas (C6).
 */
export function createFunctions(
  linked: LinkedInstance,
  totalChanges: () => number,
  lastInsertRowid: () => bigint,
): SqlFunction[] {
  const { instance } = linked;
  return [
    (context) => instance.x.sqlite3_result_int(context, totalChanges()),
    ...createLinearFunctions(linked),
    (context) => instance.x.sqlite3_result_int64(context, lastInsertRowid()),
  ];
}

export function registerFunctions(instance: Instance, db: Pointer): void {
  SIGNATURES.forEach(([name, args, flags], number) => {
    const { pointer } = instance.allocateText(name);
    instance.x.sqlite3_create_function_v2(
      db,
      pointer,
      args,
      UTF8 | flags,
      number,
      instance.callback('function'),
      0,
      0,
      0,
    );
    instance.x.free(pointer);
  });
}
