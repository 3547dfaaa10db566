/** Runs one Drizzle query, and maps its rows to the selected fields. */

import { fromBase64, toBase64 } from '@exodus/bytes/base64.js';
import * as orm from 'drizzle-orm';
import { Column, fillPlaceholders, type Logger } from 'drizzle-orm';
import type { Cache } from 'drizzle-orm/cache/core';
import {
  type PreparedQueryConfig,
  type SelectedFieldsOrdered,
  SQLitePreparedQuery,
  type SQLiteSession,
} from 'drizzle-orm/sqlite-core';
import * as utilities from 'drizzle-orm/utils';
import type { ExecuteResult } from '../../../../client/contract.ts';
import { withRows } from '../../../../client/interactive/row-ids.ts';
import { lastWins } from '../../../../client/rows.ts';
import { withBuffers } from '../../../../runtime/buffers.ts';
import { isClientError } from '../../../../util/error.ts';
import { bytesOf } from '../../../../wire/parameter-input.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import type { ArrayResult, Runner } from '../connection.ts';
import { refuseDates } from '../dates.ts';
import { SqliteError, throwAsSqlite } from '../sqlite-error.ts';

interface Tagged {
  readonly $int?: string;
  readonly $real?: string;
  readonly $blob?: string;
}

/** A result whose rows survive JSON. */
type CachedResult = Omit<ArrayResult, 'rows'> & { readonly rows: unknown[][] };

export type QueryParts = Parameters<SQLiteSession<'async', unknown, never, never>['prepareQuery']>;

export interface Observers {
  readonly logger: Logger | undefined;
  readonly cache: Cache | undefined;
  /** Collects the tables that a transaction writes to. */
  readonly written?: Set<string> | undefined;
}

type Values = Record<string, unknown>;
type Joins = Record<string, boolean> | undefined;

/** An export that all Drizzle drivers use, but its types omit. */
interface Utilities {
  mapResultRow(fields: SelectedFieldsOrdered, row: unknown[], joins: Joins): unknown;
}

export class Prepared extends SQLitePreparedQuery<PreparedQueryConfig & { type: 'async' }> {
  /** The tables that the query changes, as far as Drizzle knows. */
  readonly written: readonly string[] | undefined;
  // Members of the base class that its types omit.
  declare private readonly joinsNotNullableMap: Joins;
  declare private readonly queryWithCache: <T>(
    sql: string,
    params: unknown[],
    ask: () => Promise<T>,
  ) => Promise<T>;
  readonly #runner: Runner;
  readonly #observers: Observers;
  readonly #fields: QueryParts[1];
  readonly #mapper: QueryParts[4];

  constructor(runner: Runner, observers: Observers, parts: QueryParts) {
    const [query, fields, method, , mapper, about, caching] = parts;
    super('async', method, query, observers.cache, about, caching);
    this.written = about?.type === 'select' ? undefined : about?.tables;
    this.#runner = runner;
    this.#observers = observers;
    this.#fields = fields;
    this.#mapper = mapper;
  }

  run(values?: Values): Promise<unknown> {
    return this.#send(values, withObjects);
  }

  all(values?: Values): Promise<unknown> {
    return this.#send(values, this.mapAllResult);
  }

  get(values?: Values): Promise<unknown> {
    return this.#send(values, this.mapGetResult);
  }

  values(values?: Values): Promise<unknown> {
    return this.#send(values, ({ rows }) => rows);
  }

  /** Called by `client.live`, which sends the query itself. */
  override getQuery(): orm.Query {
    refuseDates(this.query.params, 'drizzle');
    return this.query;
  }

  override mapRunResult(result: ArrayResult): unknown {
    return withObjects(result);
  }

