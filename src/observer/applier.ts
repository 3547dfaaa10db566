/**
 * Entries of a feed on their way into the state, one after the other, in slices that leave sockets and timers their turn. A long
 * entry takes several of them.
 */
import type { Platform } from '../platform/contract.ts';
import type { StateMachine } from '../state-machine/contract.ts';
import { malformed } from '../wire/bytes.ts';
import type { Entry, LogIndex } from '../wire/entry.ts';
import { Fifo } from '../wire/fifo.ts';
import { APPLY_SLICE_MS } from './limits.ts';

/** What the applier needs of the observer. */
export interface ApplierHost {
  readonly platform: Platform;
  readonly machine: StateMachine;
  /** Whether nothing may be applied now: the observer has stopped, or a snapshot comes in. */
  readonly isHeld: boolean;
  /** The index that the first entry to come follows. */
  readonly comingIndex: LogIndex;
  /** An entry is applied; false when those behind it must not be. */
  entryApplied(entry: Entry): boolean;
  /** As much is applied as had its turn. */
  sliceEnded(): void;
  failed(error: Error): void;
}

/** See the file's comment. */
export class Applier {
  readonly #host: ApplierHost;
  #entries = new Fifo<Entry>();
  /** The newest that came since the feed was asked for, 0 for none. */
  #newest: LogIndex = 0;
  /** Being applied, in several turns or until a file of the engine is here. */
  #current: Entry | null = null;
  #scheduled = false;

  constructor(host: ApplierHost) {
    this.#host = host;
  }

  /** Whether nothing is being applied or waits for it. */
  get isIdle(): boolean {
    return this.#entries.length === 0 && this.#current === null;
  }

  /** Whether the state is between two entries. */
  get isWhole(): boolean {
    return this.#current === null;
  }

  /** Takes entries in. Throws when one is left out. */
  push(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const after = this.#newest || this.#host.comingIndex;
      if (entry.index !== after + 1) throw malformed(`entry ${entry.index} of a feed`);
      this.#entries.push(entry);
      this.#newest = entry.index;
    }
    this.goOn();
  }

  /** Forgets what has not begun: it is asked for again. */
  clear(): void {
    this.#entries = new Fifo();
    this.#newest = 0;
  }

  /** Another state took the place of the one that was applied to. */
  restart(): void {
    this.#current = null;
    this.goOn();
  }

  /** Applies what waits, in a later turn. */
  goOn(): void {
    if (this.#scheduled || !this.#mayApply) return;
    this.#scheduled = true;
    this.#host.platform.timers.soon(() => {
      this.#scheduled = false;
      this.#slice();
    });
  }

  get #mayApply(): boolean {
    return this.#entries.length > 0 && this.#current === null && !this.#host.isHeld;
  }

  #slice(): void {
    if (!this.#mayApply) return;
    const { clock } = this.#host.platform;
    const until = clock.monotonicMs() + APPLY_SLICE_MS;
    do if (!this.#next()) return;
    while (this.#mayApply && clock.monotonicMs() < until);
    this.#endSlice();
  }

  #endSlice(): void {
    this.#host.sliceEnded();
    this.goOn();
  }

  /** Applies one entry; false when it goes on in later turns, or is the last one for now. */
  #next(): boolean {
    const { machine } = this.#host;
    const entry = this.#entries.shift()!;
    // Another feeder may have sent once more what was being applied.
    if (entry.index <= machine.applied.index) return true;
    this.#current = entry;
    let isFirstTurn = true;
    let mayGoOn = false;
    machine.apply(entry, null, (error) => {
      this.#current = null;
      mayGoOn = this.#ended(entry, error);
      if (!isFirstTurn && mayGoOn) this.#endSlice();
    });
    isFirstTurn = false;
    return mayGoOn;
  }

  #ended(entry: Entry, error: Error | null): boolean {
    if (error === null) return this.#host.entryApplied(entry);
    this.#host.failed(error);
    return false;
  }
}
