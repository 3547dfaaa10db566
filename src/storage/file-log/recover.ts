/**
 * Scans the log's segments at startup, and distinguishes a torn write from corruption (rule D5).
 *
 * The newest segment names the oldest one that is needed, and all between them must exist. Records
 * are followed up to the first invalid one. If any later valid record states that it was synced, it
 * is corruption. Otherwise nothing from there on was acknowledged, and it is a torn write: sectors
 * of an unsynced batch may reach the disk in any order.
 */
import type { FileFolder } from '../../platform/files.ts';
import type { QuorliteError } from '../../util/error.ts';
import { corrupt, type Entry } from '../../wire/entry.ts';
import type { SegmentCodec } from '../encryption/contract.ts';
import { corruptFile, readFully } from '../file-io.ts';
import { LOG_SEGMENT_BYTES_MIN } from '../limits.ts';
import {
  hasMagic,
  magicOffsets,
  RECORD_OPENS,
  type RecordHeader,
  readHeader,
  readRecordEntries,
} from './record.ts';
import { isSeal } from './seal.ts';
import type { SegmentFile } from './segment-pool.ts';

export interface ScannedRecord {
  readonly at: number;
  readonly header: RecordHeader;
  readonly entries: readonly Entry[];
}

export interface ScannedSegment {
  readonly file: SegmentFile;
  /** The file's bytes. */
  readonly stored: Uint8Array;
  /** The same, but with encrypted records decrypted at their offsets. */
  readonly content: Uint8Array;
  /** The data key of its records; 0 if they are plain. */
  readonly key: number;
  /** The opening record and those that follow it; empty in a file that was never used. */
  readonly records: ScannedRecord[];
  /** Offset after the last valid record. */
  end: number;
}

export interface ScannedLog {
  /** Segments that make up the log, oldest first; empty when it is new. */
  readonly live: readonly ScannedSegment[];
  /** Files that the log does not need. */
  readonly unused: readonly ScannedSegment[];
  readonly entries: readonly Entry[];
  /** True if parts of an unsynced batch follow the end. */
  readonly torn: boolean;
}

/** Reads one segment file and follows its records. */
export function scanSegment(file: SegmentFile, codec?: SegmentCodec): ScannedSegment {
  const bytes = new Uint8Array(file.handle.size());
  const stored = bytes.subarray(0, readFully(file.handle, bytes, 0));
  const decoded = codec ? codec.decode(file.name, stored) : { content: stored, key: 0 };
  if (decoded === null) throw corruptFile(file.name, 0, 'the log segment is not encrypted');
  const segment = { file, stored, ...decoded, records: [], end: 0 };
  followRecords(segment, segment.key === 0 ? 0 : codec!.overhead);
  return segment;
}

function followRecords(segment: ScannedSegment, overhead: number): void {
  const { content, records } = segment;
  let previous: RecordHeader | null = null;
  for (;;) {
    const header = readHeader(content, segment.end);
    if (header === null) return;
    const fits: boolean =
      previous === null
        ? (header.flags & RECORD_OPENS) !== 0
        : header.previousCrc === previous.crc &&
          header.generation === previous.generation &&
          header.sequence === previous.sequence + 1 &&
          header.salt === previous.salt;
    if (!fits) return;
    const entries = readRecordEntries(content, segment.end, header);
    if (entries === null) return;
    records.push({ at: segment.end, header, entries });
    segment.end += header.length + overhead;
    previous = header;
  }
}

/** Combines the segments into a log. Throws `CORRUPT` if synced data is missing or invalid. */
export function assembleLog(folder: FileFolder, segments: readonly ScannedSegment[]): ScannedLog {
  const byGeneration = new Map<number, ScannedSegment>();
  let newest: ScannedSegment | null = null;
  for (const segment of segments) {
    const opening = segment.records[0];
    if (opening === undefined) continue;
    byGeneration.set(opening.header.generation, segment);
    if (newest === null || opening.header.generation > generationOf(newest)) newest = segment;
  }
  if (newest === null) {
    refuseClaims(folder, segments, null, 1);
    return { live: [], unused: segments, entries: [], torn: false };
  }
  const last = newest.records.at(-1)!.header;
  // Check this first: an outdated last record may name older segments that were legitimately
  // recycled.
  if (isSeal(last)) throw missingSegment(folder, segments, last.generation + 1);
  refuseClaims(folder, segments, newest, last.sequence + 1);
  const live = liveSegments(folder, segments, byGeneration, newest);
  const unused = segments.filter((segment) => !live.includes(segment));
  return { live, unused, entries: joinEntries(folder, live), torn: hasTornTail(newest) };
}

function generationOf(segment: ScannedSegment): number {
  return segment.records[0]!.header.generation;
}

/** The segments from the oldest needed one to `newest`, with the links between them verified. */
function liveSegments(
  folder: FileFolder,
  segments: readonly ScannedSegment[],
  byGeneration: ReadonlyMap<number, ScannedSegment>,
  newest: ScannedSegment,
): ScannedSegment[] {
  const { oldestGeneration, generation } = newest.records.at(-1)!.header;
  if (oldestGeneration > generation)
    throw corruptFile(labelOf(folder, newest), newest.end, 'the start of the log is after its end');
  const live: ScannedSegment[] = [];
  for (let g = oldestGeneration; g <= generation; g++) {
    const segment = byGeneration.get(g);
    if (segment === undefined) throw missingSegment(folder, segments, g);
    const { header } = segment.records[0]!;
    if (segment.content.length < header.segmentBytes) {
      const what = `the file was truncated from ${header.segmentBytes} bytes`;
      throw corruptFile(labelOf(folder, segment), segment.content.length, what);
    }
    const before = live.at(-1);
    if (before !== undefined) joinSegments(folder, before, header);
    live.push(segment);
  }
  return live;
}

