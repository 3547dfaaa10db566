/**
 * The driver for Drizzle 1.0. `drizzle-orm-1` is an alias under which this repository installs that version; the build
 * replaces it with `drizzle-orm`.
 */
import * as orm from 'drizzle-orm-1';
import type { BatchItem, BatchResponse } from 'drizzle-orm-1/batch';
import * as core from 'drizzle-orm-1/sqlite-core';
import { npmVersion } from 'drizzle-orm-1/version';
import type { Client, ExecuteResult } from '../../../../client/contract.ts';
import type { CommitOperation } from '../../../../client/interactive/contract.ts';
import { withRows } from '../../../../client/interactive/row-ids.ts';
import { lastWins } from '../../../../client/rows.ts';
import { withBuffers } from '../../../../runtime/buffers.ts';
import {
  type AdapterOptions,
  type AnyClient,
  type ArrayResult,
  Connection,
  checkAdapterOptions,
  type Runner,
} from '../connection.ts';
import { refuseDates } from '../dates.ts';
import { throwAsSqlite } from '../sqlite-error.ts';
import { runBatch } from './batch.ts';
import { runTransaction, type TransactionConfig, type TransactionScope } from './transactions.ts';
import { requireDrizzle } from './version.ts';

requireDrizzle('quorlite/drizzle/v1', npmVersion);

const OPTIONS = ['relations', 'logger', 'jit', 'paramsInErrors', 'codecs', 'transactionMode'];

/** Integers, reals and blobs need no conversion. An integer beyond 2^53 stays a `bigint`. */
const CODECS = core.refineSqliteCodecs({
  'integer:boolean': { normalize: (value: unknown) => Number(value) === 1 },
  'integer:timestamp': { normalize: core.dateFromStoredSeconds },
  'integer:timestamp_ms': { normalize: core.dateFromStoredMilliseconds },
  'text:json': { normalize: JSON.parse },
  'blob:json': { normalize: core.jsonFromBlob },
  'blob:bigint': { normalize: core.bigintFromBlob },
  numeric: { normalize: String },
  'numeric:number': { normalize: Number },
  'numeric:bigint': { normalize: BigInt },
});

/**
 * Options of `drizzle`: Drizzle's `relations`, `logger`, `jit`, `paramsInErrors` and `codecs`, and
 * the adapter options.
 */
export interface DrizzleOptions<R extends orm.AnyRelations = orm.EmptyRelations>
  extends core.DrizzleSQLiteConfig<R>,
    AdapterOptions {}

/** State that a database shares with its transactions. */
interface SessionParts<R extends orm.AnyRelations> {
  readonly connection: Connection;
  readonly dialect: core.SQLiteDialect;
  readonly relations: R;
  readonly logger: orm.Logger;
  readonly paramsInErrors: boolean | undefined;
}

/** An export that all Drizzle drivers use, but its types omit. */
interface Utilities {
  jitCompatCheck(jit: boolean | undefined): boolean;
}

type Mode = core.SQLitePreparedQuery['mode'];
type Mapper = (rows: unknown[]) => unknown;

class Prepared extends core.SQLiteAsyncPreparedQuery<core.PreparedQueryConfig & { type: 'async' }> {
  // Members of the base class that Drizzle's own drivers use, but its types omit.
  declare private readonly executeMethod: core.SQLiteExecuteMethod;
  declare private readonly mapper: Mapper | undefined;

  /** Called by `client.live`, which sends the query itself. */
  override getQuery(): orm.Query {
    const query = super.getQuery();
    refuseDates(query.params, 'drizzle');
    return query;
  }

  /** Returns what the query would return outside a batch. */
  mapBatchResult(result: ArrayResult): unknown {
    if (this.executeMethod === 'run') return runResultOf(withBuffers(result));
    const rows = this.mapLiveRows(result);
    return this.executeMethod === 'get' ? (rows as unknown[])[0] : rows;
  }

  /** Called by `client.live` for the new rows of each result. */
  mapLiveRows(result: ArrayResult): unknown {
    const rows = rowsOf(withBuffers(result), this.mode);
    return this.mapper ? this.mapper(rows) : rows;
  }
}

class Session<R extends orm.AnyRelations> extends core.SQLiteAsyncSession<
  'async',
  ExecuteResult,
  R
