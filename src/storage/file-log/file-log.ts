/**
 * When an entry counts as stored: the log in files, with one write and one sync for all that waits; sizes are in
 * `../limits.ts`. Hard state and entries share one ordered stream of records (rule D1) in preallocated segments.
 *
 * Group commit: one write call and one sync per batch; what is appended while a sync is in flight is the next batch.
 * With a healthy disk the sync blocks and `done` is called before `append` returns; after a slow sync it runs on a
 * thread until the disk is fast again. `append` may be called from inside a `done`: it is queued, and its own `done`
 * comes after those of all earlier appends.
 */
import type { Clock, Entropy, TimerHandle, Timers } from '../../platform/contract.ts';
import type { FileError, FileFolder } from '../../platform/files.ts';
import type { StorageWrite } from '../../raft/contract.ts';
import { assert } from '../../wire/assert.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { LogStore, RecoveredLog, SyncMode } from '../contract.ts';
import { fileErrorOf, storageFailed } from '../file-io.ts';
import {
  LOG_CLAIM_MS,
  LOG_SEGMENT_BYTES,
  LOG_SEGMENT_BYTES_MIN,
  LOG_SLICE_BYTES,
} from '../limits.ts';
import { Accepted } from './accepted.ts';
import { BatchQueue, type Done, type Item } from './batch-queue.ts';
import { LogTail, TAIL_BYTES } from './log-tail.ts';
import { openLog } from './open-log.ts';
import { alignRecord, RECORD_HEADER_BYTES } from './record.ts';
import { type SegmentFile, SegmentPool } from './segment-pool.ts';
import { SyncPolicy } from './sync-policy.ts';

/** What a file log is made of. */
export interface FileLogOptions {
  /** The folder; the caller holds its lock. */
  readonly folder: FileFolder;
  readonly sync: SyncMode;
  readonly clock: Clock;
  readonly timers: Timers;
  /** Source of the log's salt; without one, a client's bytes could pass for a record behind a torn one. */
  readonly entropy?: Entropy | undefined;
  /** First part of the files' names; logs that share a folder need different ones. Default `log`. */
  readonly prefix?: string | undefined;
  /** Bytes of a segment. Default 8 MiB; a batch that needs more gets a larger segment of its own. */
  readonly segmentBytes?: number | undefined;
  /** Bytes that are written in one turn of the loop. Default 1 MiB. */
  readonly sliceBytes?: number | undefined;
  /** Is told how long each sync took. */
  readonly syncs?: SyncPolicy['durations'];
}

const PREFIX = 'log';

/** Where the work on the current batch stands. */
type Stage = 'pick' | 'room' | 'encode' | 'write' | 'deliver';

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

