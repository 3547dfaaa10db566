/**
 * Which entries are evicted first when caches are full: those of caches that were cleared, then the least recently
 * written. Each cache has a list of its entries as they were written, and a heap knows whose first one goes next.
 */
import { DueHeap, type Place } from '../../state-machine/due-heap.ts';
import type { RecordOrder } from '../../state-machine/module-records.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import { must } from '../../wire/assert.ts';
import type { StatementResult } from '../../wire/result.ts';

/** An entry. Its content is never changed in place; its neighbours belong to the list that it stands in. */
export class CacheEntry {
  readonly value: string | Uint8Array;
  readonly version: number;
  /** Replicated milliseconds; `Infinity` for never. */
  readonly endsAt: number;
  older: CacheEntry | null = null;
  newer: CacheEntry | null = null;
  /** Of its record. */
  key = '';

  constructor(value: string | Uint8Array, version: number, endsAt: number) {
    this.value = value;
    this.version = version;
    this.endsAt = endsAt;
  }
}

/**
 * What is held of caches: entries below `entryKey`, below `nameKey` the number of the life that a cache has, below '' the version
 * that was given last. A cache that is cleared begins another life with its next entry, so that clearing takes one step.
 */
export type CacheRecord = CacheEntry | number;

/** The cache that was named last, and its key: a text that is made anew is hashed anew. */
let named = '';
let namedKey = 'c';

/** Key of the record of a cache. */
export function nameKey(cache: string): string {
  if (cache !== named) {
    named = cache;
    namedKey = `c${cache}`;
  }
  return namedKey;
}

/** Key of the record of an entry. */
export function entryKey(life: number, key: string): string {
  return `${life}:${key}`;
}

/** Entries of one life of a cache. */
interface Life {
  readonly id: number;
  /** Key of the cache's record; null when it has none any more. */
  name: string | null;
  oldest: CacheEntry | null;
  newest: CacheEntry | null;
  place: Place<number>;
}

/** Above all versions: lives that have to go stand before the others, in the order of their numbers. */
const GONE = 2 ** 52;

/** See the file's comment. */
export class CacheOrder implements RecordOrder<CacheRecord> {
  readonly #lives = new Map<number, Life>();
  readonly #next = new DueHeap<number>();
  #entries = 0;
  #bytes = 0;
  #evictions = 0;
  #hits = 0;
  #misses = 0;

  added(key: string, record: CacheRecord, bytes: number): void {
    if (key === '') return;
    if (typeof record === 'number') {
      const life = this.#lifeOf(record);
      life.name = key;
      this.#arrange(life);
      return;
    }
    this.#entries++;
    this.#bytes += bytes;
    const life = this.#lifeOf(lifeIn(key));
    record.key = key;
    record.older = life.newest;
    if (life.newest === null) life.oldest = record;
    else life.newest.newer = record;
    life.newest = record;
    if (life.oldest === record) this.#arrange(life);
  }

  removed(key: string, record: CacheRecord, bytes: number): void {
    if (key === '') return;
    if (typeof record === 'number') {
      const life = this.#lifeOf(record);
      life.name = null;
      this.#arrange(life);
      return;
    }
    this.#entries--;
    this.#bytes -= bytes;
    const life = this.#lifeOf(lifeIn(key));
    const { older, newer } = record;
    if (older === null) life.oldest = newer;
    else older.newer = newer;
    if (newer === null) life.newest = older;
    else newer.older = older;
    record.older = null;
    record.newer = null;
    if (older === null) this.#arrange(life);
  }

  #lifeOf(id: number): Life {
    const known = this.#lives.get(id);
    if (known !== undefined) return known;
    const place = this.#next.add(id, id - GONE);
    const life: Life = { id, name: null, oldest: null, newest: null, place };
    this.#lives.set(id, life);
    return life;
  }

  /** Another entry is its oldest one now, or its cache has let it go. */
  #arrange(life: Life): void {
    const { id, name, oldest } = life;
    this.#next.remove(life.place);
    if (name === null && oldest === null) this.#lives.delete(id);
    else {
      const isGone = name === null || oldest === null;
      life.place = this.#next.add(id, isGone ? id - GONE : oldest.version);
    }
  }

  rank(record: CacheRecord): number {
    return typeof record === 'number' ? record : record.version;
  }

  surplus({ cacheEntries, cacheBytes }: ClusterSettings): string | undefined {
    const first = this.#next.first;
    if (first === undefined) return undefined;
    const isFull = this.#entries > cacheEntries || this.#bytes > cacheBytes;
    if (first.at >= 0 && !isFull) return undefined;
    const { oldest, name } = must(this.#lives.get(first.key));
    return oldest?.key ?? must(name);
  }

  evicted(): undefined {
    if (must(this.#next.first).at >= 0) this.#evictions++;
  }

  answered({ columns, rows = [] }: StatementResult): void {
    // A list of keys finds nothing and misses nothing.
    if (columns?.[0]?.name !== 'value') return;
    for (const row of rows) {
      if (row[0] === null) this.#misses++;
      else this.#hits++;
    }
  }

  stats(): { readonly [name: string]: number } {
    return {
      cache_entries: this.#entries,
      cache_bytes: this.#bytes,
      cache_evictions_total: this.#evictions,
      cache_hits_total: this.#hits,
      cache_misses_total: this.#misses,
    };
  }
}

function lifeIn(key: string): number {
  return Number.parseInt(key, 10);
}
