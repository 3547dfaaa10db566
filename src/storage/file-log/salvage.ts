/**
 * Reads what remains of a corrupt log, without writing. It finds every valid record at any offset
 * and sorts them in write order. A missing record has unknown content, so a new piece starts after
 * each gap.
 */
import type { FileFolder } from '../../platform/files.ts';
import type { Entry, LogIndex } from '../../wire/entry.ts';
import type { SalvagedLog } from '../contract.ts';
import { encryptionOf } from '../encryption/detect.ts';
import { guardFiles, readFully } from '../file-io.ts';
import {
  hasMagic,
  RECORD_ALIGN,
  type RecordHeader,
  readHeader,
  readRecordEntries,
} from './record.ts';
import { isSeal } from './seal.ts';
import { isLogFile } from './segment-pool.ts';

interface ValidRecord {
  readonly header: RecordHeader;
  readonly entries: readonly Entry[];
  /** The record's file was truncated. */
  readonly cut: boolean;
}

/** Throws `STORAGE_FAILED` if the files cannot be read. */
export function salvageLog(folder: FileFolder): SalvagedLog {
  const records = guardFiles(folder.label, () =>
    folder
      .list()
      .filter(isLogFile)
      .flatMap((name) => recordsIn(folder, name)),
  );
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

function recordsIn(folder: FileFolder, name: string): ValidRecord[] {
  const handle = folder.open(name, { create: false });
  const content = new Uint8Array(handle.size());
  const stored = content.subarray(0, readFully(handle, content, 0));
  handle.close();
  const codec = encryptionOf(folder)?.segments;
  const bytes = codec ? codec.decode(name, stored)?.content : stored;
  if (bytes === undefined) return [];
  const found: ValidRecord[] = [];
  for (let at = 0; at < bytes.length;) {
    const header = hasMagic(bytes, at) ? readHeader(bytes, at) : null;
    const entries = header && readRecordEntries(bytes, at, header);
    if (entries !== null) {
      found.push({ header: header!, entries, cut: bytes.length < header!.segmentBytes });
    }
    at += entries === null ? RECORD_ALIGN : header!.length;
  }
  return found;
}

function newestOf(records: readonly ValidRecord[]): ValidRecord | undefined {
  return records.reduce<ValidRecord | undefined>(
    (newest, record) => (newest && !isLater(record, newest) ? newest : record),
    undefined,
  );
}

function isLater({ header: a }: ValidRecord, { header: b }: ValidRecord): boolean {
  return a.generation === b.generation ? a.sequence > b.sequence : a.generation > b.generation;
}

/**
 * Sorts by sequence number. Of two records with the same number, the later segment's opening record
 * wins.
 */
function inOrder(records: readonly ValidRecord[]): ValidRecord[] {
  const bySequence = new Map<number, ValidRecord>();
  for (const record of records) {
    const other = bySequence.get(record.header.sequence);
    if (!other || isLater(record, other)) bySequence.set(record.header.sequence, record);
  }
  return [...bySequence.values()].sort((a, b) => a.header.sequence - b.header.sequence);
}

function piecesOf(records: readonly ValidRecord[]): { first: LogIndex; entries: Entry[] }[] {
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
