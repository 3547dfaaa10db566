/**
 * Applies an observer's entries in order, in time slices that let sockets and timers run. A long
 * entry spans several slices.
 */
import { STALL_MS } from '../node/replica/timing.ts';
import type { Platform } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { Fifo } from '../util/fifo.ts';
import { malformed } from '../wire/bytes.ts';
import type { Entry, LogIndex } from '../wire/entry.ts';
import { gapOf } from '../wire/observer-entry.ts';
import { APPLY_SLICE_MS } from './limits.ts';

export interface ApplierDeps {
  readonly platform: Platform;
  readonly machine: StateMachine;
  /** True while the observer is stopped or receiving a snapshot. */
  readonly isPaused: boolean;
  /** The index that the next feed's first entry must follow. */
  readonly baseIndex: LogIndex;
  /** Called before each entry. Returning false drops it and stops the slice. */
  admits(entry: Entry): boolean;
  /** Called after each entry, with the time that it took. Returning false stops the slice. */
  entryApplied(entry: Entry, ms: number): boolean;
  /** Like `entryApplied`, for the entries of other databases. */
  gapSkipped(): boolean;
  sliceEnded(): void;
  failed(error: Error): void;
}

export class Applier {
  readonly #deps: ApplierDeps;
  #entries = new Fifo<Entry>();
  /** The last index received since the feed was requested; 0 if none. */
  #newest: LogIndex = 0;
  /** The entry being applied, which may take several event-loop iterations. */
  #current: Entry | null = null;
  #startedAt = 0;
  #scheduled = false;

  constructor(deps: ApplierDeps) {
    this.#deps = deps;
  }

  get isIdle(): boolean {
    return this.#entries.length === 0 && this.#current === null;
  }

  /** Whether the current entry is taking long. */
  get isStalled(): boolean {
    return (
      this.#current !== null && this.#deps.platform.clock.monotonicMs() - this.#startedAt > STALL_MS
    );
  }

  get isBetweenEntries(): boolean {
    return this.#current === null;
  }

  /** Queues entries. Throws if one is missing. */
  push(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const after = this.#newest || this.#deps.baseIndex;
      const follows = gapOf(entry)?.after ?? entry.index - 1;
      // It was still being applied when this feed was requested.
      const isResent = this.#newest === 0 && entry.index === after;
      if (!isResent && (follows !== after || entry.index <= after))
        throw malformed(`entry ${entry.index} of a feed`);
      this.#entries.push(entry);
      this.#newest = entry.index;
    }
    this.schedule();
  }

  /** Drops the queued entries. The next feed request fetches them again. */
  clear(): void {
    this.#entries = new Fifo();
    this.#newest = 0;
  }

  /** Called after the state machine was replaced. */
  restart(): void {
    this.#current = null;
    this.schedule();
  }

  schedule(): void {
    if (this.#scheduled || !this.#mayApply) return;
    this.#scheduled = true;
    this.#deps.platform.timers.soon(() => {
      this.#scheduled = false;
      this.#slice();
    });
  }

  get #mayApply(): boolean {
    return this.#entries.length > 0 && this.#current === null && !this.#deps.isPaused;
  }

  #slice(): void {
    if (!this.#mayApply) return;
    const { clock } = this.#deps.platform;
    const until = clock.monotonicMs() + APPLY_SLICE_MS;
    do if (!this.#next()) return;
    while (this.#mayApply && clock.monotonicMs() < until);
    this.#endSlice();
  }

  #endSlice(): void {
    this.#deps.sliceEnded();
    this.schedule();
  }

  /** Applies one entry. Returns false if it completes asynchronously, or if the slice must stop. */
  #next(): boolean {
    const { machine } = this.#deps;
    const entry = this.#entries.shift()!;
    // A new feeder may resend the entry that was being applied.
    if (entry.index <= machine.applied.index) return true;
    const gap = gapOf(entry);
    if (gap !== null) {
      machine.skipTo(gap);
      return this.#deps.gapSkipped();
    }
    if (!this.#deps.admits(entry)) return false;
    this.#current = entry;
    this.#startedAt = this.#deps.platform.clock.monotonicMs();
    let isSynchronous = true;
    let mayContinue = false;
    machine.apply(entry, null, (error) => {
      this.#current = null;
      mayContinue = this.#ended(entry, error);
      if (!isSynchronous && mayContinue) this.#endSlice();
    });
    isSynchronous = false;
    return mayContinue;
  }

  #ended(entry: Entry, error: Error | null): boolean {
    const ms = this.#deps.platform.clock.monotonicMs() - this.#startedAt;
    if (error === null) return this.#deps.entryApplied(entry, ms);
    this.#deps.failed(error);
    return false;
  }
}
