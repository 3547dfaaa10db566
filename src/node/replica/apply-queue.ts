/**
 * The queue of committed entries. It applies them in time slices that yield to sockets and timers.
 * On a follower most entries have no waiter, and a loop iteration per entry costs as much as the
 * entry itself. Entries that arrive within `applyGatherMs` of the last applied one are therefore
 * batched, unless a reader waits.
 */

import type { Clock, TimerHandle, Timers } from '../../platform/contract.ts';
import { Fifo } from '../../util/fifo.ts';
import { type Entry, EntryKind, entryIsSlow, type LogIndex } from '../../wire/entry.ts';
import { STALL_MS } from './timing.ts';

const SLICE_MS = 10;
/** A batch of this size is applied without further delay. */
const GATHERED_ENTRIES = 64;
const GATHERED_BYTES = 64 * 1024;

export interface ApplyQueueOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  /** The batching interval; 0 disables batching. */
  readonly gatherMs: number;
  /**
   * Whether entries must be applied immediately: this replica leads, or has a waiting read or a
   * live query.
   */
  isAwaited(): boolean;
  /** Applies one entry. `done` may be called synchronously. */
  apply(entry: Entry, done: () => void): void;
  readonly durations?: { observe(ms: number): void } | undefined;
  /** Schedules an iteration of the replica's loop. */
  wake(): void;
}

export class ApplyQueue {
  readonly entries: Fifo<Entry> = new Fifo();
  readonly #options: ApplyQueueOptions;
  #bytes = 0;
  /** The queue holds a membership change or a slow command, which must not be delayed. */
  #urgent = false;
  #applying: Entry | null = null;
  /** Total time spent applying, which estimates the cost of replaying the same entries. */
  spentMs = 0;
  /** The last clock reading while applying. */
  #now = 0;
  /** End of the current batching interval. */
  #gatheredAt = 0;
  /** Wakes the loop when batching or throttling ends. */
  #timer: TimerHandle | null = null;
  /** Set while a snapshot is being installed. */
  paused = false;
  /** Set while a checkpoint must finish before the next entry. `throttle(0)` clears it. */
  awaitsCheckpoint = false;
  /** After each slice, applying pauses for this multiple of the slice's duration. */
  #throttle = 0;
  #pausedUntil = 0;

  constructor(options: ApplyQueueOptions) {
    this.#options = options;
  }

  get applying(): boolean {
    return this.#applying !== null;
  }

  /** The entry that is being applied in slices or in a thread, and the monotonic time of its start. */
  get inProgress(): { readonly entry: Entry; readonly startedAt: number } | null {
    return this.#applying && { entry: this.#applying, startedAt: this.#now };
  }

  /** Whether the current entry is taking long. */
  get isStalled(): boolean {
    return this.applying && this.#options.clock.monotonicMs() - this.#now > STALL_MS;
  }

  push(entry: Entry): void {
    this.entries.push(entry);
    this.#bytes += entry.bytes.length;
    if (entry.kind === EntryKind.membership || entryIsSlow(entry)) this.#urgent = true;
  }

  /** Discards the entries up to `index`, which a snapshot contains. */
  skip(index: LogIndex): void {
    this.entries.filter((entry) => entry.index > index);
  }

  /** Sets the throttle factor. 0 also ends the current pause. */
  throttle(factor: number): void {
    const ended = factor === 0 && (this.#throttle > 0 || this.awaitsCheckpoint);
    this.#throttle = factor;
    if (!ended) return;
    this.awaitsCheckpoint = false;
    // A pause may last minutes, and its timer would keep the process alive.
    if (this.#timer !== null) this.#options.timers.cancel(this.#timer);
    this.#timer = null;
    if (this.entries.length > 0) this.#options.wake();
  }

  /**
   * Whether `run` would apply something now. If entries are being delayed, sets a timer for when it
   * will.
   */
  ready(): boolean {
    if (this.entries.length === 0 || this.#applying || this.paused || this.awaitsCheckpoint)
      return false;
    const { clock, gatherMs, isAwaited } = this.#options;
    if (this.#throttle > 0) {
      const pauseMs = this.#pausedUntil - clock.monotonicMs();
      if (pauseMs > 0) this.#wakeAfter(pauseMs);
      if (pauseMs > 0) return false;
    }
    if (gatherMs === 0 || this.#urgent || isAwaited()) return true;
    if (this.entries.length >= GATHERED_ENTRIES || this.#bytes >= GATHERED_BYTES) return true;
    const leftMs = this.#gatheredAt - clock.monotonicMs();
    if (leftMs > 0) this.#wakeAfter(leftMs);
    return leftMs <= 0;
  }

  #wakeAfter(ms: number): void {
    this.#timer ??= this.#options.timers.after(ms, () => {
      this.#timer = null;
      if (this.entries.length > 0) this.#options.wake();
    });
  }

  /**
   * Applies entries for one slice. Returns false if none was ready, or the slice ended with entries
   * left.
   */
  run(): boolean {
    if (!this.ready()) return false;
    const { clock, gatherMs } = this.#options;
    const from = clock.monotonicMs();
    const until = from + SLICE_MS;
    this.#now = from;
    do this.#next();
    while (
      this.entries.length > 0 &&
      !this.#applying &&
      !this.awaitsCheckpoint &&
      this.#now < until
    );
    if (!this.#applying) this.#throttleFrom(from);
    if (this.entries.length > 0) return this.#now < until;
    this.#bytes = 0;
    this.#urgent = false;
    this.#gatheredAt = this.#now + gatherMs;
    return true;
  }

  #next(): void {
    const from = this.#now;
    this.#applying = this.entries.shift()!;
    this.#options.apply(this.#applying, () => {
      this.#applying = null;
      this.#now = this.#options.clock.monotonicMs();
      this.spentMs += this.#now - from;
      this.#options.durations?.observe(this.#now - from);
      // An entry that was applied asynchronously finishes after `run` has returned.
      this.#throttleFrom(from);
    });
  }

  /** Starts the throttle pause for the work that began at `from`. */
  #throttleFrom(from: number): void {
    this.#pausedUntil = this.#now + this.#throttle * (this.#now - from);
  }
}
