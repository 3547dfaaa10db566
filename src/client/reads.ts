/** The read path of a client: `query` and its variants, and `stream`. */

import { asQuorliteError, type QuorliteError } from '../util/error.ts';
import { holdsDate, type Params, type SqlValue } from '../wire/value.ts';
import {
  checkOptions,
  driverQuery,
  type FillLimits,
  QUERY_OPTIONS,
  READ_OPTIONS,
} from './call-options.ts';
import type { Client, IntegerMode, QueryOptions, Row, Sql } from './contract.ts';
import type { Dates } from './dates.ts';
import { type Decode, decodeRows } from './decode.ts';
import type { Driver, DriverQuery, DriverResult, DriverStream } from './driver.ts';
import type { CachedReads } from './live/query-cache.ts';
import { atMostOne, exactlyOne } from './results.ts';
import { toArrays, toObjects } from './rows.ts';

type Reads = Pick<
  Client,
  'query' | 'queryOne' | 'queryOptional' | 'queryValue' | 'queryColumn' | 'queryRaw'
>;

/** Returns a `Driver.query` that converts Date parameters, and uses the query cache for reads that ask for it. */
export function routeQueries(transport: Driver, dates: Dates, cache: CachedReads): Driver['query'] {
  function isCached(query: DriverQuery): boolean {
    return Boolean(query.cache ?? cache.options.byDefault);
  }
  const send: Driver['query'] = (query, limits, done) => {
    if (isCached(query)) cache.query(transport, query, limits, done);
    else transport.query(query, limits, done);
  };
  return (query, limits, done) => {
    if (!holdsDate(query.params)) return send(query, limits, done);
    if (transport.convertsParams?.() && !isCached(query)) return send(query, limits, done);
    const params = dates.params(query.params, limits);
    if (!(params instanceof Promise)) return send({ ...query, params }, limits, done);
    params.then(
      (converted) => send({ ...query, params: converted }, limits, done),
      (error) => done(asQuorliteError(error), null),
    );
  };
}

/** `integers` is the default mode. */
export function createReads(
  driver: Pick<Driver, 'query'>,
  integers: IntegerMode,
  callLimits: FillLimits,
): Reads {
  const defaultLimits = callLimits(undefined);

  /** Submits a read. `map` runs inside the driver's callback, so that a read costs one promise. */
  function read<R>(
    text: string | Sql,
    params: Params | undefined,
    options: QueryOptions | undefined,
    map: (result: DriverResult, integers: IntegerMode, decode?: Decode) => R,
  ): Promise<R> {
    return new Promise<R>((resolve, reject) => {
      checkOptions('a query', options, QUERY_OPTIONS);
      const query = driverQuery(text, params, options);
      function done(error: QuorliteError | null, result: DriverResult | null): void {
        if (result === null) {
          reject(error);
          return;
        }
        try {
          resolve(map(result, options?.integers ?? integers, options?.decode));
        } catch (failure) {
          reject(failure);
        }
      }
      driver.query(query, options === undefined ? defaultLimits : callLimits(options), done);
    });
  }

  return {
    query: <T = Row>(text: string | Sql, params?: Params, options?: QueryOptions) =>
      read(text, params, options, objects<T>),
    queryOne: <T = Row>(text: string | Sql, params?: Params, options?: QueryOptions) =>
      read(text, params, options, (result, mode, decode) =>
        exactlyOne(objects<T>(result, mode, decode)),
      ),
    queryOptional: <T = Row>(text: string | Sql, params?: Params, options?: QueryOptions) =>
      read(text, params, options, (result, mode, decode) =>
        atMostOne(objects<T>(result, mode, decode)),
      ),
    queryValue: <T>(text: string | Sql, params?: Params, options?: QueryOptions) =>
      read(text, params, options, (result, mode, decode) =>
        exactlyOne(firstColumn<T>(result, mode, decode)),
      ),
    queryColumn: <T>(text: string | Sql, params?: Params, options?: QueryOptions) =>
      read(text, params, options, firstColumn<T>),
    queryRaw: (text, params, options) => read(text, params, options, raw),
  };
}

export function createStreams(
  driver: Pick<Driver, 'stream'>,
  integers: IntegerMode,
  callLimits: FillLimits,
): Client['stream'] {
  return <T = Row>(text: string | Sql, params?: Params, options?: QueryOptions) =>
    streamRows<T>(
      () => {
        checkOptions('stream', options, ['decode', ...READ_OPTIONS]);
        return driver.stream(driverQuery(text, params, options), callLimits(options));
      },
      options?.integers ?? integers,
      options?.decode,
    );
}

function objects<T>(result: DriverResult, integers: IntegerMode, decode?: Decode): T[] {
  return toObjects<T>(result.columns, result.rows, integers, decode);
}

function firstColumn<T>(
  { columns, rows }: DriverResult,
  integers: IntegerMode,
  decode?: Decode,
): T[] {
  return decodeRows(columns.slice(0, 1), toArrays(columns, rows, integers), decode).map(
    (row) => row[0] as T,
  );
}

function raw(
  { columns, rows, index, lagMs }: DriverResult,
  integers: IntegerMode,
): Awaited<ReturnType<Client['queryRaw']>> {
  const arrays: SqlValue[][] = toArrays(columns, rows, integers);
  return { columns, rows: arrays, index, lagMs };
}

/** The read starts with the first `next`, and is cancelled when the loop is left. */
async function* streamRows<T>(
  open: () => Promise<DriverStream>,
  integers: IntegerMode,
  decode: Decode | undefined,
): AsyncGenerator<T, void, undefined> {
  const stream = await open();
  try {
    for (;;) {
      const rows = await stream.next();
      if (rows === null) return;
      yield* toObjects<T>(stream.columns, rows, integers, decode);
    }
  } finally {
    stream.close();
  }
}
