/** Counts the keys that readers of this node find in caches of one kind, and those that they miss. */
import type { StatementResult } from '../../wire/result.ts';
import type { BoundValue } from '../../wire/value.ts';
import { type CacheMoment, type CacheStore, get, keyIn, nameIn, type Stored } from './rules.ts';

/** See the file's comment. */
export class Lookups {
  hits = 0;
  misses = 0;

  /** Answers `GET`. */
  get(store: CacheStore, args: readonly BoundValue[], at: CacheMoment): StatementResult {
    const result = get(args)(store, at);
    for (const row of result.rows!) this.#count(row[0]);
    return result;
  }

  /** The value below one key; null when there is none. Throws `BAD_REQUEST`. */
  peek(store: CacheStore, cache: string, key: string): Stored['value'] | null {
    const value = store.get(nameIn(cache), keyIn(key))?.value ?? null;
    this.#count(value);
    return value;
  }

  #count(value: unknown): void {
    if (value === null) this.misses++;
    else this.hits++;
  }
}
