/** A queue with amortised O(1) `shift`. `Array.shift` is O(n) on long arrays. */

export class Fifo<T> {
  length = 0;
  #items: T[] = [];
  /** Index of the first item that has not been removed. */
  #head = 0;

  push(item: T): void {
    this.#items.push(item);
    this.length++;
  }

  peek(): T | undefined {
    return this.#items[this.#head];
  }

  shift(): T | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#head++;
    this.length--;
    // Compacting when half of the array is unused moves each item at most once on average.
    if (this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** Removes and returns the items that match; by default, all. */
  takeAll(matches: (item: T) => boolean = () => true): T[] {
    const taken: T[] = [];
    this.filter((item) => {
      if (!matches(item)) return true;
      taken.push(item);
      return false;
    });
    return taken;
  }

  /** Filters in place. */
  filter(keep: (item: T) => boolean): void {
    this.#items = this.#items.slice(this.#head).filter(keep);
    this.#head = 0;
    this.length = this.#items.length;
  }
}
