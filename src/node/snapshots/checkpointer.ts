/**
 * Decides when to take a checkpoint, and how much log to retain for slow followers and backups. A
 * checkpoint is cut in O(1) and written in time slices, so it never stalls writes or heartbeats.
 */

import { PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { TimerHandle } from '../../platform/contract.ts';
import type { CheckpointCut } from '../../storage/contract.ts';
import { encryptionOf } from '../../storage/encryption/detect.ts';
import { discardFile, unlessFileError } from '../../storage/file-io.ts';
import { SPOOL_FILE } from '../../storage/limits.ts';
import { QuorliteError } from '../../util/error.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { Callback } from '../contract.ts';
import type { Node } from '../node.ts';
import { CheckpointPriority } from './checkpoint-priority.ts';
import { CheckpointUpkeep } from './checkpoint-upkeep.ts';
import { FollowerBacklog } from './follower-backlog.ts';

/** While files of this size are merged or removed, the sync of any new file can wait for them, even on a fast disk. */
const LARGE_CHECKPOINT_BYTES = 32 * 1024 * 1024;

/**
 * A checkpoint merges older files up to this size itself. Larger ones are merged in the background.
 */
const MERGED_ALONG_BYTES = 32 * 1024 * 1024;
/** Bulk writes wait once this much of them has followed the last cut. Raft keeps them in memory for two more checkpoints. */
const BULK_BYTES = 12 * 1024 * 1024;
/** They still advance at this interval, so that a long merge fails no transaction. */
const BULK_WAIT_MS = 1000;
/** A checkpoint is due when a restart would replay for this long. */
const REPLAY_MS = 1500;
/**
 * A startup that has replayed for this long takes a checkpoint, so that another restart need not
 * repeat the work.
 */
const LONG_REPLAY_MS = 10_000;
/** Under a CPU limit, both are at most this share of it. */
const CPU_SHARE = 1 / 8;
/** A shutdown takes a checkpoint if the next startup would otherwise replay for this long. */
const WORTH_MS = 300;
/** The longest time that a shutdown waits for it. */
const LAST_MS = 5000;
/** With `inTab`, a pause in the writes takes one if the next startup would replay for this long. */
const IDLE_WORTH_MS = 20;
/** Below both sizes, the time of the writes was mostly the engine's warm-up, which a checkpoint does not save. */
const IDLE_MIN = { entries: 100, pages: 256 } as const;
/** A node with more reads between two calls of `consider` is not idle. A checkpoint would slow them down. */
const IDLE_READS = 10;
/** Delay after a failed checkpoint on a real disk, because each attempt may take its free space. */
const RETRY_MS = 5000;
/** Interval for asking whether the backup has released the log. */
const RELEASE_MS = 5;

type CheckpointCallback = Callback<{ index: LogIndex; bytes: number }>;

/** Writes checkpoints serially, then compacts the log entries they cover. */
export class Checkpointer {
  readonly backlog: FollowerBacklog;
  readonly #node: Node;
  #running = false;
  /** Null between checkpoints, because it refers to pages that a snapshot may replace. */
  #stopWriting: ((reason: QuorliteError) => void) | null = null;
  readonly upkeep: CheckpointUpkeep;
  readonly #priority: CheckpointPriority;
  /** Requests that arrived while a checkpoint was being written (rule S10). */
  #queued: CheckpointCallback[] = [];
  /** All requests that have not completed. */
  readonly #requests = new Set<CheckpointCallback>();
  #stopped: QuorliteError | null = null;
  /** The next checkpoint is the last before shutdown. */
  #isLast = false;
  /** The next checkpoint is written even if nothing was applied since the newest one. */
  #repeats = false;
  /** The next checkpoint has every record. */
  #isThorough = false;
  /** The running checkpoint was requested to free the log, so the backup must upload or spool its entries. */
  #freesLog = false;
  #lastAt: number;
  #logBytesThen: number;
  /** The bulk writes since the last cut. */
  #bulkBytes = 0;
  #bulkAdmittedAt = -Infinity;
  #scratchThen = 0;
  #scratchAtCut = 0;
  #lastDeltaBytes = 0;
  /** The sum of `Replica.appliedMs` and `Replica.trialMs` at the last attempt. */
  #workMsTried = 0;
  /** The applied index and the number of reads at the last `consider`. */
  #considered = { index: 0, reads: 0 };
  /** Why the last checkpoint failed, or ''. */
  #problem = '';

  constructor(node: Node) {
    this.#node = node;
    this.#lastAt = node.now();
    this.#logBytesThen = 0;
    this.backlog = new FollowerBacklog(node);
    this.#priority = new CheckpointPriority(
      node.options.platform,
      () => node.replica,
      node.options.inTab,
    );
    this.upkeep = new CheckpointUpkeep(node, (work) =>
      this.#priority.sliceBeside(work, this.#running),
    );
  }

  /** Why the last checkpoint or merge failed, or ''. */
  get problem(): string {
    return this.#problem || this.upkeep.problem;
  }

  /** No snapshot may be installed while a checkpoint is being written (rule S11). */
  get running(): boolean {
    return this.#running;
  }

  /** Time since the last checkpoint finished or failed, or since startup. */
  get idleMs(): number {
    return this.#node.now() - this.#lastAt;
  }

  /**
   * Takes a checkpoint if one is due. Stops the node if the snapshot store has failed. Called
   * periodically.
   */
  consider(): void {
    const { storage, checkpoint, inTab } = this.#node.options;
    const { log, snapshots } = storage;
    if (snapshots.failure) {
      this.#node.replica.fail(snapshots.failure);
      return;
    }
    const { replay, appliedMs, trialMs, stateMachine, installing } = this.#node.replica;
    const applied = stateMachine.applied.index;
    const isIdle = inTab && this.#hasBeenIdle(applied);
    if (replay === null) this.upkeep.check();
    this.backlog.maintain();
    // A checkpoint would delay a startup that is about to finish.
    const mostMs = (this.#node.options.cpuMs || Infinity) * CPU_SHARE;
    const isStarting = replay !== null && appliedMs < Math.min(LONG_REPLAY_MS, mostMs);
    if (
      isStarting ||
      this.#running ||
      installing ||
      applied === 0 ||
      applied === (snapshots.newest?.index ?? 0)
    )
      return;
    const mayLackSpace = storage.folder?.freeBytes || storage.guard;
    if (this.#problem !== '' && this.idleMs < RETRY_MS && mayLackSpace) return;
    // Installing a snapshot resets the log.
    this.#logBytesThen = Math.min(this.#logBytesThen, log.bytes);
    const grown = log.bytes - this.#logBytesThen;
    const due = Math.max(checkpoint.bytes, this.#lastDeltaBytes / 2);
    const isOld = this.idleMs >= checkpoint.ms;
    // A short statement may change many rows, so log size alone does not predict the replay time.
    const replayMs = isIdle && this.#isSubstantial() ? IDLE_WORTH_MS : REPLAY_MS;
    const costly = appliedMs + trialMs - this.#workMsTried >= Math.min(replayMs, mostMs);
    if (grown >= due || isOld || costly || this.#scratchGrown()) this.take(() => {});
  }

  #isSubstantial(): boolean {
    const { stateMachine } = this.#node.replica;
    const { log, snapshots } = this.#node.options.storage;
    const entries = stateMachine.applied.index - (snapshots.newest?.index ?? 0);
    // The statistic counts only `main`, but the log has the writes of all databases.
    const pages = Math.max(stateMachine.main.stats()['pages'] ?? 0, log.bytes / PAGE_SIZE);
    return entries >= IDLE_MIN.entries || pages >= IDLE_MIN.pages;
  }

  /** Whether the node has been idle since the last call. */
  #hasBeenIdle(index: LogIndex): boolean {
    const before = this.#considered;
    const reads = this.#node.replica.reads.requests;
    this.#considered = { index, reads };
    return index === before.index && reads - before.reads <= IDLE_READS;
  }

  /** Backpressure for the large parts of page commits. If it returns false, it starts the checkpoint that they wait for. */
  admitsBulkWrite(bytes: number): boolean {
    const { checkpoint, platform } = this.#node.options;
    const now = this.#node.now();
    const isAhead = this.#bulkBytes >= Math.max(BULK_BYTES, checkpoint.bytes);
    if (isAhead && this.#problem === '') {
      platform.timers.soon(() => this.#running || this.take(() => {}));
      if (now < this.#bulkAdmittedAt + BULK_WAIT_MS) return false;
    }
    this.#bulkBytes += bytes;
    this.#bulkAdmittedAt = now;
    return true;
  }

  /**
   * Called after each entry under a CPU limit. A replay stops for each checkpoint that is due, so that a reset loses little
   * more than one entry.
   */
  applied(): void {
    const { replica } = this.#node;
    if (replica.replay === null) return;
    this.consider();
    if (this.#running) replica.awaitCheckpoint();
  }

  /**
   * Takes a checkpoint at shutdown if that saves the next startup more than `WORTH_MS`. It waits no
   * longer than the time saved, since the log holds everything anyway.
   */
  last(done: () => void): void {
    const { replayMs } = this.#priority;
    const { storage, coldReplayEntries = Infinity } = this.#node.options;
    const { applied } = this.#node.replica.stateMachine;
    const entries = applied.index - (storage.snapshots.newest?.index ?? 0);
    if (replayMs < WORTH_MS && entries < coldReplayEntries) {
      done();
      return;
    }
    // Write only the changed pages, and stop background merges.
    this.#isLast = true;
    this.upkeep.stop(new QuorliteError('SHUTTING_DOWN', 'this node is shutting down'));
    this.take(() => done(), Math.min(Math.max(replayMs, WORTH_MS), LAST_MS));
  }

  /**
   * Whether the scratch file has grown by the size of the page cache. A checkpoint frees those
   * pages.
   */
  #scratchGrown(): boolean {
    const { pageCacheBytes } = this.#node.options.limits;
    if (pageCacheBytes === 0) return false;
    const bytes = this.#scratch();
    // Pages held by readers stay in the scratch file, and must not trigger checkpoints repeatedly.
    this.#scratchThen = Math.min(this.#scratchThen, bytes);
    return bytes - this.#scratchThen >= pageCacheBytes;
  }

  #scratch(): number {
    if (this.#node.options.limits.pageCacheBytes === 0) return 0;
    return this.#node.replica.stateMachine.main.stats()['pageScratchBytes'] ?? 0;
  }

  /**
   * Takes a checkpoint now, or after the running one. `done` is called exactly once, even if the
   * disk hangs: with `TIMEOUT` after `timeoutMs`, or with the error that stops the node.
   */
  take(done: CheckpointCallback, timeoutMs?: number): void {
    if (this.#stopped) done(this.#stopped, null);
    else this.#take(this.#ask(done, timeoutMs));
  }

  /**
   * Like `take`, but writes an empty delta if nothing has changed. The newest checkpoint then
   * becomes the fallback, which frees the files and the log of the one before it. See `StateMachine.cut` for `isThorough`.
   */
  repeat(done: CheckpointCallback, isThorough: boolean = false): void {
    this.#isThorough ||= isThorough;
    this.#repeats = true;
    this.take((error, taken) => {
      if (error || isThorough) return done(error, taken);
      this.#removeOrphanedSpool();
      this.#compact(true, () => done(null, taken));
    });
  }

  /** Without the `backup` option, nothing else would erase the files of an earlier outage. */
  #removeOrphanedSpool(): void {
    const { folder } = this.#node.options.storage;
    if (this.#node.backups || !folder) return;
    for (const name of unlessFileError(() => folder.list()) ?? [])
      if (SPOOL_FILE.test(name)) discardFile(folder, name);
  }

  #ask(done: CheckpointCallback, timeoutMs: number | undefined): CheckpointCallback {
    const { timers } = this.#node.options.platform;
    let timer: TimerHandle | null = null;
    const answer: CheckpointCallback = (error, taken) => {
      if (!this.#requests.delete(answer)) return;
      if (timer !== null) timers.cancel(timer);
      done(error, taken);
    };
    this.#requests.add(answer);
    if (timeoutMs !== undefined) {
      timer = timers.after(timeoutMs, () => {
        const what = 'the checkpoint did not finish in time';
        answer(new QuorliteError('TIMEOUT', what, { outcome: 'unknown' }), null);
      });
    }
    return answer;
  }

  /**
   * Fails all requests and aborts the running write, because another process may soon own the
   * directory.
   */
  stop(error: QuorliteError): void {
    this.#stopped = error;
    for (const answer of [...this.#requests]) answer(error, null);
    this.#stopWriting?.(error);
    this.upkeep.stop(error);
    this.#node.replica.throttleApplying(0);
  }

  #take(done: CheckpointCallback): void {
    if (this.#running) {
      this.#queued.push(done);
      return;
    }
    const { snapshots } = this.#node.options.storage;
    const { stateMachine, applying, applyWaiters, installing, stopped } = this.#node.replica;
    if (stopped) {
      done(new QuorliteError('NOT_READY', 'this node has stopped'), null);
      return;
    }
    if (installing) {
      done(new QuorliteError('NOT_READY', 'a snapshot is being installed'), null);
      return;
    }
    const since = snapshots.newest?.index ?? 0;
    const { index } = stateMachine.applied;
    if (index === since && index > 0 && !this.#repeats) {
      done(null, { index, bytes: snapshots.bytes });
      return;
    }
    if (index === 0) {
      done(new QuorliteError('NOT_READY', 'there is no state to checkpoint yet'), null);
      return;
    }
    this.#running = true;
    this.#freesLog = this.#repeats && !this.#isThorough;
    this.#repeats = false;
    if (applying) applyWaiters.wait(index + 1, () => this.#cut(done));
    else this.#cut(done);
  }

  /** Must be called between two entries. */
  #cut(done: CheckpointCallback): void {
    const { snapshots } = this.#node.options.storage;
    const { stateMachine, raft, appliedMs, trialMs } = this.#node.replica;
    const { index } = stateMachine.applied;
    const cut = stateMachine.cut(snapshots.newest?.index ?? 0, raft.membership, this.#isThorough);
    this.#isThorough = false;
    this.#lastDeltaBytes = cut.pages.length * PAGE_SIZE;
    this.#workMsTried = appliedMs + trialMs;
    this.#bulkBytes = 0;
    this.#scratchAtCut = this.#scratch();
    this.#stopWriting = snapshots.write(
      cut,
      (work) => this.#priority.slice(work),
      (error) => {
        this.#stopWriting = null;
        if (error === null) this.#priority.taken(appliedMs);
        this.#written(index, error, done);
      },
      this.#mergeBytes(cut),
    );
  }

  /** The bytes of older files that a checkpoint may merge itself. */
  #mergeBytes({ pages, meta }: CheckpointCut): number {
    if (this.#isLast || this.#node.options.storage.guard?.isFull) return 0;
    // If nearly all pages have changed, a new base costs little more than the delta.
    const isLarge = pages.length * PAGE_SIZE > MERGED_ALONG_BYTES;
    if (isLarge && pages.length >= 0.75 * meta.pageCount) return Number.POSITIVE_INFINITY;
    // An overdue checkpoint writes only the changed pages, and leaves merging to the next.
    return this.#priority.isOverdue ? 0 : MERGED_ALONG_BYTES;
  }

  #written(index: LogIndex, error: Error | null, done: CheckpointCallback): void {
    const { storage, logger } = this.#node.options;
    const { log, snapshots } = storage;
    this.#running = false;
    this.#node.replica.throttleApplying(0);
    const { stopped } = this.#node.replica;
    if (stopped) error ??= new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
    this.#lastAt = this.#node.now();
    this.#logBytesThen = log.bytes;
    if (error) {
      // The log still holds everything, so the node keeps serving and retries later.
      if (!stopped && !this.#isLast) logger.error('checkpoint failed', { error: error.message });
      this.#problem = `the last checkpoint failed: ${error.message}`;
      const failed = new QuorliteError('STORAGE_FAILED', error.message, { cause: error });
      const waiting = [done, ...this.#queued];
      this.#queued = [];
      for (const callback of waiting) callback(failed, null);
      return;
    }
    this.#problem = '';
    this.#node.replica.stateMachine.checkpointed(index);
    // Pages that were written since the cut count towards the next checkpoint.
    this.#scratchThen = Math.min(this.#scratchAtCut, this.#scratch());
    this.#compact(this.#freesLog);
    if (!storage.guard?.isFull) this.upkeep.merge();
    // The end of a key change moves the identity's file, which must not be half saved then.
    const isChangingKey = encryptionOf(storage.folder ?? storage.files)?.isChanging;
    const inBackground = snapshots.bytes >= LARGE_CHECKPOINT_BYTES && !isChangingKey;
    this.#node.storedIdentity.savePeers({ inBackground });
    logger.debug('checkpoint', { index, bytes: snapshots.bytes });
    done(null, { index, bytes: snapshots.bytes });
    const again = this.#queued;
    this.#queued = [];
    for (const callback of again) if (this.#requests.has(callback)) this.#take(callback);
  }

  /**
   * Discards the log entries that are not needed by the previous checkpoint (rule S6), a live
   * follower or the backup.
   */
  #compact(isUrgent: boolean, done?: () => void): void {
    const { previousIndex } = this.#node.options.storage.snapshots;
    this.#discardLog(this.backlog.floor(previousIndex), isUrgent, done);
  }

  #discardLog(index: LogIndex, isUrgent: boolean, done?: () => void): void {
    const { backups, options, replica } = this.#node;
    const { log } = options.storage;
    const { raft } = replica;
    const isActive = (): boolean => !replica.stopped && !replica.installing;
    const floor = backups?.releaseLog && isActive() ? backups.releaseLog(index, isUrgent) : index;
    if (floor === null) {
      options.platform.timers.after(RELEASE_MS, () => this.#discardLog(index, isUrgent, done));
      return;
    }
    const term = isActive() && floor >= raft.firstIndex ? raft.termAt(floor) : null;
    if (term !== null) {
      if (!this.backlog.release(floor)) {
        options.platform.timers.soon(() => this.#discardLog(index, isUrgent, done));
        return;
      }
      const grown = log.bytes - this.#logBytesThen;
      raft.compact(floor);
      log.compact(floor, term);
      this.#logBytesThen = log.bytes - grown;
    }
    done?.();
  }
}
