/**
 * When a checkpoint is taken, also at the start and the end of a node, and how much log is kept behind it for slow
 * followers. A checkpoint is cut in O(1) and written in slices, so that it never stalls writes or heartbeats.
 */
import type { TimerHandle } from '../../platform/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Callback } from '../contract.ts';
import type { NodeInside } from '../inside.ts';
import { CheckpointPriority } from './checkpoint-priority.ts';
import { CheckpointUpkeep } from './checkpoint-upkeep.ts';

/** Log kept for a live but slow follower, so that it need not take a snapshot, bytes. */
const FOLLOWER_BUDGET_BYTES = 64 * 1024 * 1024;
/** Bytes of older files that a checkpoint takes along; larger ones are merged beside the next checkpoints. */
const MERGED_ALONG_BYTES = 32 * 1024 * 1024;
/** A start that would apply for so long what is behind the newest checkpoint makes one due, milliseconds. */
const REPLAY_MS = 1500;
/** A start that has applied for so long takes one before it is ready, so that the next one need not begin anew, milliseconds. */
const LONG_REPLAY_MS = 10_000;
/** A node that ends takes one when the next start would otherwise apply for so long, milliseconds. */
const WORTH_MS = 300;
/** The longest that an end waits for it, milliseconds. */
const LAST_MS = 5000;

/** What whoever asked for a checkpoint hears. */
type Answer = Callback<{ index: LogIndex; bytes: number }>;

/** Takes checkpoints, one at a time, and forgets the log behind them. */
export class Checkpointer {
  readonly #node: NodeInside;
  #running = false;
  #stopWriting: (reason: QuorliteError) => void = () => {};
  readonly #upkeep: CheckpointUpkeep;
  readonly #priority: CheckpointPriority;
  /** Asked for while one was being written (rule S10). */
  #again: Answer[] = [];
  /** Whoever asked and has no answer yet. */
  readonly #asked = new Set<Answer>();
  #stopped: QuorliteError | null = null;
  /** The node ends behind the next one. */
  #isLast = false;
  #lastAt: number;
  #logBytesThen: number;
  #scratchThen = 0;
  #lastDeltaBytes = 0;
  /** How long this node had applied entries when one was last tried. */
  #appliedMsTried = 0;
  /** Why the last one failed, in a sentence, or ''. */
  #problem = '';

