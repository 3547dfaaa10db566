/** Matches the rows of two query results by value, in linear time. */
import type { Rows, Table } from './live.ts';
import type { Steps } from './long-result.ts';
import type { SqlValue } from './value.ts';

const STEP_ROWS = 64;
/** Bytes per `String.fromCharCode` call. */
const PIECE_BYTES = 4096;

/**
 * For each row of `after`, the position of an equal row in `before`, or -1. No position is used
 * twice.
 */
export function* matchRows(before: Rows, after: Rows): Steps<number[]> {
  const from = after.map(() => -1);
  // Most writes leave a common prefix and suffix.
  let start = 0;
  let oldEnd = before.length;
  let end = after.length;
  while (start < oldEnd && start < end && isSame(before[start]!, after[start]!)) {
    from[start] = start++;
    if (start % STEP_ROWS === 0) yield;
  }
  while (start < oldEnd && start < end && isSame(before[oldEnd - 1]!, after[end - 1]!)) {
    from[--end] = --oldEnd;
    if (end % STEP_ROWS === 0) yield;
  }
  if (start === oldEnd || start === end) return from;
  // After a patch, most rows are identical by reference.
  const unmatched = new Map<Rows[number], number>();
  for (let at = oldEnd - 1; at >= start; at--) unmatched.set(before[at]!, at);
  for (let at = start; at < end; at++) {
    from[at] = unmatched.get(after[at]!) ?? -1;
    unmatched.delete(after[at]!);
  }
  const positions = new Map<string, number[]>();
  for (const [row, at] of unmatched) {
    const text = valuesText(row);
    if (!positions.get(text)?.push(at)) positions.set(text, [at]);
    if (at % STEP_ROWS === 0) yield;
  }
  for (let at = start; at < end; at++) {
    if (from[at]! < 0) from[at] = positions.get(valuesText(after[at]!))?.pop() ?? -1;
    if (at % STEP_ROWS === 0) yield;
  }
  return from;
}

/** Whether the result of `matchRows` shows the same rows in the same order. */
export function isUnchanged(before: Rows, from: readonly number[]): boolean {
  return from.length === before.length && from.every((position, at) => position === at);
}

export function haveSameColumns(one: Table, other: Table): boolean {
  if (one.columns === other.columns) return true;
  return JSON.stringify(one.columns) === JSON.stringify(other.columns);
}

/** A string key that is equal exactly for equal values. */
export function valuesText(values: readonly SqlValue[]): string {
  return values.map(valueText).join();
}

function valueText(value: SqlValue): string {
  if (typeof value === 'string') return `t${value.length}:${value}`;
  if (!(value instanceof Uint8Array)) return typeof value === 'bigint' ? `${value}n` : `${value}`;
  let text = `b${value.length}:`;
  for (let at = 0; at < value.length; at += PIECE_BYTES) {
    text += Reflect.apply(String.fromCharCode, null, value.subarray(at, at + PIECE_BYTES));
  }
  return text;
}

function isSame(one: readonly SqlValue[], other: readonly SqlValue[]): boolean {
  return (
    one === other || one.every((value, i) => value === other[i] || isSameBlob(value, other[i]!))
  );
}

function isSameBlob(one: SqlValue, other: SqlValue): boolean {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return false;
  let at = 0;
  while (at < one.length && one[at] === other[at]) at++;
  return at === one.length && at === other.length;
}