/** Whether a file belongs to a log with the default prefix. */
export function isLogFile(name: string): boolean {
  return name.startsWith(`${PREFIX}-`) && name.endsWith('.seg');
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
  readonly #policy: SyncPolicy = new SyncPolicy();
  /** Null until the log is opened. */
  #tail: LogTail | null = null;
  readonly #queue: BatchQueue = new BatchQueue();
  #stage: Stage = 'pick';
  /** The next segment, when the batch had to wait for it. */
  #next: SegmentFile | null = null;
  #busy = false;
  #syncsInFlight = 0;
  #timer: TimerHandle | null = null;
  #claimTimer: TimerHandle | null = null;
  #error: QuorliteError | null = null;
  #closed = false;

  readonly #accepted: Accepted = new Accepted();

  constructor(options: FileLogOptions) {
    this.#folder = options.folder;
    this.#mode = options.sync;
    this.#policy.durations = options.syncs;
    this.#clock = options.clock;
    this.#timers = options.timers;
    this.#entropy = options.entropy;
    this.#segmentBytes = alignRecord(options.segmentBytes ?? LOG_SEGMENT_BYTES);
    assert(this.#segmentBytes >= LOG_SEGMENT_BYTES_MIN, 'a segment holds some records');
    const prefix = options.prefix ?? PREFIX;
    this.#sliceBytes = options.sliceBytes ?? LOG_SLICE_BYTES;
    this.#pool = new SegmentPool(
      this.#folder,
      this.#timers,
      prefix,
      this.#segmentBytes,
      this.#sliceBytes,
    );
  }

  open(mustExist: boolean = false): RecoveredLog {
    assert(this.#tail === null, 'a log is opened once');
    try {
      const { state, live, recovered } = openLog(this.#folder, this.#pool, {
        segmentBytes: this.#segmentBytes,
        entropy: this.#entropy,
        mustExist,
      });
      const isDurable = this.#mode.mode === 'durable';
      this.#tail = new LogTail(this.#pool, state, live, isDurable, this.#sliceBytes);
      this.#accepted.start(state.nextIndex, state.compactedIndex, state.term);
      this.#tail.claim();
      this.#pool.prepare();
      return recovered;
    } catch (error) {
      this.#pool.close();
      if (error instanceof QuorliteError) throw error;
      throw storageFailed(this.#folder.label, fileErrorOf(error), 'unknown');
    }
  }

  append(write: StorageWrite, done: Done): void {
    this.#enqueue('append', write, 0, 0, this.#accepted.append(write), done);
  }

  compact(index: LogIndex, term: Term): void {
    if (!this.#accepted.compact(index)) return;
    this.#enqueue('compact', null, index, term, RECORD_HEADER_BYTES, ignore);
  }

  reset(index: LogIndex, term: Term, done: Done): void {
    this.#accepted.reset(index);
    this.#enqueue('reset', null, index, term, RECORD_HEADER_BYTES, done);
  }

  close(done: Done): void {
    this.#enqueue('close', null, 0, 0, RECORD_HEADER_BYTES, done);
  }

  stalledMs(): number {
    const { oldest } = this.#queue;
    return oldest === undefined ? 0 : this.#clock.monotonicMs() - oldest.since;
  }

  get bytes(): number {
    return this.#tail?.bytes ?? 0;
  }

  #enqueue(
    kind: Item['kind'],
    write: StorageWrite | null,
    index: LogIndex,
    term: Term,
    bytes: number,
    done: Done,
  ): void {
    assert(this.#tail !== null, 'a log is opened before it is used');
    assert(!this.#closed, 'a closed log takes nothing more');
    this.#closed = kind === 'close';
    const since = this.#clock.monotonicMs();
    this.#queue.push({ kind, write, index, term, bytes, since, done });
    if (this.#error !== null) this.#queue.refuse(this.#error);
    else if (!this.#busy) this.#run(this.#tail);
  }

  /** Works until the queue is empty, or something is waited for that calls it again: a sync on a thread, or another turn. */
  #run(tail: LogTail): void {
    this.#busy = true;
    while (this.#error === null) {
      if (this.#stage === 'deliver') {
        this.#deliver();
        continue;
      }
      try {
        if (this.#stage === 'pick') {
          if (!this.#queue.take(this.#segmentBytes - RECORD_HEADER_BYTES - TAIL_BYTES)) {
            this.#claimLater(tail);
            break;
          }
          this.#stage = 'room';
        }
        if (!this.#advance(tail)) return;
      } catch (error) {
        this.#fail(fileErrorOf(error));
      }
    }
    this.#busy = false;
  }

  /** One stage of the batch; false while something is waited for. */
  #advance(tail: LogTail): boolean {
    const { batch, batchBytes: bytes } = this.#queue;
    if (this.#stage === 'encode') {
      this.#stage = tail.encode(batch) ? 'write' : 'deliver';
      return this.#stage === 'write' || !tail.mustSync || this.#sync(tail);
    }
    if (this.#stage === 'write') {
      if (!tail.flush()) {
        this.#timers.soon(() => this.#run(tail));
        return false;
      }
      if (!tail.mustSync) this.#syncLater(tail);
      this.#stage = 'deliver';
      return !tail.mustSync || this.#sync(tail);
    }
    const fits = tail.fits(bytes);
    const last = batch[0]!.kind === 'close';
    // Rule D7: the old segment is synced before anything goes to a new one. A close syncs, claims, and syncs the claim.
    if ((!fits || last) && !tail.isSynced) return this.#sync(tail);
    if (!fits && !last) {
      const file = this.#next ?? this.#provide(tail, RECORD_HEADER_BYTES + bytes + TAIL_BYTES);
      if (file === null) return false;
      this.#next = null;
      tail.roll(file);
    }
    this.#stage = 'encode';
    return true;
  }

  /** A segment of so many bytes; null when it takes a while to make. */
  #provide(tail: LogTail, bytes: number): SegmentFile | null {
    return this.#pool.provide(bytes, (error, file) => {
      this.#next = file;
      if (error !== null) this.#fail(error);
      else this.#run(tail);
    });
  }

  /** Syncs the active segment; false when it goes on on a thread. */
  #sync(tail: LogTail): boolean {
    const { handle } = tail.active;
    const through = tail.written;
    const start = this.#clock.monotonicMs();
    if (this.#policy.blocking) {
      handle.sync();
      this.#policy.observe(this.#clock.monotonicMs() - start);
      tail.synced(through, this.#syncsInFlight > 0);
      return true;
    }
    this.#syncsInFlight++;
    handle.syncAsync((error) => {
      this.#syncsInFlight--;
      this.#policy.observe(this.#clock.monotonicMs() - start);
      this.#afterSync(tail, through, error);
      if (this.#error === null) this.#run(tail);
    });
    return false;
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

  /** Syncs what was written when the mode's interval is over. */
  #syncLater(tail: LogTail): void {
    if (this.#mode.mode !== 'interval' || this.#timer !== null || this.#closed) return;
    this.#timer = this.#timers.after(this.#mode.ms, () => {
      this.#timer = null;
      if (this.#error !== null || tail.isSynced) return;
      const through = tail.written;
      const start = this.#clock.monotonicMs();
      this.#syncsInFlight++;
      tail.active.handle.syncAsync((error) => {
        this.#policy.durations?.observe(this.#clock.monotonicMs() - start);
        this.#syncsInFlight--;
        this.#afterSync(tail, through, error);
        if (this.#error !== null || this.#closed) return;
        if (!tail.isSynced) this.#syncLater(tail);
        else if (!this.#busy) this.#run(tail);
      });
    });
  }

  /** Claims when the log has been idle for a moment: a busy log's next record carries the claim, at no cost. */
  #claimLater(tail: LogTail): void {
    if (this.#claimTimer !== null || tail.isClaimed) return;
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
    if (this.#queue.batch[0]!.kind === 'close') this.#closeFiles();
    this.#queue.answer();
  }

  #closeFiles(): void {
    if (this.#timer !== null) this.#timers.cancel(this.#timer);
    this.#timer = null;
    if (this.#claimTimer !== null) this.#timers.cancel(this.#claimTimer);
    this.#claimTimer = null;
    this.#pool.close();
    this.#tail?.close();
  }

  /** Rule D3: the first failure is final. Nothing of a batch that found no room is on the disk: a definite outcome. */
  #fail(error: FileError): void {
    const nothingWritten = error.kind === 'no-space' && this.#stage === 'room';
    const outcome = nothingWritten ? 'not-applied' : 'unknown';
    this.#error = storageFailed(this.#folder.label, error, outcome);
    try {
      this.#closeFiles();
    } catch {
      // Closing after a failure is a courtesy.
    }
    this.#queue.refuse(this.#error);
  }
}

function ignore(): void {}