/**
 * Builds the error for a lost segment. A corrupt file is identified by its other records or its
 * size; otherwise the file is missing.
 */
function missingSegment(
  folder: FileFolder,
  segments: readonly ScannedSegment[],
  generation: number,
): QuorliteError {
  const withoutOpening = segments.filter(({ records }) => records.length === 0);
  const damaged =
    withoutOpening.find(
      ({ content }) =>
        findRecord(content, 0, (header) => header.generation === generation) !== null,
    ) ??
    withoutOpening.find(({ stored }) => stored.length < LOG_SEGMENT_BYTES_MIN || !isZero(stored));
  if (damaged === undefined) {
    const what = `${folder.label}: log segment ${generation} is missing`;
    return corrupt(what);
  }
  const what = `the first record of log segment ${generation} is corrupt`;
  return corruptFile(labelOf(folder, damaged), 0, what);
}

function isZero(content: Uint8Array): boolean {
  return content.every((byte) => byte === 0);
}

/**
 * Verifies that an opening record continues the chain of the previous segment, which was synced
 * first (rule D7). It may replace trailing claims that were never synced.
 */
function joinSegments(folder: FileFolder, before: ScannedSegment, opening: RecordHeader): void {
  const { records } = before;
  for (let i = records.length - 1; i >= 0; i--) {
    const { header } = records[i]!;
    if (header.sequence === opening.sequence - 1 && header.crc === opening.previousCrc) {
      records.length = i + 1;
      return;
    }
    if (header.count > 0) break;
  }
  throw corruptFile(labelOf(folder, before), before.end, 'a log record is corrupt');
}

/** Throws if any record after the valid ones states that record `sequence` was synced. */
function refuseClaims(
  folder: FileFolder,
  segments: readonly ScannedSegment[],
  newest: ScannedSegment | null,
  sequence: number,
): void {
  const salt = newest === null ? undefined : newest.records[0]!.header.salt;
  for (const segment of segments) {
    // Older live segments are verified by their links.
    if (segment !== newest && segment.records.length > 0 && newest !== null) {
      const last = segment.records.at(-1)!.header;
      if (last.generation >= newest.records[0]!.header.oldestGeneration) continue;
    }
    const claim = findRecord(
      segment.content,
      segment.end,
      (header) => header.syncedThrough >= sequence && (salt === undefined || header.salt === salt),
    );
    if (claim === null) continue;
    const { generation } = readHeader(segment.content, claim)!;
    // The record belongs to a later segment whose opening record is corrupt.
    if (newest !== null && generation > generationOf(newest)) {
      throw missingSegment(folder, segments, generation);
    }
    const bad = newest ?? segment;
    const what = `a log record is corrupt, and a later record (${labelOf(folder, segment)} at ${claim}) shows that it was synced`;
    throw corruptFile(labelOf(folder, bad), bad.end, what);
  }
}

function findRecord(
  content: Uint8Array,
  from: number,
  test: (header: RecordHeader) => boolean,
): number | null {
  for (const at of magicOffsets(content, from)) {
    const header = readHeader(content, at);
    if (header !== null && test(header)) return at;
  }
  return null;
}

/** Whether the file holds a record of a generation later than `generation`. */
export function hasLaterGeneration(segment: ScannedSegment, generation: number): boolean {
  return findRecord(segment.content, 0, (header) => header.generation > generation) !== null;
}

/**
 * Whether a partial batch follows the end of the newest segment. Leftovers from the file's earlier
 * use do not count.
 */
function hasTornTail(newest: ScannedSegment): boolean {
  const { content, end } = newest;
  const { generation, salt } = newest.records[0]!.header;
  const own = (header: RecordHeader): boolean =>
    header.generation === generation && header.salt === salt;
  if (findRecord(content, end, own) !== null) return true;
  return hasMagic(content, end) && readHeader(content, end) === null;
}

/** Replays the records. Each one replaces the entries from its first index on. */
function joinEntries(folder: FileFolder, live: readonly ScannedSegment[]): Entry[] {
  let firstIndex = live[0]!.records[0]!.header.firstIndex;
  let entries: Entry[] = [];
  for (const segment of live) {
    for (const { header, entries: added, at } of segment.records) {
      const keep = header.firstIndex - firstIndex;
      const reset = keep > entries.length;
      if (reset && header.compactedIndex !== header.firstIndex - 1) {
        throw corruptFile(labelOf(folder, segment), at, 'log entries are missing');
      }
      if (reset || keep < 0) {
        entries = [];
        firstIndex = header.firstIndex;
      } else {
        entries.length = keep;
      }
      for (const entry of added) entries.push(entry);
    }
  }
  const newest = live.at(-1)!;
  const { compactedIndex } = newest.records.at(-1)!.header;
  if (compactedIndex + 1 < firstIndex) {
    throw corruptFile(labelOf(folder, newest), newest.end, 'the first log entries are missing');
  }
  return entries.slice(compactedIndex + 1 - firstIndex);
}

function labelOf(folder: FileFolder, segment: ScannedSegment): string {
  return `${folder.label}/${segment.file.name}`;
}