  constructor(node: NodeInside) {
    this.#node = node;
    this.#lastAt = node.now();
    this.#logBytesThen = 0;
    this.#priority = new CheckpointPriority(node.options.platform.timers, () => node.replica);
    this.#upkeep = new CheckpointUpkeep(node, (work) =>
      this.#priority.sliceBeside(work, this.#running),
    );
  }

  /** What is wrong with checkpoints, in a sentence, or ''. */
  get problem(): string {
    return this.#problem || this.#upkeep.problem;
  }

  /** Whether one is being written: no snapshot may take its place meanwhile (rule S11). */
  get running(): boolean {
    return this.#running;
  }

  /** Takes one when log or time say so; stops a node that can never take one again. Called on every tick. */
  consider(): void {
    const { storage, checkpoint } = this.#node.options;
    const { log, snapshots } = storage;
    if (snapshots.failure) {
      this.#node.replica.fail(snapshots.failure);
      return;
    }
    const { replay, appliedMs, stateMachine, installing } = this.#node.replica;
    const applied = stateMachine.applied.index;
    if (replay === null) this.#upkeep.check();
    // Writing one would hold a start up, which ends soon.
    const isStarting = replay !== null && appliedMs < LONG_REPLAY_MS;
    if (
      isStarting ||
      this.#running ||
      installing ||
      applied === 0 ||
      applied === (snapshots.newest?.index ?? 0)
    )
      return;
    // A log that a snapshot replaced begins anew.
    this.#logBytesThen = Math.min(this.#logBytesThen, log.bytes);
    const grown = log.bytes - this.#logBytesThen;
    const due = Math.max(checkpoint.bytes, this.#lastDeltaBytes / 2);
    const late = this.#node.now() - this.#lastAt >= checkpoint.ms;
    // A short statement may change much: bytes of log do not tell how long a start takes.
    const costly = appliedMs - this.#appliedMsTried >= REPLAY_MS;
    if (grown >= due || late || costly || this.#scratchGrown()) this.take(() => {});
  }

  /**
   * The last one of a node that ends, when it spares the next start more than `WORTH_MS`. It is given no more time than it
   * would spare: the log holds everything anyway.
   */
  last(done: () => void): void {
    const { replayMs } = this.#priority;
    if (replayMs < WORTH_MS) {
      done();
      return;
    }
    // Only what changed, behind one that is being written, and nothing beside it.
    this.#isLast = true;
    this.#upkeep.stop(new QuorliteError('SHUTTING_DOWN', 'this node is shutting down'));
    this.take(() => done(), Math.min(replayMs, LAST_MS));
  }

  /** Whether pages that only scratch has are more than the cache has room for: a checkpoint takes them over. */
  #scratchGrown(): boolean {
    const { pageCacheBytes } = this.#node.options.limits;
    if (pageCacheBytes === 0) return false;
    const bytes = this.#scratch();
    // What readers hold stays there: it must not make a checkpoint due again and again.
    this.#scratchThen = Math.min(this.#scratchThen, bytes);
    return bytes - this.#scratchThen >= pageCacheBytes;
  }

  #scratch(): number {
    return this.#node.replica.stateMachine.stats()['pageScratchBytes'] ?? 0;
  }

  /**
   * Takes one now; joins a request made while one is being written to the next. Answers once: after `timeoutMs` with
   * `TIMEOUT`, when the node stops with its reason, whatever the disk does.
   */
  take(done: Answer, timeoutMs?: number): void {
    if (this.#stopped) done(this.#stopped, null);
    else this.#take(this.#ask(done, timeoutMs));
  }

  #ask(done: Answer, timeoutMs: number | undefined): Answer {
    const { timers } = this.#node.options.platform;
    let timer: TimerHandle | null = null;
    const answer: Answer = (error, taken) => {
      if (!this.#asked.delete(answer)) return;
      if (timer !== null) timers.cancel(timer);
      done(error, taken);
    };
    this.#asked.add(answer);
    if (timeoutMs !== undefined) {
      timer = timers.after(timeoutMs, () => {
        const what = 'the checkpoint did not finish in time';
        answer(new QuorliteError('TIMEOUT', what, { outcome: 'unknown' }), null);
      });
    }
    return answer;
  }

  /** Answers everybody, and ends what is being written: the node stops, and its folder may be somebody else's soon. */
  stop(error: QuorliteError): void {
    this.#stopped = error;
    for (const answer of [...this.#asked]) answer(error, null);
    this.#stopWriting(error);
    this.#upkeep.stop(error);
    this.#node.replica.restApplying(0);
  }

  #take(done: Answer): void {
    if (this.#running) {
      this.#again.push(done);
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
    if (index === since && index > 0) {
      done(null, { index, bytes: snapshots.bytes });
      return;
    }
    if (index === 0) {
      done(new QuorliteError('NOT_READY', 'there is no state to checkpoint yet'), null);
      return;
    }
    this.#running = true;
    if (applying) applyWaiters.wait(index + 1, () => this.#cut(done));
    else this.#cut(done);
  }

  /** Cuts it between two entries, and writes it. */
  #cut(done: Answer): void {
    const { snapshots } = this.#node.options.storage;
    const { stateMachine, raft, appliedMs } = this.#node.replica;
    const { index } = stateMachine.applied;
    const cut = stateMachine.cut(snapshots.newest?.index ?? 0, raft.membership);
    this.#lastDeltaBytes = cut.pages.length * 4096;
    this.#appliedMsTried = appliedMs;
    this.#stopWriting = snapshots.write(
      cut,
      (work) => this.#priority.slice(work),
      (error) => {
        if (error === null) this.#priority.taken(appliedMs);
        this.#written(index, error, done);
      },
      // What is overdue is only what changed; the next one merges.
      this.#isLast || this.#priority.isOverdue ? 0 : MERGED_ALONG_BYTES,
    );
  }

  #written(index: LogIndex, error: Error | null, done: Answer): void {
    const { storage, limits, logger } = this.#node.options;
    const { log, snapshots } = storage;
    this.#running = false;
    this.#node.replica.restApplying(0);
    const { stopped } = this.#node.replica;
    if (stopped) error ??= new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
    this.#lastAt = this.#node.now();
    this.#logBytesThen = log.bytes;
    if (error) {
      // The log still holds everything: the node serves on, says so, and tries again.
      if (!stopped && !this.#isLast) logger.error('checkpoint failed', { error: error.message });
      this.#problem = `the last checkpoint failed: ${error.message}`;
      const failed = new QuorliteError('STORAGE_FAILED', error.message, { cause: error });
      const waiting = [done, ...this.#again];
      this.#again = [];
      for (const callback of waiting) callback(failed, null);
      return;
    }
    this.#problem = '';
    this.#node.replica.stateMachine.checkpointed(index);
    this.#scratchThen = limits.pageCacheBytes === 0 ? 0 : this.#scratch();
    this.#compact();
    this.#upkeep.merge();
    this.#node.memory.savePeers();
    logger.debug('checkpoint', { index, bytes: snapshots.bytes });
    done(null, { index, bytes: snapshots.bytes });
    const again = this.#again;
    this.#again = [];
    for (const callback of again) if (this.#asked.has(callback)) this.#take(callback);
  }

  /** Forgets log that neither the previous checkpoint nor a live follower needs (rule S6). */
  #compact(): void {
    const { log, snapshots } = this.#node.options.storage;
    const { raft } = this.#node.replica;
    let floor = snapshots.previousIndex;
    if (log.bytes < FOLLOWER_BUDGET_BYTES) {
      for (const { match, active } of raft.progress()) if (active) floor = Math.min(floor, match);
    }
    const term = floor >= raft.firstIndex ? raft.termAt(floor) : null;
    if (term === null) return;
    raft.compact(floor);
    log.compact(floor, term);
    this.#logBytesThen = log.bytes;
  }
}
