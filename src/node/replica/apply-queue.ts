/**
 * When committed entries are applied: at once, or gathered for `applyGatherMs`; in slices of so many milliseconds that
 * leave sockets and timers their turn.
 *
 * A follower does not run after every entry: nobody waits there for most of what is committed, and a turn for each costs
 * as much as the entry. What comes within `gatherMs` of the last entry applied is gathered and applied in one go, unless
 * somebody waits for it.
 */
import type { Clock, TimerHandle, Timers } from '../../platform/contract.ts';
import { type Entry, EntryKind, entryIsSlow, type LogIndex } from '../../wire/entry.ts';
import { Fifo } from '../../wire/fifo.ts';

/** Applying yields after so many milliseconds. */
const SLICE_MS = 10;
/** Gathered entries and bytes that wait no longer. */
const GATHERED_ENTRIES = 64;
const GATHERED_BYTES = 64 * 1024;

/** What the queue needs of its replica. */
export interface ApplyQueueOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  /** How long entries are gathered, milliseconds; 0: not at all. */
  readonly gatherMs: number;
  /** Whether entries are applied as they come: this replica leads, or somebody waits for an index or follows a query. */
  isAwaited(): boolean;
  /** Applies one entry and calls `done` after it, at once or later. */
  apply(entry: Entry, done: () => void): void;
  readonly durations?: { observe(ms: number): void } | undefined;
  /** Asks for a turn. */
  wake(): void;
}

/** Committed and not yet applied. */
export class ApplyQueue {
  readonly entries: Fifo<Entry> = new Fifo();
  readonly #options: ApplyQueueOptions;
  #bytes = 0;
  /** One is among them that others wait for: it changes the membership, or takes long. */
  #urgent = false;
  #applying = false;
  /** Time that applying took, milliseconds: about what a replay of the same entries costs. */
  spentMs = 0;
  /** The clock as it was last read while applying. */
  #now = 0;
  /** Gathering ends here, monotonic. */
  #gatheredAt = 0;
  /** Asks for the turn in which it has ended. */
  #timer: TimerHandle | null = null;
  /** A snapshot takes the place of the state: nothing is applied meanwhile. */
  paused = false;
  /** Applying rests so many times as long as it worked, for the sake of what runs beside it. */
  #rests = 0;
  #restsUntil = 0;

  constructor(options: ApplyQueueOptions) {
    this.#options = options;
  }

  /** Whether an entry is being applied. */
  get applying(): boolean {
    return this.#applying;
  }

  push(entry: Entry): void {
    this.entries.push(entry);
    this.#bytes += entry.bytes.length;
    if (entry.kind === EntryKind.membership || entryIsSlow(entry)) this.#urgent = true;
  }

  /** Forgets entries up to `index`, which a snapshot contains. */
  skip(index: LogIndex): void {
    this.entries.filter((entry) => entry.index > index);
  }

  /** Sets how long applying rests after each slice, in times of the slice; 0 ends it at once. */
  rest(times: number): void {
    const ended = times === 0 && this.#rests > 0;
    this.#rests = times;
    if (!ended) return;
    // A rest may be minutes long, and a process does not end before its timers.
    if (this.#timer !== null) this.#options.timers.cancel(this.#timer);
    this.#timer = null;
    if (this.entries.length > 0) this.#options.wake();
  }

  /** Whether a turn would apply something now. When entries are being gathered, a timer asks for the turn that will. */
  ready(): boolean {
    if (this.entries.length === 0 || this.#applying || this.paused) return false;
    const { clock, gatherMs, isAwaited } = this.#options;
    if (this.#rests > 0) {
      const restMs = this.#restsUntil - clock.monotonicMs();
      if (restMs > 0) this.#wakeAfter(restMs);
      if (restMs > 0) return false;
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

  /** Applies for a slice; false when nothing could be done, or its time is over. */
  run(): boolean {
    if (!this.ready()) return false;
    const { clock, gatherMs } = this.#options;
    const from = clock.monotonicMs();
    const until = from + SLICE_MS;
    this.#now = from;
    do this.#next();
    while (this.entries.length > 0 && !this.#applying && this.#now < until);
    if (!this.#applying) this.#restFrom(from);
    if (this.entries.length > 0) return this.#now < until;
    this.#bytes = 0;
    this.#urgent = false;
    this.#gatheredAt = this.#now + gatherMs;
    return true;
  }

  #next(): void {
    const from = this.#now;
    this.#applying = true;
    this.#options.apply(this.entries.shift()!, () => {
      this.#applying = false;
      this.#now = this.#options.clock.monotonicMs();
      this.spentMs += this.#now - from;
      this.#options.durations?.observe(this.#now - from);
      // An entry that was applied in several turns has outlived the slice that began it.
      this.#restFrom(from);
    });
  }

  /** Rests for the sake of the work that began at `from` and has just ended. */
  #restFrom(from: number): void {
    this.#restsUntil = this.#now + this.#rests * (this.#now - from);
  }
}
