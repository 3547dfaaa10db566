/**
 * A map of many maps, so that no single `set` is slow when there are a million keys. One of a million keys takes a
 * hundred milliseconds for a single `set` whenever its table is full and made anew; here that is a small part of it.
 */

const PARTS = 256;
/** Units at the end of a text that decide on its part: many keys end alike, as `user:7:preferences` does. */
const TAIL = 64;

/** What a map does that its owner needs. Iterated like one: while it changes, in no promised order. */
export class PartedMap<K extends string | number, V> {
  readonly #parts: (Map<K, V> | undefined)[] = Array(PARTS);

  get(key: K): V | undefined {
    return this.#parts[partOf(key)]?.get(key);
  }

  set(key: K, value: V): void {
    const part = partOf(key);
    (this.#parts[part] ??= new Map()).set(key, value);
  }

  delete(key: K): void {
    this.#parts[partOf(key)]?.delete(key);
  }

  *entries(): IterableIterator<[K, V]> {
    for (const part of this.#parts) if (part !== undefined) yield* part;
  }

  *keys(): IterableIterator<K> {
    for (const part of this.#parts) if (part !== undefined) yield* part.keys();
  }

  *values(): IterableIterator<V> {
    for (const part of this.#parts) if (part !== undefined) yield* part.values();
  }
}

function partOf(key: string | number): number {
  if (typeof key === 'number') return key & (PARTS - 1);
  let hash = key.length;
  for (let i = Math.max(0, key.length - TAIL); i < key.length; i++) {
    hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0;
  }
  return (hash ^ (hash >>> 15)) & (PARTS - 1);
}
