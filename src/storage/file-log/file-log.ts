/**
 * The write-ahead log on files. Hard state and entries share one ordered stream of records (rule
 * D1) in preallocated segments.
 *
 * Group commit: each batch takes one write call and one sync, and appends that arrive meanwhile
 * form the next batch. On a healthy disk the sync blocks, and `done` is called before `append`
 * returns. After a slow sync, syncs run on a thread until the disk is fast again. A `done` callback
 * may call `append`; callbacks always run in append order.
 */
import type { Clock, Entropy, TimerHandle, Timers } from '../../platform/contract.ts';
import { type FileError, type FileFolder, isDescriptorShortage } from '../../platform/files.ts';
import type { StorageWrite } from '../../raft/contract.ts';
import { assert } from '../../util/assert.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import type { Done, LogStore, RecoveredLog, SyncMode } from '../contract.ts';
import { fileErrorOf, storageFailed } from '../file-io.ts';
import {
  HEALTHY_SYNCS,
  LOG_CLAIM_MS,
  LOG_SEGMENT_BYTES,
  LOG_SEGMENT_BYTES_MIN,
  LOG_SHORTAGE_MS,
  LOG_SHORTAGE_RETRY_MS,
  LOG_SLICE_BYTES,
  SLOW_DISK_MS,
  SLOW_SYNC_MS,
} from '../limits.ts';
import { type LogChange, LogTail, tailBytes } from './log-tail.ts';
import { openLog } from './open-log.ts';
import { alignRecord, RECORD_HEADER_BYTES } from './record.ts';
import { type SegmentFile, SegmentPool } from './segment-pool.ts';
import { SyncTimes } from './sync-times.ts';

export interface FileLogOptions {
  /** The folder; the caller holds its lock. */
  readonly folder: FileFolder;
  readonly sync: SyncMode;
  readonly clock: Clock;
  readonly timers: Timers;
  /**
   * Source of the log's salt. Without a salt, client data after a torn write could be mistaken for
   * a record.
   */
  readonly entropy?: Entropy | undefined;
  /** Bytes of a segment. Default 8 MiB; a batch that needs more gets a larger segment of its own. */
  readonly segmentBytes?: number | undefined;
  /** Bytes written per event-loop iteration. Default 1 MiB. */
  readonly sliceBytes?: number | undefined;
  /** Receives the duration of each sync. */
  readonly syncs?: { observe(ms: number): void } | undefined;
}

/**
 * The stages of a batch, in order. `reserve` finds space in a segment, and `deliver` runs the
 * callbacks.
 */
type Stage = 'pick' | 'reserve' | 'encode' | 'write' | 'deliver';

interface QueuedChange extends LogChange {
  /** Upper bound of the bytes that it adds to a segment. */
  readonly bytes: number;
  readonly queuedAt: number;
  readonly done: Done;
}

/**
 * A log in `options.folder`.
 *
 * @example
 * const log = createFileLogStore({ folder, sync: { mode: 'durable' }, clock, timers });
 * const { entries, hardState } = log.open();
 * log.append({ token: 1, hardState: null, entries: [entry], mustSync: true }, (error) => { … });
 */
export function createFileLogStore(options: FileLogOptions): LogStore {
  return new FileLog(options);
}

