/** Opens or creates the log at startup. Truncates a torn write, and leaves everything durable. */

import type { Entropy } from '../../platform/contract.ts';
import type { FileFolder, FileHandle } from '../../platform/files.ts';
import type { QuorliteError } from '../../util/error.ts';
import { corrupt } from '../../wire/entry.ts';
import type { RecoveredLog } from '../contract.ts';
import { EMPTY_LOG } from '../contract.ts';
import { writeFully } from '../file-io.ts';
import { ZERO_SLICE_BYTES } from '../limits.ts';
import { BatchBuffer, type LogState, newLogState } from './batch-buffer.ts';
import { RECORD_OPENS } from './record.ts';
import { assembleLog, hasLaterGeneration, type ScannedSegment, scanSegment } from './recover.ts';
import type { LiveSegment, SegmentFile, SegmentPool } from './segment-pool.ts';

export interface OpenLog {
  readonly recovered: RecoveredLog;
  readonly state: LogState;
  /** Oldest first; the last one is written to. */
  readonly live: LiveSegment[];
}

export interface OpenLogOptions {
  readonly segmentBytes: number;
  readonly entropy: Entropy | undefined;
  /** Treat a missing log as corruption instead of creating one. */
  readonly mustExist: boolean;
}

/** Opens or creates; throws `CORRUPT` (rule D5) or `FileError`. On an error all files are closed again. */
export function openLog(
  folder: FileFolder,
  pool: SegmentPool,
  { segmentBytes, entropy, mustExist }: OpenLogOptions,
): OpenLog {
  const names = pool.list();
  if (names.length === 0 && !mustExist) return createLog(folder, pool, entropy);
  const handles: FileHandle[] = [];
  const scanned: ScannedSegment[] = [];
  try {
    for (const name of names) {
      const handle = folder.open(name, { create: false });
      handles.push(handle);
      scanned.push(scanSegment({ name, handle, bytes: handle.size() }, pool.codec));
    }
    const log = assembleLog(folder, scanned);
    const newest = log.live.at(-1);
    if (newest === undefined && mustExist) throw missingLog(folder);
    for (const segment of log.unused) recycle(pool, segment, newest, segmentBytes);
    if (newest === undefined) return createLog(folder, pool, entropy);
    makeTailDurable(newest, log.torn);
    folder.syncFolder();
    return { recovered: recoveredOf(log, newest), ...stateOf(log.live, newest) };
  } catch (error) {
    for (const handle of handles) handle.close();
    throw error;
  }
}

function missingLog(folder: FileFolder): QuorliteError {
  const what = `the log is missing: no file log-*.seg in ${folder.label} contains a record`;
  return corrupt(what);
}

/**
 * Recycles an unused file if it has the right size and no record of a later generation. Such
 * records, left by a crash during a rollover, could continue the chain when that generation number
 * is reused. While the encryption key changes, a file may have records under another key.
 */
function recycle(
  pool: SegmentPool,
  segment: ScannedSegment,
  newest: ScannedSegment | undefined,
  segmentBytes: number,
): void {
  const generation = newest === undefined ? 0 : newest.records[0]!.header.generation;
  const isReusable = segment.content.length === segmentBytes && !pool.codec?.isChanging;
  if (isReusable && !hasLaterGeneration(segment, generation)) {
    segment.file.handle.sync();
    pool.recycle(segment.file);
  } else {
    pool.discard(segment.file);
  }
}

/**
 * Makes the end of the log durable. Records not known to be synced are rewritten, because after a
 * failed sync the OS may return cached bytes that it will never write.
 */
function makeTailDurable(newest: ScannedSegment, torn: boolean): void {
  const { handle, bytes } = newest.file;
  const { syncedThrough } = newest.records.at(-1)!.header;
  const unclaimed = newest.records.find(({ header }) => header.sequence > syncedThrough);
  if (unclaimed !== undefined) {
    writeFully(handle, newest.stored.subarray(unclaimed.at, newest.end), unclaimed.at);
  }
  if (torn) zero(newest.file, newest.end, bytes);
  handle.sync();
}

function zero(file: SegmentFile, from: number, to: number): void {
  const zeros = new Uint8Array(Math.min(ZERO_SLICE_BYTES, to - from));
  for (let at = from; at < to; at += zeros.length) {
    writeFully(file.handle, zeros.subarray(0, Math.min(zeros.length, to - at)), at);
  }
}

function recoveredOf(log: ReturnType<typeof assembleLog>, newest: ScannedSegment): RecoveredLog {
  const { header } = newest.records.at(-1)!;
  return {
    hardState: { term: header.term, vote: header.vote, commit: header.commit },
    compacted: { index: header.compactedIndex, term: header.compactedTerm },
    entries: log.entries,
    torn: log.torn,
  };
}

function stateOf(
  segments: readonly ScannedSegment[],
  newest: ScannedSegment,
): { state: LogState; live: LiveSegment[] } {
  const last = newest.records.at(-1)!.header;
  const state: LogState = {
    salt: last.salt,
    segmentBytes: newest.file.bytes,
    generation: last.generation,
    sequence: last.sequence,
    crc: last.crc,
    synced: last.sequence,
    term: last.term,
    vote: last.vote,
    commit: last.commit,
    compactedIndex: last.compactedIndex,
    compactedTerm: last.compactedTerm,
    nextIndex: last.firstIndex + last.count,
    oldestGeneration: last.oldestGeneration,
  };
  const live = segments.map(({ file, key, records, end }) => ({
    file,
    key,
    generation: records[0]!.header.generation,
    end,
    maxIndex: records.reduce((max, { header }) => {
      return header.count === 0 ? max : Math.max(max, header.firstIndex + header.count - 1);
    }, 0),
  }));
  return { state, live };
}

function createLog(folder: FileFolder, pool: SegmentPool, entropy: Entropy | undefined): OpenLog {
  const file = pool.first();
  const salt = new Uint8Array(4);
  entropy?.fill(salt);
  const state = newLogState(new DataView(salt.buffer).getUint32(0, true), file.bytes);
  const buffer = new BatchBuffer();
  buffer.begin(1);
  buffer.finish(state, RECORD_OPENS);
  const segment = { file, generation: 1, key: pool.key, end: 0, maxIndex: 0 };
  const opening = pool.stored(segment, buffer.pieces()[0]!);
  writeFully(file.handle, opening, 0);
  file.handle.sync();
  folder.syncFolder();
  state.synced = state.sequence;
  const live = [{ ...segment, end: opening.length }];
  return { recovered: { ...EMPTY_LOG, entries: [] }, state, live };
}
