/** How rows that are kept reach callers: as copies, which they may change. */
import type { SqlValue } from '../../wire/value.ts';

/** A copy of a row, its bytes included. */
export function ownRow(row: readonly SqlValue[]): SqlValue[] {
  return row.map((value) => (value instanceof Uint8Array ? new Uint8Array(value) : value));
}