> {
  readonly #parts: SessionParts<R>;
  readonly #runner: Runner;

  constructor(parts: SessionParts<R>, runner: Runner) {
    super(parts.dialect, 'async');
    this.#parts = parts;
    this.#runner = runner;
  }

  prepareQuery(
    query: orm.Query,
    mode: Mode,
    _isReused: boolean,
    method?: core.SQLiteExecuteMethod,
    mapper?: Mapper,
  ): Prepared {
    const { logger, paramsInErrors } = this.#parts;
    const send = (params: unknown[]): Promise<ArrayResult> => {
      try {
        refuseDates(params, 'drizzle');
      } catch (error) {
        throwAsSqlite(error);
      }
      return this.#runner.run(query.sql, params).then(withBuffers, throwAsSqlite);
    };
    const executors: core.SQLiteQueryExecutors<'async'> = {
      run: async (params) => runResultOf(await send(params)),
      all: async (params) => rowsOf(await send(params), mode),
      get: async (params) => rowsOf(await send(params), mode)[0],
    };
    const prepared = new Prepared(
      'async',
      method,
      executors,
      query,
      mapper,
      mode,
      logger,
      paramsInErrors,
    );
    const { watch } = this.#runner;
    if (watch === undefined) return prepared;
    for (const name of ['run', 'all', 'get'] as const) {
      const start = prepared[name].bind(prepared);
      prepared[name] = (values) => watch.add(start(values));
    }
    return prepared;
  }

  transaction<T>(
    body: (tx: QuorliteTransaction<R>) => Promise<T>,
    config: TransactionConfig = {},
  ): Promise<T> {
    return runTransaction(this.#parts.connection, config, (scope) =>
      body(new QuorliteTransaction(this.#parts, scope)),
    );
  }
}

function rowsOf(result: ArrayResult, mode: Mode): unknown[] {
  return mode === 'arrays' ? result.rows : lastWins(result);
}

function runResultOf(result: ArrayResult): ExecuteResult {
  if (result.confirmed === undefined)
    return withRows(result, lastWins(result)) as Omit<ExecuteResult, 'confirmed'>;
  const { rowsAffected, lastInsertRowid, columns, index } = result;
  return { rowsAffected, lastInsertRowid, rows: lastWins(result), columns, index };
}

/** The `tx` argument of the callback of Drizzle's `db.transaction`. */
export class QuorliteTransaction<
  R extends orm.AnyRelations = orm.EmptyRelations,
> extends core.SQLiteAsyncTransaction<'async', ExecuteResult, R> {
  private readonly parts: SessionParts<R>;
  private readonly scope: TransactionScope;

  /** @internal */
  constructor(parts: SessionParts<R>, scope: TransactionScope) {
    super('async', parts.dialect, new Session(parts, scope.open), parts.relations, scope.depth);
    this.parts = parts;
    this.scope = scope;
  }

  /**
   * Adds an event, a change of a cache or counter, or the check of a lock to the commit. It takes effect only if the
   * transaction commits, and is dropped if a nested transaction around it rolls back.
   *
   * @example
   * await tx.addToCommit({ topic: 'orders', notify: { id: 7 } });
   */
  addToCommit(operation: CommitOperation): Promise<void> {
    return this.scope.addToCommit(operation);
  }

  /**
   * Runs `body` in a savepoint. If nested transactions overlap and one fails, the whole transaction
   * is rolled back.
   */
  override transaction<T>(body: (tx: QuorliteTransaction<R>) => Promise<T>): Promise<T> {
    return this.scope.nested((scope) => body(new QuorliteTransaction(this.parts, scope)));
  }
}

/** A Drizzle database backed by a Quorlite client, created by {@link drizzle}. */
export class QuorliteDatabase<
  R extends orm.AnyRelations = orm.EmptyRelations,
  C extends AnyClient = Client,
> extends core.SQLiteAsyncDatabase<'async', ExecuteResult, R> {
  static {
    Object.assign(QuorliteDatabase, { [orm.entityKind]: 'QuorliteDatabase' });
  }
  /** The underlying client, for locks, caches, live queries and `close`. */
  readonly $client: C;
  // Not a #private field: `withReplicas` creates an object that inherits from the database.
  private readonly parts: SessionParts<R>;
  declare private readonly session: Session<R>;

  /** @internal */
  constructor(parts: SessionParts<R>) {
    super('async', parts.dialect, new Session(parts, parts.connection), parts.relations);
    this.parts = parts;
    this.$client = parts.connection.client as C;
  }

  /**
   * Runs queries atomically, and returns their results in order. A batch that writes is one
   * request.
   */
  async batch<U extends BatchItem<'sqlite'>, T extends Readonly<[U, ...U[]]>>(
    queries: T,
  ): Promise<BatchResponse<T>> {
    const { connection, logger } = this.parts;
    const prepared = queries.map((query) =>
      (query as unknown as { _prepare(): Prepared })._prepare(),
    );
    const results = await runBatch(connection, prepared, logger);
    const mapped = results.map((result, i) => prepared[i]!.mapBatchResult(result));
    return mapped as BatchResponse<T>;
  }

  /**
   * Runs `body` in an interactive transaction. Commits when `body` returns, and rolls back when it
   * throws.
   */
  override transaction<T>(
    body: (tx: QuorliteTransaction<R>) => Promise<T>,
    config?: TransactionConfig,
  ): Promise<T> {
    return this.session.transaction(body, config);
  }
}

/**
 * Creates a Drizzle database from an embedded or remote client. Throws `BAD_REQUEST` for invalid
 * options.
 *
 * @example
 * const db = drizzle(connect(urls, { token }), { relations });
 */
export function drizzle<
  R extends orm.AnyRelations = orm.EmptyRelations,
  C extends AnyClient = Client,
>(client: C, options: DrizzleOptions<R> = {}): QuorliteDatabase<R, C> {
  checkAdapterOptions('drizzle', options, OPTIONS);
  const { relations = {} as R, logger, jit, paramsInErrors, codecs = CODECS } = options;
  return new QuorliteDatabase({
    connection: new Connection(client, options),
    dialect: new core.SQLiteDialect({
      codecs,
      useJitMappers: (orm as unknown as Utilities).jitCompatCheck(jit),
    }),
    relations,
    logger: logger === true ? new orm.DefaultLogger() : logger || new orm.NoopLogger(),
    paramsInErrors,
  });
}
