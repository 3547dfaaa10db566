/** `db.live()`: validates the call, and ties each live query to the lifetime of its client. */

import type { Params, SqlValue } from '../../wire/value.ts';
import { clientClosed } from '../abort.ts';
import { CALL_OPTIONS, checkOptions, driverQuery, type FillLimits } from '../call-options.ts';
import type { Client, IntegerMode, LiveOptions, OrmLiveOptions, Sql } from '../contract.ts';
import { pinnedDriver } from '../database-driver.ts';
import type { Dates } from '../dates.ts';
import type { Driver } from '../driver.ts';
import type { NestedSet } from '../nested-set.ts';
import type { LiveQuery, LiveRows } from './contract.ts';
import { follow } from './follow.ts';
import { compileOrmQuery, isOrmQuery, mapResults } from './orm-query.ts';
import { encodeParams } from './query-cache.ts';

/** The options of every live query. */
const OPTIONS = ['key', 'onStale', 'consistency', 'minIndex', 'integers', ...CALL_OPTIONS];

type Results<T> = AsyncGenerator<LiveRows<T>, undefined>;

export function createLiveQueries(
  driver: Driver,
  dates: Dates,
  integers: IntegerMode,
  callLimits: FillLimits,
  all: NestedSet<AbortController>,
): Pick<Client, 'live'> & { stopAll(): void } {
  async function followSql<T>(
    stop: AbortController,
    text: string | Sql,
    given: Params | undefined,
    options: LiveOptions | undefined,
  ): Promise<Results<T>> {
    checkOptions('live', options, [...OPTIONS, 'format', 'decode']);
    const query = driverQuery(text, given, options);
    const limits = callLimits(options);
    const params = dates.params(query.params, limits);
    const encoded = encodeParams(params instanceof Promise ? await params : params);
    const asked = {
      ...options,
      query,
      encoded,
      limits,
      stop,
      all,
      integers: options?.integers ?? integers,
    };
    return follow<T>(pinnedDriver(driver), asked);
  }

  /** `defaults` come from wrappers such as `withDecoding`, which know only the position of the options of SQL. */
  async function followOrm<T>(
    stop: AbortController,
    builder: object,
    options: OrmLiveOptions | undefined,
    defaults: LiveOptions | undefined,
  ): Promise<Results<T>> {
    checkOptions('live with a query of an ORM', options, OPTIONS);
    const { key = [], ...rest } = { ...defaults, ...options };
    const query = compileOrmQuery(builder);
    const asArrays = { ...rest, format: 'arrays' } as const;
    const results = await followSql<SqlValue[]>(stop, query.sql, query.params, asArrays);
    return mapResults<T>(results, query, [key].flat());
  }

  function live<T>(query: unknown, second?: unknown, options?: LiveOptions): LiveQuery<T> {
    const stop = new AbortController();
    const results = isOrmQuery(query)
      ? followOrm<T>(stop, query, second as OrmLiveOptions, options)
      : followSql<T>(stop, query as Sql, second as Params, options);
    const ended = results.catch(() => {});
    return {
      next: async () => (await results).next(),
      async return() {
        stop.abort();
        await (await ended)?.return(undefined);
        return { done: true, value: undefined };
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  function stopAll(): void {
    for (const stop of all) stop.abort(clientClosed('not-applied'));
  }

  return { live, stopAll };
}
