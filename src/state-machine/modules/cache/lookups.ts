/** Cache lookups on this node, with hit and miss counts. */
import type { StatementResult } from '../../../wire/result.ts';
import type { BoundValue } from '../../../wire/value.ts';
import { type CacheContext, type CacheStore, get, keyIn, nameIn, type Stored } from './rules.ts';

export class Lookups {
  hits = 0;
  misses = 0;

  get(store: CacheStore, args: readonly BoundValue[], at: CacheContext): StatementResult {
    const result = get(args)(store, at);
    for (const row of result.rows!) this.#count(row[0]);
    return result;
  }

  /** Returns null for a missing key. Throws `BAD_REQUEST`. */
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
