/** An index of keys, for records that are listed more often than they are added or removed. */
export class SortedKeys {
  readonly #keys: string[];

  constructor(keys: Iterable<string>) {
    this.#keys = [...keys].sort();
  }

  add(key: string): void {
    const at = this.#countBefore(key);
    if (this.#keys[at] !== key) this.#keys.splice(at, 0, key);
  }

  delete(key: string): void {
    const at = this.#countBefore(key);
    if (this.#keys[at] === key) this.#keys.splice(at, 1);
  }

  /** The keys that begin with `prefix` and sort after `after`. */
  *range(prefix: string, after: string): Iterable<string> {
    const keys = this.#keys;
    const start = this.#countBefore(prefix > after ? prefix : after);
    for (let at = start; keys[at]?.startsWith(prefix); at++)
      if (keys[at] !== after) yield keys[at]!;
  }

  #countBefore(key: string): number {
    let low = 0;
    let high = this.#keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#keys[middle]! < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}
