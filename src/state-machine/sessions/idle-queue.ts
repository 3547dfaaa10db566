/**
 * Orders sessions by their last use, in replicated milliseconds. It is a binary heap whose recorded
 * times may be too early. Using a key costs nothing, because the heap fetches the true time only
 * when the key reaches the top.
 *
 * A true time is never before the recorded one, so the corrected top is the true minimum. Expiry
 * therefore does not depend on the heap's history, and a replica restored from a checkpoint expires
 * the same keys.
 */

interface Entry {
  readonly key: number;
  at: number;
}

/** Entries of removed keys are swept when they reach this number and half of the heap. */
const SWEEP_AT = 1024;

export class IdleQueue {
  #heap: Entry[] = [];
  #gone = 0;
  readonly #lastUsed: (key: number) => number;

  /** `lastUsed` returns the true time of a key, or `-Infinity` if it was removed. */
  constructor(lastUsed: (key: number) => number) {
    this.#lastUsed = lastUsed;
  }

  /** Includes the entries of removed keys. */
  get size(): number {
    return this.#heap.length;
  }

  add(key: number, at: number): void {
    this.#heap.push({ key, at });
    this.#up(this.#heap.length - 1);
  }

  /** Counts the removal of a key. */
  removed(): void {
    this.#gone++;
    if (this.#gone < SWEEP_AT || this.#gone * 2 < this.#heap.length) return;
    this.#gone = 0;
    const kept = new Map<number, number>();
    for (const { key } of this.#heap) kept.set(key, this.#lastUsed(key));
    this.#heap = Array.from(kept, ([key, at]) => ({ key, at }))
      .filter(({ at }) => Number.isFinite(at))
      .sort((a, b) => (before(a, b) ? -1 : 1));
  }

  /** The earliest time of last use, or Infinity if the queue is empty. */
  oldest(): number {
    return this.#settle()?.at ?? Infinity;
  }

  /** Removes and returns the longest idle key, if it was last used at or before `limit`. */
  takeIdle(limit: number): number | undefined {
    const top = this.#settle();
    if (top === undefined || top.at > limit) return undefined;
    this.#pop();
    return top.key;
  }

  /** Corrects the top until its recorded time is its true one. */
  #settle(): Entry | undefined {
    for (;;) {
      const top = this.#heap[0];
      if (top === undefined) return undefined;
      const at = this.#lastUsed(top.key);
      if (at === top.at) return top;
      if (at === -Infinity) {
        this.#pop();
        this.#gone = Math.max(0, this.#gone - 1);
      } else {
        top.at = at;
        this.#down(0);
      }
    }
  }

  #pop(): void {
    const last = this.#heap.pop();
    if (last === undefined || this.#heap.length === 0) return;
    this.#heap[0] = last;
    this.#down(0);
  }

  #up(at: number): void {
    const heap = this.#heap;
    while (at > 0) {
      const parent = (at - 1) >> 1;
      if (!before(heap[at]!, heap[parent]!)) return;
      this.#swap(at, parent);
      at = parent;
    }
  }

  #down(at: number): void {
    const heap = this.#heap;
    for (;;) {
      let least = at;
      for (const child of [2 * at + 1, 2 * at + 2]) {
        if (child < heap.length && before(heap[child]!, heap[least]!)) least = child;
      }
      if (least === at) return;
      this.#swap(at, least);
      at = least;
    }
  }

  #swap(a: number, b: number): void {
    const heap = this.#heap;
    const entry = heap[a]!;
    heap[a] = heap[b]!;
    heap[b] = entry;
  }
}

function before(a: Entry, b: Entry): boolean {
  return a.at < b.at || (a.at === b.at && a.key < b.key);
}