class FileLog implements LogStore {
  readonly #folder: FileFolder;
  readonly #mode: SyncMode;
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #entropy: Entropy | undefined;
  readonly #segmentBytes: number;
  readonly #sliceBytes: number;
  readonly #pool: SegmentPool;
  /** Bytes that encryption adds to a record. */
  readonly #overhead: number;
  /** Bytes of a segment that no batch can use: its opening record and its tail. */
  readonly #reservedBytes: number;
  readonly #syncDurations: FileLogOptions['syncs'];
  /** Null until the log is opened. */
  #tail: LogTail | null = null;
  #waiting: QueuedChange[] = [];
  /** The changes being written together; empty once their callbacks have run. */
  #batch: QueuedChange[] = [];
  #batchBytes = 0;
  #stage: Stage = 'pick';
  /** The next segment, when the batch had to wait for it. */
  #next: SegmentFile | null = null;
  /** The segments of the queued rolls. */
  readonly #rolls: SegmentFile[] = [];
  #busy = false;
  #syncsInFlight = 0;
  readonly #syncTimes = new SyncTimes();
  #syncedAt = 0;
  /** When a slice was last written. Between slices, a batch waits for the event loop and not for the disk. */
  #slicedAt = -Infinity;
  readonly #sliced = (): void => {
    this.#slicedAt = this.#clock.monotonicMs();
  };
  /** Fast syncs still needed after a slow one before syncs may block the event loop again (rule P10). */
  #fastSyncsNeeded = 0;
  #timer: TimerHandle | null = null;
  #claimTimer: TimerHandle | null = null;
  #error: QuorliteError | null = null;
  #rejecting = false;
  #closed = false;

  // The log's bounds once everything queued is written. Each new call is checked against them.
  #nextIndex: LogIndex = 1;
  #compacted: LogIndex = 0;
  #term: Term = 0;

  constructor(options: FileLogOptions) {
    this.#folder = options.folder;
    this.#mode = options.sync;
    this.#syncDurations = options.syncs;
    this.#clock = options.clock;
    this.#timers = options.timers;
    this.#entropy = options.entropy;
    this.#segmentBytes = alignRecord(options.segmentBytes ?? LOG_SEGMENT_BYTES);
    assert(this.#segmentBytes >= LOG_SEGMENT_BYTES_MIN, 'a segment holds some records');
    this.#sliceBytes = options.sliceBytes ?? LOG_SLICE_BYTES;
    this.#pool = new SegmentPool(this.#folder, this.#timers, this.#segmentBytes, this.#sliceBytes);
    this.#overhead = this.#pool.overhead(this.#pool.key);
    this.#reservedBytes = RECORD_HEADER_BYTES + this.#overhead + tailBytes(this.#pool);
  }

  open(mustExist: boolean = false): RecoveredLog {
    assert(this.#tail === null, 'a log is opened once');
    const start = this.#clock.monotonicMs();
    try {
      const { state, live, recovered } = openLog(this.#folder, this.#pool, {
        segmentBytes: this.#segmentBytes,
        entropy: this.#entropy,
        mustExist,
      });
      const isDurable = this.#mode.mode === 'durable';
      this.#tail = new LogTail(this.#pool, state, live, isDurable, this.#sliceBytes);
      this.#nextIndex = state.nextIndex;
      this.#compacted = state.compactedIndex;
      this.#term = state.term;
      this.#syncedAt = this.#clock.monotonicMs();
      // The first election must already know whether the disk is slow.
      if (this.#syncedAt - start > SLOW_DISK_MS) {
        this.#tail.touch();
        this.#sync(this.#tail);
      }
      this.#tail.claim();
      this.#pool.prepare();
      // A segment has one key, so new entries need a new segment after the key has changed.
      if (this.#tail.active.key !== this.#pool.key) {
        this.#rolls.push(this.#pool.small());
        this.#enqueue('roll', null, 0, 0, RECORD_HEADER_BYTES, ignore);
        if (this.#error !== null) throw this.#error;
      }
      return recovered;
    } catch (error) {
      this.#closeFiles();
      if (error instanceof QuorliteError) throw error;
      throw storageFailed(this.#folder.label, fileErrorOf(error), 'unknown');
    }
  }

  append(write: StorageWrite, done: Done): void {
    const { hardState, entries } = write;
    if (hardState !== null) {
      assert(hardState.term >= this.#term, 'the term never goes back');
      this.#term = hardState.term;
    }
    let bytes = alignRecord(RECORD_HEADER_BYTES + 1);
    if (entries.length > 0) {
      const first = entries[0]!.index;
      assert(
        first > this.#compacted && first <= this.#nextIndex,
        () => `appending ${first} to a log of ${this.#compacted + 1} to ${this.#nextIndex - 1}`,
      );
      let index = first;
      for (const entry of entries) {
        assert(entry.index === index, 'entries of one write are gapless');
        index++;
        bytes += entry.bytes.length;
      }
      this.#nextIndex = index;
    }
    this.#enqueue('append', write, 0, 0, bytes, done);
  }

  compact(index: LogIndex, term: Term): void {
    if (index <= this.#compacted) return;
    assert(index < this.#nextIndex, () => `compacting to ${index}, the log ends before it`);
    this.#compacted = index;
    this.#enqueue('compact', null, index, term, RECORD_HEADER_BYTES, ignore);
  }

  reset(index: LogIndex, term: Term, done: Done): void {
    assert(index >= this.#compacted, () => `reset to ${index}, which is compacted`);
    this.#compacted = index;
    this.#nextIndex = index + 1;
    this.#enqueue('reset', null, index, term, RECORD_HEADER_BYTES, done);
  }

  roll(done: Done): void {
    try {
      if (this.#error === null) this.#rolls.push(this.#pool.small());
    } catch (error) {
      done(storageFailed(this.#folder.label, fileErrorOf(error), 'not-applied'));
      return;
    }
    this.#enqueue('roll', null, 0, 0, RECORD_HEADER_BYTES, done);
  }

  get hasOldFiles(): boolean {
    return this.#tail?.hasOldFiles === true;
  }

  close(done: Done): void {
    this.#enqueue('close', null, 0, 0, RECORD_HEADER_BYTES, done);
  }

  stalledMs(): number {
    const oldest = this.#batch[0] ?? this.#waiting[0];
    if (oldest === undefined) return 0;
    return this.#clock.monotonicMs() - Math.max(oldest.queuedAt, this.#slicedAt, this.#syncedAt);
  }

  get slowSyncMs(): number {
    return this.#syncTimes.slowMs;
  }

  /** A probe is queued like an append. A concurrent sync could take the error that the append's sync must report. */
  probe(done: Done): void {
    if (this.#busy || this.#closed || this.#mode.mode !== 'durable') return;
    if (this.#clock.monotonicMs() - this.#syncedAt >= this.#syncTimes.probeAfterMs)
      this.#enqueue('probe', null, 0, 0, 0, done);
  }

  get bytes(): number {
    return this.#tail?.bytes ?? 0;
  }

  #enqueue(
    kind: LogChange['kind'],
    write: StorageWrite | null,
    index: LogIndex,
    term: Term,
    bytes: number,
    done: Done,
  ): void {
    assert(this.#tail !== null, 'a log is opened before it is used');
    assert(!this.#closed, 'a closed log takes nothing more');
    this.#closed = kind === 'close';
    const queuedAt = this.#clock.monotonicMs();
    this.#waiting.push({ kind, write, index, term, bytes: bytes + this.#overhead, queuedAt, done });
    if (this.#error !== null) this.#rejectAll(this.#error);
    else if (!this.#busy) this.#run(this.#tail);
  }

  /**
   * Processes batches until the queue is empty or a stage must wait. The awaited operation then
   * calls this again.
   */
  #run(tail: LogTail): void {
    this.#busy = true;
    while (this.#error === null) {
      if (this.#stage === 'deliver') {
        this.#deliver();
        continue;
      }
      try {
        if (this.#stage === 'pick') {
          if (!this.#takeBatch()) {
            this.#claimLater(tail);
            break;
          }
          this.#stage = 'reserve';
        }
        if (!this.#advance(tail)) return;
      } catch (error) {
        this.#fail(fileErrorOf(error));
      }
    }
    this.#busy = false;
  }

  /** Takes as many waiting changes as fit a segment, but at least one. A close or a roll is a batch of its own. */
  #takeBatch(): boolean {
    const waiting = this.#waiting;
    if (waiting.length === 0) return false;
    const capacity = this.#segmentBytes - this.#reservedBytes;
    let count = 0;
    let bytes = 0;
    for (const change of waiting) {
      const isAlone =
        change.kind === 'close' || change.kind === 'roll' || waiting[0]!.kind === 'roll';
      if (count > 0 && (bytes + change.bytes > capacity || isAlone)) break;
      bytes += change.bytes;
      count++;
    }
    this.#batchBytes = bytes;
    if (count === waiting.length) {
      this.#waiting = this.#batch;
      this.#batch = waiting;
    } else {
      this.#batch = waiting.splice(0, count);
    }
    return true;
  }

  /** Runs one stage of the batch. Returns false if it must wait. */
  #advance(tail: LogTail): boolean {
    const batch = this.#batch;
    const bytes = this.#batchBytes;
    if (this.#stage === 'encode') {
      this.#stage = tail.encode(batch) ? 'write' : 'deliver';
      return this.#stage === 'write' || !tail.mustSync || this.#sync(tail);
    }
    if (this.#stage === 'write') {
      if (!tail.flush()) {
        this.#sliced();
        this.#timers.soon(() => this.#run(tail));
        return false;
      }
      if (!tail.mustSync) this.#syncLater(tail);
      this.#stage = 'deliver';
      return !tail.mustSync || this.#sync(tail);
    }
    if (batch[0]!.kind === 'probe') {
      this.#stage = 'deliver';
      tail.touch();
      return this.#sync(tail, true);
    }
    const rolls = batch[0]!.kind === 'roll';
    const fits = !rolls && tail.fits(bytes);
    const last = batch[0]!.kind === 'close';
    // The old segment is synced before a new one is written (rule D7). A close syncs, writes a
    // claim, and syncs again.
    if ((!fits || last) && !tail.isSynced) return this.#sync(tail);
    if (rolls) {
      tail.roll(this.#rolls.shift()!);
      tail.eraseOlder();
    } else if (!fits && !last) {
      const file = this.#next ?? this.#provide(tail, this.#reservedBytes + bytes);
      if (file === null) return false;
      this.#next = null;
      tail.roll(file);
    }
    this.#stage = 'encode';
    return true;
  }

  /** Returns a segment of at least `bytes`, or null if one must be prepared first. */
  #provide(tail: LogTail, bytes: number): SegmentFile | null {
    const provided = (error: FileError | null, file: SegmentFile | null): void => {
      this.#next = file;
      if (error === null) this.#run(tail);
      else if (!this.#awaitsDescriptor(tail, error)) this.#fail(error);
    };
    try {
      return this.#pool.provide(bytes, provided, this.#sliced);
    } catch (error) {
      if (this.#awaitsDescriptor(tail, error)) return null;
      throw error;
    }
  }

  /** Schedules another attempt if `error` is a shortage of descriptors. That is safe, since nothing of the batch is written yet. */
  #awaitsDescriptor(tail: LogTail, error: unknown): boolean {
    if (!isDescriptorShortage(error) || this.#error !== null) return false;
    if (this.#clock.monotonicMs() - this.#batch[0]!.queuedAt >= LOG_SHORTAGE_MS) return false;
    this.#timers.after(LOG_SHORTAGE_RETRY_MS, () => this.#run(tail));
    return true;
  }

  /** Syncs the active segment. Returns false if the sync continues on a thread. */
  #sync(tail: LogTail, isProbe = false): boolean {
    const { handle } = tail.active.file;
    // To the log, a probe changes nothing: a claim stays unsynced, and a roll may replace it.
    const through = isProbe ? tail.state.synced : tail.written;
    const start = this.#clock.monotonicMs();
    if (this.#fastSyncsNeeded === 0 && !isProbe) {
      handle.sync();
      this.#recordSync(start);
      tail.synced(through, this.#syncsInFlight > 0);
      return true;
    }
    this.#syncsInFlight++;
    handle.syncAsync((error) => {
      this.#syncsInFlight--;
      this.#recordSync(start);
      this.#afterSync(tail, through, error);
      if (this.#error === null) this.#run(tail);
    });
    return false;
  }

  #measureSync(start: number): number {
    this.#syncedAt = this.#clock.monotonicMs();
    const ms = this.#syncedAt - start;
    this.#syncDurations?.observe(ms);
    this.#syncTimes.record(ms);
    this.#pool.isSlow = this.slowSyncMs > 0;
    return ms;
  }

  #recordSync(start: number): void {
    const ms = this.#measureSync(start);
    if (ms > SLOW_SYNC_MS) this.#fastSyncsNeeded = HEALTHY_SYNCS;
    else if (this.#fastSyncsNeeded > 0) this.#fastSyncsNeeded--;
  }

  #afterSync(tail: LogTail, through: number, error: FileError | null): void {
    if (this.#error !== null || tail.closed) return;
    try {
      if (error !== null) throw error;
      tail.synced(through, this.#syncsInFlight > 0);
    } catch (failure) {
      this.#fail(fileErrorOf(failure));
    }
  }

  /** Schedules the periodic sync of the `interval` mode. */
  #syncLater(tail: LogTail): void {
    if (this.#mode.mode !== 'interval' || this.#timer !== null || this.#closed) return;
    this.#timer = this.#timers.after(this.#mode.ms, () => {
      this.#timer = null;
      if (this.#error !== null || tail.isSynced) return;
      const through = tail.written;
      const start = this.#clock.monotonicMs();
      this.#syncsInFlight++;
      tail.active.file.handle.syncAsync((error) => {
        this.#measureSync(start);
        this.#syncsInFlight--;
        this.#afterSync(tail, through, error);
        if (this.#error !== null || this.#closed) return;
        if (!tail.isSynced) this.#syncLater(tail);
        else if (!this.#busy) this.#run(tail);
      });
    });
  }

  /**
   * Writes a claim once the log has been idle briefly. On a busy log, the next record's header
   * serves as the claim.
   */
  #claimLater(tail: LogTail): void {
    if (this.#claimTimer !== null || tail.isClaimed || this.#closed) return;
    this.#claimTimer = this.#timers.after(LOG_CLAIM_MS, () => {
      this.#claimTimer = null;
      if (this.#busy || this.#error !== null || this.#closed) return;
      try {
        tail.claim();
      } catch (error) {
        this.#fail(fileErrorOf(error));
      }
    });
  }

  #deliver(): void {
    this.#stage = 'pick';
    const batch = this.#batch;
    if (batch[0]!.kind === 'close') this.#closeFiles();
    for (let i = 0; i < batch.length; i++) batch[i]!.done(null);
    while (batch.length > 0) batch.pop();
  }

  /** Fails every queued change in order, including those that the callbacks queue. */
  #rejectAll(error: Error): void {
    if (this.#rejecting) return;
    this.#rejecting = true;
    this.#waiting = this.#batch.concat(this.#waiting);
    this.#batch = [];
    while (this.#waiting.length > 0) this.#waiting.shift()!.done(error);
    this.#rejecting = false;
  }

  #closeFiles(): void {
    if (this.#timer !== null) this.#timers.cancel(this.#timer);
    this.#timer = null;
    if (this.#claimTimer !== null) this.#timers.cancel(this.#claimTimer);
    this.#claimTimer = null;
    for (const { handle } of this.#rolls.splice(0)) handle.close();
    this.#pool.close();
    this.#tail?.close();
  }

  /**
   * The first failure is final (rule D3). If no space could be reserved, nothing of the batch was
   * written, so the outcome is definite.
   */
  #fail(error: FileError): void {
    const nothingWritten = error.kind === 'no-space' && this.#stage === 'reserve';
    const outcome = nothingWritten ? 'not-applied' : 'unknown';
    this.#error = storageFailed(this.#folder.label, error, outcome);
    try {
      this.#closeFiles();
    } catch {
      // The original error is the one to report.
    }
    this.#rejectAll(this.#error);
  }
}

function ignore(): void {}
