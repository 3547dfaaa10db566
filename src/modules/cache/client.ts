/** `db.cache(…)`: what applications call. */
import { latePart } from '../../client/at-hand.ts';
import { checkOptions } from '../../client/call-options.ts';
import type { CallOptions, ReadOptions } from '../../client/contract.ts';
import type { Driver } from '../../client/driver.ts';
import type { ModuleCalls } from '../../client/module-calls.ts';
import type { ListOptions, ModuleOperation } from '../../wire/module-operation.ts';
import type { StatementResult } from '../../wire/result.ts';
import type { SqlInput, SqlValue } from '../../wire/value.ts';
import { readContent, writeContent } from '../content.ts';
import type { Locks } from '../locks/client.ts';
import type { GetOrSetOptions } from './get-or-set.ts';
import {
  type CacheChange,
  CLEAR,
  conditionOf,
  DELETE,
  GET,
  KEYS,
  ofKind,
  SET,
} from './operations.ts';

/** What a cache holds below a key. */
export interface CacheEntry<T = unknown> {
  readonly value: T;
  /** Grows with every write; no two writes to caches of one kind have the same one. */
  readonly version: number;
}

/** What became of an entry. */
export interface CacheResult {
  /** The one that is there now; 0 when there is none. */
  readonly version: number;
  /** False when nothing was done: `onlyIf` did not let it, or there was nothing to delete. */
  readonly changed: boolean;
  /** Index of the log entry; 0 in a volatile cache. */
  readonly index: number;
}

/** Options of `delete`. */
export interface CacheDeleteOptions extends CallOptions, Pick<CacheChange, 'onlyIf'> {}

/** Options of `set` and `swap`. */
export interface CacheSetOptions
  extends CallOptions,
    Pick<CacheChange, 'ttlMs' | 'keepTtl' | 'onlyIf'> {}

/** A cache. Values come back as they were given: a `Uint8Array` as one, all else as JSON brings it. */
export interface Cache<T = unknown> {
  get(key: string, options?: ReadOptions): Promise<T | undefined>;
  /** The value with its version. */
  getEntry(key: string, options?: ReadOptions): Promise<CacheEntry<T> | undefined>;
  /** The values below up to 1,000 keys, as of one moment and in their order; `undefined` where there is none. */
  getMany(keys: readonly string[], options?: ReadOptions): Promise<(T | undefined)[]>;
  /** The keys in their order, up to 100 unless `limit` says otherwise; `after` the last one come the next. */
  keys(options?: ListOptions & ReadOptions): Promise<string[]>;
  /**
   * The value below a key; where there is none, what `make` gives, which then is. However many ask in the whole cluster, one of them
   * makes it, and the others wait. What `make` throws its caller hears, and the next one makes it.
   *
   * @example
   * const rates = await cache.getOrSet('rates', () => fetchRates(), { ttlMs: 60_000 });
   */
  getOrSet(key: string, make: () => T | Promise<T>, options?: GetOrSetOptions): Promise<T>;
  /**
   * Writes an entry. It lives for `ttlMs`, else until it is deleted or evicted; with `keepTtl` as long as it did before.
   *
   * @example
   * const { version } = await cache.set('ada', session);
   * const { changed } = await cache.set('ada', next, { onlyIf: { version } });
   */
  set(key: string, value: T, options?: CacheSetOptions): Promise<CacheResult>;
  /** `set` that also tells what was there before. */
  swap(key: string, value: T, options?: CacheSetOptions): Promise<CacheResult & { previous?: T }>;
  /** Removes an entry and gives its value: to one caller only, however many ask. */
  take(key: string, options?: CallOptions): Promise<T | undefined>;
  delete(key: string, options?: CacheDeleteOptions): Promise<CacheResult>;
  /** Removes all entries, however many, in one step. */
  clear(options?: CallOptions): Promise<CacheResult>;
}

/** Which kind of cache is meant. */
export interface CacheOptions {
  /**
   * It is replicated in memory alone: faster, no part of transactions, and empty after a majority of the nodes stopped at once. Volatile
   * caches have names of their own.
   */
  readonly volatile?: boolean | undefined;
}

/** Caches by their names. */
export function createCaches(
  { change: write, read, list }: ModuleCalls,
  lock: Locks['lock'],
  { peek }: Pick<Driver, 'peek'>,
): <T>(name: string, options?: CacheOptions) => Cache<T> {
  return function open<T>(cache: string, kind: CacheOptions = {}): Cache<T> {
    checkOptions('cache', kind, ['volatile']);
    const { volatile } = kind;
    const get = ofKind(GET, volatile);

    /** `params` may throw. */
    function change(
      what: ModuleOperation,
      options: CallOptions | undefined,
      params: () => SqlInput[],
    ): ReturnType<Cache<T>['swap']> {
      return write(ofKind(what, volatile), params, options, resultIn<T>);
    }

    async function entries(
      keys: readonly string[],
      options: ReadOptions | undefined,
    ): Promise<(CacheEntry<T> | undefined)[]> {
      return (await read({ operation: get, params: [cache, ...keys] }, options)).map(entryIn<T>);
    }

    function setter(previous: boolean): Cache<T>['swap'] {
      return (key, value, options) =>
        change(SET, options, () => {
          const params: SqlInput[] = [
            cache,
            key,
            writeContent(value, 'a cache holds bytes and JSON'),
          ];
          if (options || previous) {
            checkOptions('set', options, ['ttlMs', 'keepTtl', 'onlyIf', 'timeoutMs', 'signal']);
            const { ttlMs = null, onlyIf, keepTtl = false } = options ?? {};
            params.push(ttlMs, conditionOf(onlyIf), keepTtl, previous);
          }
          return params;
        });
    }

    const own: Cache<T> = {
      async get(key, options) {
        const mayPeek = options?.consistency === 'stale' && !options.signal;
        const value = mayPeek ? peek?.(cache, key, get !== GET) : undefined;
        if (value === undefined) return (await own.getEntry(key, options))?.value;
        return value === null ? undefined : readContent<T>(value);
      },
      getEntry: async (key, options) => (await entries([key], options))[0],
      getMany: async (keys, options) => {
        return (await entries(keys, options)).map((entry) => entry?.value);
      },
      keys: async (options) => {
        return (await list(ofKind(KEYS, volatile), [cache], options)).map(([key]) => key as string);
      },
      set: setter(false),
      swap: setter(true),
      take: async (key, options) => {
        return (await change(DELETE, options, () => [cache, key, null, true])).previous;
      },
      delete: (key, options) =>
        change(DELETE, options, () => [cache, key, conditionOf(options?.onlyIf)]),
      clear: (options) => change(CLEAR, options, () => [cache]),
      async getOrSet(key, make, options) {
        const { getOrSet } = await latePart('getOrSet', () => import('./get-or-set.ts'));
        return getOrSet(own, { name: cache, volatile, open, lock }, key, make, options);
      },
    };
    return own;
  };
}

function entryIn<T>(row: readonly SqlValue[]): CacheEntry<T> | undefined {
  return row[0] === null ? undefined : { value: readContent<T>(row[0]!), version: Number(row[1]) };
}

function resultIn<T>(
  { rows, rowsAffected }: StatementResult,
  index: number,
): CacheResult & { previous?: T } {
  const row = rows![0]!;
  const result = { version: Number(row[1]), changed: rowsAffected > 0, index };
  return row[0] === null ? result : { ...result, previous: readContent<T>(row[0]!) };
}
