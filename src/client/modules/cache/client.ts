/** The client of `db.cache()`. */

import { badRequest } from '../../../util/error.ts';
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
import { CALL_OPTIONS, checkOptions, FENCED_OPTIONS, READ_OPTIONS } from '../../call-options.ts';
import type { Driver } from '../../driver.ts';
import { type ModuleCalls, refuseConditionWithLock } from '../../module-calls.ts';
import type { ReadOptions } from '../../statements.ts';
import type { Locks } from '../locks/client.ts';
import type { Cache, CacheEntry, CacheOptions, CacheResult, CacheSetOptions } from './contract.ts';
import { type Filling, getOrSet } from './get-or-set.ts';

export type * from './contract.ts';

const DELETE_OPTIONS: readonly string[] = ['onlyIf', ...FENCED_OPTIONS];
const SET_OPTIONS: readonly string[] = ['ttlMs', 'keepTtl', ...DELETE_OPTIONS];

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
      options: CacheSetOptions | undefined,
      names: readonly string[],
      params: () => SqlInput[],
    ): ReturnType<Cache<T>['swap']> {
      function checkedParams(): SqlInput[] {
        checkOptions('this write to a cache', options, names);
        refuseConditionWithLock(options, options?.onlyIf);
        if (volatile && options?.lock !== undefined)
          throw badRequest(
            'a write to a volatile cache cannot check a lock',
            'nothing was applied; use a durable cache, or onlyIf with a version',
          );
        return params();
      }
      return write(ofKind(what, volatile), options ? checkedParams : params, options, resultIn);
    }

    async function entries(
      keys: readonly string[],
      options: ReadOptions | undefined,
    ): Promise<(CacheEntry<T> | undefined)[]> {
      checkOptions('a read of a cache', options, READ_OPTIONS);
      return (await read({ operation: get, params: [cache, ...keys] }, options)).map(entryIn);
    }

    function setter(previous: boolean): Cache<T>['swap'] {
      return (key, value, options) =>
        change(SET, options, SET_OPTIONS, () => {
          const params: SqlInput[] = [cache, key, encode(value)];
          if (options || previous) {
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
        checkOptions('a read of a cache', options, READ_OPTIONS);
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
        return (await change(DELETE, options, FENCED_OPTIONS, () => [cache, key, null, true]))
          .previous;
      },
      delete: (key, options) =>
        change(DELETE, options, DELETE_OPTIONS, () => [cache, key, conditionOf(options?.onlyIf)]),
      clear: (options) => change(CLEAR, options, FENCED_OPTIONS, () => [cache]),
      async getOrSet(key, make, options) {
        checkOptions('getOrSet', options, ['ttlMs', ...CALL_OPTIONS]);
        const filling: Filling<T> = {
          reserve: (call) => change(RESERVE_KEY, call, CALL_OPTIONS, () => [cache, key]),
          async store(value, version) {
            const content = encode(value);
            const params = [cache, key, content, options?.ttlMs ?? null, version, false, true];
            const result = await change(SET, options, SET_OPTIONS, () => params);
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
