/**
 * Orders sessions by their last use, in replicated milliseconds. It is a binary heap whose recorded
 * times may be too early. Using a key costs nothing, because the heap fetches the true time only
 * when the key reaches the top.
 *
 * A true time is never before the recorded one, so the corrected top is the true minimum. Expiry
 * therefore does not depend on the heap's history, and a replica restored from a checkpoint expires
 * the same keys.
 */
import { DueHeap, type Place } from '../../util/due-heap.ts';

export class IdleQueue {
  readonly #heap = new DueHeap<number>();
  readonly #places = new Map<number, Place<number>>();
  readonly #lastUsed: (key: number) => number;

  /** `lastUsed` returns the true time of a key, or `-Infinity` if it was removed. */
  constructor(lastUsed: (key: number) => number) {
    this.#lastUsed = lastUsed;
  }

  get size(): number {
    return this.#places.size;
  }

  add(key: number, at: number): void {
    const old = this.#places.get(key);
    if (old !== undefined) this.#heap.remove(old);
    this.#places.set(key, this.#heap.add(key, at));
  }

  remove(key: number): void {
    const place = this.#places.get(key);
    if (place !== undefined) this.#heap.remove(place);
    this.#places.delete(key);
  }

  /** The earliest time of last use, or Infinity if the queue is empty. */
  oldest(): number {
    return this.#settle()?.at ?? Infinity;
  }

  /** Removes and returns the longest idle key, if it was last used at or before `limit`. */
  takeIdle(limit: number): number | undefined {
    const top = this.#settle();
    if (top === undefined || top.at > limit) return undefined;
    this.remove(top.key);
    return top.key;
  }

  /** The longest idle key that `accepts`, among those last used at or before `limit`. */
  find(limit: number, accepts: (key: number) => boolean): number | undefined {
    const skipped: Place<number>[] = [];
    let top = this.#settle();
    while (top !== undefined && top.at <= limit && !accepts(top.key)) {
      skipped.push(top);
      this.remove(top.key);
      top = this.#settle();
    }
    for (const { key, at } of skipped) this.add(key, at);
    return top !== undefined && top.at <= limit ? top.key : undefined;
  }

  /** Corrects the top until its recorded time is its true one. */
  #settle(): Place<number> | undefined {
    for (;;) {
      const top = this.#heap.first;
      if (top === undefined) return undefined;
      const at = this.#lastUsed(top.key);
      if (at === top.at) return top;
      if (at === -Infinity) this.remove(top.key);
      else this.add(top.key, at);
    }
  }
}
