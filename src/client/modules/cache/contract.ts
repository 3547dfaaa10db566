/** Public types of `db.cache()`. */

import type { ListOptions } from '../../../wire/module-operation.ts';
import type { CacheChange } from '../../../wire/modules/cache.ts';
import type { EncodingOptions } from '../../../wire/modules/content.ts';
import type { FencingOptions, ReadOptions } from '../../statements.ts';

/** A cached value with its version. */
export interface CacheEntry<T = unknown> {
  /** The stored value. */
  readonly value: T;
  /** Increases with every write. Unique among all durable caches, or among all volatile caches. */
  readonly version: number;
}

/** The result of a cache write. */
export interface CacheResult {
  /** The entry's current version, or 0 if the entry does not exist. */
  readonly version: number;
  /** False if `onlyIf` was not met or there was nothing to delete. */
  readonly changed: boolean;
  /** The log index of the write. Always 0 for a volatile cache. */
  readonly index: number;
}

/** Options for `Cache.delete`. */
export interface CacheDeleteOptions extends FencingOptions, Pick<CacheChange, 'onlyIf'> {}

/** Options for `Cache.set` and `Cache.swap`. */
export interface CacheSetOptions
  extends FencingOptions,
    Pick<CacheChange, 'ttlMs' | 'keepTtl' | 'onlyIf'> {}

/**
 * A replicated key-value cache, returned by `db.cache(name)`. A `Uint8Array` is stored as bytes. Any other value is
 * stored as JSON, in the `encoding` that was passed to `db.cache`.
 */
export interface Cache<T = unknown> {
  /**
   * Returns the value of a key, or `undefined` if the key does not exist or has expired.
   *
   * @example
   * const session = await db.cache<Session>('sessions').get(id, { consistency: 'stale' });
   */
  get(key: string, options?: ReadOptions): Promise<T | undefined>;
  /** Returns the value of a key with its version, or `undefined`. Pass the version to `onlyIf` for compare-and-set. */
  getEntry(key: string, options?: ReadOptions): Promise<CacheEntry<T> | undefined>;
  /**
   * Reads up to 1,000 keys atomically. Returns their values in the order of `keys`, with `undefined` for a missing key.
   */
  getMany(keys: readonly string[], options?: ReadOptions): Promise<(T | undefined)[]>;
  /** Lists keys in sorted order, 100 by default. To get the next result page, pass the last key as `after`. */
  keys(options?: ListOptions & ReadOptions): Promise<string[]>;
  /**
   * Returns the value of a key. On a miss, calls `make`, stores its result and returns it.
   *
   * Only one caller in the cluster runs `make` for a key, and the others wait for the value. If `make` throws, its
   * caller receives the error and a waiting caller runs its own `make`.
   *
   * If the key is written, deleted or cleared while `make` runs, the result is not stored. The caller then receives the
   * newer value if there is one, and otherwise the result. A miss returns the value in the same form as a hit: with the
   * default `encoding`, a `Date` is a string both times.
   *
   * @example
   * const rates = await cache.getOrSet('rates', () => fetchRates(), { ttlMs: 60_000 });
   */
  getOrSet(key: string, make: () => T | Promise<T>, options?: GetOrSetOptions): Promise<T>;
  /**
   * Writes an entry. With `ttlMs`, the entry expires after that time. With `keepTtl`, an existing entry keeps its
   * expiry time. Otherwise the entry remains until it is deleted or evicted.
   *
   * @example
   * const { version } = await cache.set('ada', session);
   * const { changed } = await cache.set('ada', next, { onlyIf: { version } });
   */
  set(key: string, value: T, options?: CacheSetOptions): Promise<CacheResult>;
  /** Like `set`, but also returns the previous value as `previous`. */
  swap(key: string, value: T, options?: CacheSetOptions): Promise<CacheResult & { previous?: T }>;
  /** Atomically deletes an entry and returns its value. Of several concurrent callers, only one receives the value. */
  take(key: string, options?: FencingOptions): Promise<T | undefined>;
  /** Deletes an entry. `changed` is false if the entry did not exist or `onlyIf` was not met. */
  delete(key: string, options?: CacheDeleteOptions): Promise<CacheResult>;
  /** Atomically deletes all entries of this cache. */
  clear(options?: FencingOptions): Promise<CacheResult>;
}

/** Options for `db.cache`. */
export interface CacheOptions extends EncodingOptions {
  /**
   * Selects a volatile cache, which is replicated in memory only. Its writes do not wait for a disk, it cannot be part
   * of a transaction, and it loses all entries if a majority of the voters stop at the same time. Volatile and durable
   * caches have separate namespaces. Default: false.
   */
  readonly volatile?: boolean | undefined;
}

/** Options for `Cache.getOrSet`. */
export type GetOrSetOptions = Omit<CacheSetOptions, 'onlyIf' | 'keepTtl' | 'lock'>;
