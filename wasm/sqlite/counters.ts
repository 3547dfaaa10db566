/**
 * Refuses `last_insert_rowid()`, `changes()` and `total_changes()` where their value would come from an earlier command.
 * No connection outlasts a command, so that value is unknown.
 */
import { SQLITE } from './codes.ts';
import { refusedError, SqlFailure, UNKNOWN_COUNTER } from './errors.ts';
import type { ScalarFunction } from './extension.ts';

/** Bits of `Writer.knownCounters`. */
export const COUNTER = { last_insert_rowid: 1, changes: 2, total_changes: 4 } as const;
export const ALL_COUNTERS = 7;
type CounterName = keyof typeof COUNTER;

const NAMES = Object.keys(COUNTER) as CounterName[];

/** Replaces the functions on a reader, which has never written. */
export const READER_COUNTERS: readonly ScalarFunction[] = NAMES.map((name) => ({
  name,
  args: 0,
  isDeterministic: false,
  call() {
    // With any other code, sql.js would lose the message.
    throw new SqlFailure(`${name}() ${UNKNOWN_COUNTER}`, SQLITE.ERROR);
  },
}));

/** The error for the first of these counters. */
export function unknownCounter(counters: number): Error {
  return refusedError(`${NAMES.find((name) => counters & COUNTER[name])}() ${UNKNOWN_COUNTER}`);
}