  override mapAllResult(result: ArrayResult): unknown {
    if (this.#mapper) return this.#mapper(result.rows);
    const fields = this.#fields;
    if (fields === undefined) return lastWins(result);
    if (fields.every(isPlainColumn)) return result.rows.map((row) => plainRow(fields, row));
    const joins = this.joinsNotNullableMap;
    return result.rows.map((row) =>
      (utilities as unknown as Utilities).mapResultRow(fields, row, joins),
    );
  }

  /** Called by `client.live` for the new rows of each result. */
  mapLiveRows(result: ArrayResult): unknown {
    return this.mapAllResult(withBuffers(result));
  }

  override mapGetResult(result: ArrayResult): unknown {
    const { rows } = result;
    if (rows.length === 0) return undefined;
    const mapped = this.mapAllResult(
      rows.length === 1 ? result : { ...result, rows: rows.slice(0, 1) },
    );
    return this.#mapper ? mapped : (mapped as unknown[])[0];
  }

  #send(values: Values | undefined, map: (result: ArrayResult) => unknown): Promise<unknown> {
    const running = this.#runAndMap(values, map);
    return this.#runner.watch?.add(running) ?? running;
  }

  async #runAndMap(
    values: Values | undefined,
    map: (result: ArrayResult) => unknown,
  ): Promise<unknown> {
    const { logger, cache, written } = this.#observers;
    const { sql } = this.query;
    const params = fillPlaceholders(this.query.params, values ?? {});
    logger?.logQuery(sql, params);
    if (written) for (const table of this.written ?? []) written.add(table);
    try {
      refuseDates(params, 'drizzle');
      const asked = cache ? this.#runCached(sql, params) : this.#runner.run(sql, params);
      return map.call(this, withBuffers(await asked));
    } catch (error) {
      throw isClientError(error)
        ? new orm.DrizzleQueryError(sql, params, new SqliteError(error))
        : error;
    }
  }

  async #runCached(sql: string, params: unknown[]): Promise<ArrayResult> {
    const run = (): Promise<CachedResult> =>
      this.#runner.run(sql, params).then(toCached, throwAsSqlite);
    try {
      return fromCached(await this.queryWithCache(sql, params.map(toCachedValue), run));
    } catch (error) {
      // The error must show the caller's parameters, not those of the cache key.
      throw error instanceof orm.DrizzleQueryError
        ? new orm.DrizzleQueryError(sql, params, error.cause)
        : error;
    }
  }
}

/** The result of `run`. */
export function withObjects(result: ArrayResult): ExecuteResult {
  const mapped: Omit<ExecuteResult, 'confirmed'> = withRows(result, lastWins(result));
  if (result.confirmed === undefined) return mapped;
  const confirmed = result.confirmed.then((final) => withObjects(withBuffers(final)));
  confirmed.catch(() => {});
  return { ...mapped, confirmed };
}

function isPlainColumn({ path, field }: SelectedFieldsOrdered[number]): boolean {
  return path.length === 1 && field instanceof Column;
}

/** Fast path for plain columns. Drizzle's own mapper classifies the field again for every value. */
function plainRow(fields: SelectedFieldsOrdered, row: unknown[]): Values {
  const object: Values = {};
  for (let i = 0; i < fields.length; i++) {
    const { path, field } = fields[i]!;
    object[path[0]!] = row[i] === null ? null : (field as Column).mapFromDriverValue(row[i]);
  }
  return object;
}

/**
 * Tags a value that JSON would change or reject, as the HTTP API does. Drizzle's cache stores results as JSON, and hashes the
 * JSON of parameters.
 */
function toCachedValue(value: unknown): unknown {
  if (typeof value === 'bigint') return { $int: String(value) };
  if (Object.is(value, -0)) return { $real: '-0' };
  if (typeof value === 'number') return Number.isFinite(value) ? value : { $real: String(value) };
  const bytes = typeof value === 'object' && value !== null ? bytesOf(value) : null;
  return bytes === null ? value : { $blob: toBase64(bytes) };
}

function toCached(result: ArrayResult): CachedResult {
  return { ...result, rows: result.rows.map((row) => row.map(toCachedValue)) };
}

function fromCached(result: CachedResult): ArrayResult {
  return { ...result, rows: result.rows.map((row) => row.map(fromCachedValue)) };
}

function fromCachedValue(value: unknown): SqlValue {
  if (typeof value !== 'object' || value === null) return value as SqlValue;
  const { $int, $real, $blob } = value as Tagged;
  if ($int !== undefined) return BigInt($int);
  if ($real !== undefined) return Number($real);
  return $blob === undefined ? (value as SqlValue) : fromBase64($blob);
}
