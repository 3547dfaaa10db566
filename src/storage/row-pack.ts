/**
 * Format 2 of the log in a Durable Object: a pack is one row with consecutive entries and the commit index. In format 1, a
 * row is an entry or a part of one. A log may have rows of both formats.
 *
 * A pack has the header of a log entry (`wire/entry.ts`), so it has a length and a checksum. Its term field is the commit
 * index, its index is 0, and its payload is the entries. Releases before 0.6 refuse its kind, instead of reading a
 * shorter log.
 */

import { getU53 } from '../wire/bytes.ts';
import {
  corrupt,
  ENTRY_HEADER_BYTES,
  type Entry,
  type EntryKind,
  type LogIndex,
  readEntry,
  stampEntry,
  verifyEntry,
} from '../wire/entry.ts';
import { concatBytes } from '../wire/stream/frame-splitter.ts';

const FORMAT = 2;
/** The high bit distinguishes it from the kinds of entries. */
const PACK_KIND = (0x80 | FORMAT) as EntryKind;
const COMMIT_OFFSET = 8;
const KIND_OFFSET = 24;
const EMPTY_HEADER = new Uint8Array(ENTRY_HEADER_BYTES);

export interface Pack {
  /** At least one. */
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
}

export function isPack(row: Uint8Array): boolean {
  return row[KIND_OFFSET] === PACK_KIND;
}

export function packBytes(entries: readonly Entry[]): number {
  return entries.reduce((sum, { bytes }) => sum + bytes.length, ENTRY_HEADER_BYTES);
}

export function encodePack({ entries, commit }: Pack): Uint8Array {
  const row = concatBytes([EMPTY_HEADER, ...entries.map(({ bytes }) => bytes)]);
  return stampEntry(row, commit, 0, PACK_KIND).bytes;
}

/** The entries are views of `row`. Throws `CORRUPT`. */
export function decodePack(row: Uint8Array): Pack {
  const isIntact =
    row.length > ENTRY_HEADER_BYTES &&
    verifyEntry({ term: 0, index: 0, kind: PACK_KIND, bytes: row });
  if (!isIntact) throw corrupt('log rows: a pack fails its checksum');
  const entries: Entry[] = [];
  for (let at = ENTRY_HEADER_BYTES; at < row.length;) {
    const entry = readEntry(row, at);
    entries.push(entry);
    at += entry.bytes.length;
  }
  return { entries, commit: getU53(new DataView(row.buffer, row.byteOffset), COMMIT_OFFSET) };
}
