/**
 * Which entries of a damaged log can still be read, and where some are missing. Nothing is written. Every good record
 * is found, wherever it stands, and put in the order in which it was written; where one is missing in between, nobody
 * knows what it held, and a new piece begins.
 */
import type { FileFolder } from '../../platform/files.ts';
import type { Entry, LogIndex } from '../../wire/entry.ts';
import type { SalvagedLog } from '../contract.ts';
import { fileErrorOf, readFully, storageFailed } from '../file-io.ts';
import { isLogFile } from './file-log.ts';
import {
  hasMagic,
  RECORD_ALIGN,
  type RecordHeader,
  readHeader,
  readRecordEntries,
} from './record.ts';
import { isSeal } from './seal.ts';

interface GoodRecord {
  readonly header: RecordHeader;
  readonly entries: readonly Entry[];
  /** Its file is shorter than it was. */
  readonly cut: boolean;
}

/** Reads what is left of a log that does not open. Throws `STORAGE_FAILED` when its files cannot be read. */
export function salvageLog(folder: FileFolder): SalvagedLog {
  const records = goodRecords(folder);
  const salt = newestOf(records)?.header.salt;
  const ordered = inOrder(records.filter(({ header }) => header.salt === salt));
  const last = ordered.at(-1);
  const { term, vote, commit } = last?.header ?? { term: 0, vote: 0, commit: 0 };
  return {
    hardState: { term, vote, commit },
    pieces: piecesOf(ordered),
    lastIndex:
      last === undefined || last.cut || isSeal(last.header)
        ? null
        : ordered.reduce((end, { header }) => Math.max(end, endOf(header)), 0),
  };
}

function goodRecords(folder: FileFolder): GoodRecord[] {
  try {
    return folder
      .list()
      .filter(isLogFile)
      .flatMap((name) => recordsIn(folder, name));
  } catch (error) {
    throw storageFailed(folder.label, fileErrorOf(error), 'unknown');
  }
}

function recordsIn(folder: FileFolder, name: string): GoodRecord[] {
  const handle = folder.open(name, { create: false });
  const content = new Uint8Array(handle.size());
  const bytes = content.subarray(0, readFully(handle, content, 0));
  handle.close();
  const found: GoodRecord[] = [];
  for (let at = 0; at < bytes.length; ) {
    const header = hasMagic(bytes, at) ? readHeader(bytes, at) : null;
    const entries = header && readRecordEntries(bytes, at, header);
    if (entries !== null) {
      found.push({ header: header!, entries, cut: bytes.length < header!.segmentBytes });
    }
    at += entries === null ? RECORD_ALIGN : header!.length;
  }
  return found;
}

function newestOf(records: readonly GoodRecord[]): GoodRecord | undefined {
  return records.reduce<GoodRecord | undefined>(
    (newest, record) => (newest && !isLater(record, newest) ? newest : record),
    undefined,
  );
}

function isLater({ header: a }: GoodRecord, { header: b }: GoodRecord): boolean {
  return a.generation === b.generation ? a.sequence > b.sequence : a.generation > b.generation;
}

/** In the order of writing; of two with one number, the opening record of a later segment took the other's place. */
function inOrder(records: readonly GoodRecord[]): GoodRecord[] {
  const bySequence = new Map<number, GoodRecord>();
  for (const record of records) {
    const other = bySequence.get(record.header.sequence);
    if (!other || isLater(record, other)) bySequence.set(record.header.sequence, record);
  }
  return [...bySequence.values()].sort((a, b) => a.header.sequence - b.header.sequence);
}

function piecesOf(records: readonly GoodRecord[]): { first: LogIndex; entries: Entry[] }[] {
  const pieces: { first: LogIndex; entries: Entry[] }[] = [];
  let before: RecordHeader | null = null;
  for (const { header, entries } of records) {
    const piece = pieces.at(-1);
    const keep = piece === undefined ? -1 : header.firstIndex - piece.first;
    const follows = header.sequence - 1 === before?.sequence && header.previousCrc === before.crc;
    if (piece === undefined || !follows || keep < 0 || keep > piece.entries.length) {
      pieces.push({ first: header.firstIndex, entries: [...entries] });
    } else {
      piece.entries.length = keep;
      for (const entry of entries) piece.entries.push(entry);
    }
    before = header;
  }
  return pieces;
}

function endOf({ firstIndex, count }: RecordHeader): LogIndex {
  return firstIndex + count - 1;
}
