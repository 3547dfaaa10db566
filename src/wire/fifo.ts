/** A queue that is as fast when it is long: `shift()` moves all that stays of a long array. */

/** First in, first out. */
export class Fifo<T> {
  length = 0;
  #items: T[] = [];
  /** Where the first one is; those before it were taken. */
  #head = 0;

  push(item: T): void {
    this.#items.push(item);
    this.length++;
  }

  /** Takes the first one, undefined when there is none. */
  shift(): T | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#head++;
    this.length--;
    // What was taken goes when it is half of all: each one is moved once at most, on average.
    if (this.#head * 2 >= this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** Takes out those that `which` says, all of them without it. */
  takeAll(which: (item: T) => boolean = () => true): T[] {
    const taken: T[] = [];
    this.filter((item) => {
      if (!which(item)) return true;
      taken.push(item);
      return false;
    });
    return taken;
  }

  /** Keeps those that `keep` says. */
  filter(keep: (item: T) => boolean): void {
    this.#items = this.#items.slice(this.#head).filter(keep);
    this.#head = 0;
    this.length = this.#items.length;
  }
}
