/** Reads past the record in which release 0.7 stored provisional ids. The uploads of its writes do not depend on it. */
import type { ByteReader } from '../../../../wire/bytes.ts';
import { flagged, type Layout, list, record, TEXT, UINT } from '../../../../wire/layout.ts';
import { readValue, type SqlValue, writeValue } from '../../../../wire/value.ts';

const VALUE: Layout<SqlValue> = { write: writeValue, read: readValue };
const BYTE: Layout<number> = { write: (out, byte) => out.u8(byte), read: (input) => input.u8() };
const CELL = record<{ column: string; start: SqlValue }>({ column: TEXT, start: VALUE });
const STATE = flagged<{ write: number; received: number; identity?: readonly object[] }>(
  { identity: 1 },
  { write: UINT, received: BYTE, identity: list<object>(CELL) },
);
const ENTRY = flagged<{ value: SqlValue; pending?: object; outdated?: object }>(
  { pending: 1, outdated: 2 },
  { value: VALUE, pending: STATE, outdated: STATE },
);
const COLUMNS = list(
  record<{ table: string; column: string; entries: readonly object[] }>({
    table: TEXT,
    column: TEXT,
    entries: list<object>(ENTRY),
  }),
);

export function skipIds(input: ByteReader): void {
  COLUMNS.read(input);
}
