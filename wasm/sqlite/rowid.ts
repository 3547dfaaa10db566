/**
 * Replaces `last_insert_rowid()`. In SQL it spans a whole command, while each statement's result
 * reports only its own insert. The writer stores a sentinel in SQLite's counter before each
 * statement, and the replacement returns the earlier value.
 *
 * The built-in definition is patched, because an additional function would appear in `PRAGMA
 * function_list`.
 */
import { assert } from '../../src/wire/assert.ts';
import type { Pointer } from './exports.ts';
import { ROWID_FUNCTION } from './functions.ts';
import type { Instance } from './instance.ts';

/**
 * Addresses of the definition's user data and function pointer, and the pointer's original value.
 */
export interface RowidFunction {
  readonly data: Pointer;
  readonly call: Pointer;
  readonly original: number;
}

export function installRowidFunction(
  instance: Instance,
  { data, call, original }: RowidFunction,
): void {
  const words = instance.i32;
  assert(words[call >> 2] === original, 'last_insert_rowid is not where it was');
  const index = instance.callback('function');
  instance.i32[call >> 2] = index;
  instance.i32[data >> 2] = ROWID_FUNCTION;
}
