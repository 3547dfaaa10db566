/** The client of `db.cache()`. */

import type { ModuleOperation } from '../../../wire/module-operation.ts';
import {
  CLEAR,
  conditionOf,
  DELETE,
  GET,
  KEYS,
  ofKind,
  RESERVE_KEY,
  SET,
} from '../../../wire/modules/cache.ts';
import { checkEncoding, readContent, writeContent } from '../../../wire/modules/content.ts';
import type { StatementResult } from '../../../wire/result.ts';
import type { SqlInput, SqlValue } from '../../../wire/value.ts';
import { CALL_OPTIONS, checkOptions } from '../../call-options.ts';
import type { Driver } from '../../driver.ts';
import type { ModuleCalls } from '../../module-calls.ts';
import type { CallOptions, ReadOptions } from '../../statements.ts';
import type { Locks } from '../locks/client.ts';
import type { Cache, CacheEntry, CacheOptions, CacheResult } from './contract.ts';
import { type Filling, getOrSet } from './get-or-set.ts';

export type * from './contract.ts';

export function createCaches(
  { change: write, read, list }: ModuleCalls,
  lock: Locks['lock'],
  { peek, pause }: Pick<Driver, 'peek' | 'pause'>,
): <T>(name: string, options?: CacheOptions) => Cache<T> {
  return function open<T>(cache: string, kind: CacheOptions = {}): Cache<T> {
    checkOptions('cache', kind, ['volatile', 'encoding']);
    const { volatile, encoding } = kind;
    checkEncoding(encoding);
    const get = ofKind(GET, volatile);
    const encode = (value: T): string | Uint8Array =>
      writeContent(value, 'a cache value', encoding);
    const decode = (content: SqlValue): T => readContent<T>(content, encoding);

    function entryIn(row: readonly SqlValue[]): CacheEntry<T> | undefined {
      return row[0] === null ? undefined : { value: decode(row[0]!), version: Number(row[1]) };
    }

    function resultIn(
      { rows, rowsAffected }: StatementResult,
      index: number,
    ): CacheResult & { previous?: T } {
      const row = rows![0]!;
      const result = { version: Number(row[1]), changed: rowsAffected > 0, index };
      return row[0] === null ? result : { ...result, previous: decode(row[0]!) };
    }

    /** `params` may throw. */
    function change(
      what: ModuleOperation,
      options: CallOptions | undefined,
      params: () => SqlInput[],
    ): ReturnType<Cache<T>['swap']> {
      return write(ofKind(what, volatile), params, options, resultIn);
    }

    async function entries(
      keys: readonly string[],
      options: ReadOptions | undefined,
    ): Promise<(CacheEntry<T> | undefined)[]> {
      return (await read({ operation: get, params: [cache, ...keys] }, options)).map(entryIn);
    }

    function setter(previous: boolean): Cache<T>['swap'] {
      return (key, value, options) =>
        change(SET, options, () => {
          const params: SqlInput[] = [cache, key, encode(value)];
          if (options || previous) {
            checkOptions('set', options, ['ttlMs', 'keepTtl', 'onlyIf', ...CALL_OPTIONS]);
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
        return value === null ? undefined : decode(value);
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
        checkOptions('getOrSet', options, ['ttlMs', ...CALL_OPTIONS]);
        const filling: Filling<T> = {
          reserve: (call) => change(RESERVE_KEY, call, () => [cache, key]),
          async store(value, version) {
            const content = encode(value);
            const params = [cache, key, content, options?.ttlMs ?? null, version, false, true];
            const result = await change(SET, options, () => params);
            if ('previous' in result) return result.previous as T;
            return decode(typeof content === 'string' ? content : new Uint8Array(content));
          },
        };
        const claiming = { name: cache, volatile, open, lock, pause };
        return getOrSet(own, claiming, filling, key, make, options);
      },
    };
    return own;
  };
}
