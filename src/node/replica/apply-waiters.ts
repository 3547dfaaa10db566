/**
 * Callbacks that wait for a log index to be applied locally: reads, and the outcomes of forwarded
 * writes.
 */
import type { LogIndex } from '../../wire/entry.ts';

interface Waiter {
  readonly index: LogIndex;
  readonly run: () => void;
}

/** Callbacks run in index order, and in arrival order for the same index. */
export class ApplyWaiters {
  /** Changed only by `advance`. */
  applied: LogIndex;
  /** Ascending by index. Most waiters arrive in order, so insertion is usually a push. */
  #waiters: Waiter[] = [];
  readonly #awaited: () => void;

  /** `awaited` is called whenever a waiter is added. */
  constructor(applied: LogIndex, awaited: () => void = () => {}) {
    this.applied = applied;
    this.#awaited = awaited;
  }

  get length(): number {
    return this.#waiters.length;
  }

  /**
   * Calls `run` when `index` is applied, synchronously if it already is. Returns a cancel function.
   */
  wait(index: LogIndex, run: () => void): () => void {
    if (index <= this.applied) {
      run();
      return () => {};
    }
    const waiter: Waiter = { index, run };
    let at = this.#waiters.length;
    while (at > 0 && this.#waiters[at - 1]!.index > index) at--;
    this.#waiters.splice(at, 0, waiter);
    this.#awaited();
    return () => {
      const found = this.#waiters.indexOf(waiter);
      if (found >= 0) this.#waiters.splice(found, 1);
    };
  }

  advance(index: LogIndex): void {
    this.applied = index;
    let due = 0;
    while (due < this.#waiters.length && this.#waiters[due]!.index <= index) due++;
    if (due === 0) return;
    for (const waiter of this.#waiters.splice(0, due)) waiter.run();
  }
}
