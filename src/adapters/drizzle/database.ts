/** `drizzle(client, { schema })`: its options, and the database that it gives. */
import {
  createTableRelationsHelpers,
  DefaultLogger,
  type DrizzleConfig,
  type ExtractTablesWithRelations,
  entityKind,
  extractTablesRelationalConfig,
  type RelationalSchemaConfig,
} from 'drizzle-orm';
import type { BatchItem, BatchResponse } from 'drizzle-orm/batch';
import { BaseSQLiteDatabase } from 'drizzle-orm/sqlite-core';
import type { Client, ExecuteResult } from '../../client/contract.ts';
import {
  type AdapterOptions,
  type AnyClient,
  Connection,
  checkAdapterOptions,
} from '../connection.ts';
import { Dialect } from './dialect.ts';
import {
  type QuorliteTransaction,
  type Schema,
  Session,
  type SessionParts,
  type TransactionConfig,
} from './session.ts';

const OPTIONS = ['schema', 'logger', 'casing', 'cache', 'transactionMode'];

/** drizzle's own options, and those of the adapter. */
export interface DrizzleOptions<S extends Schema = Record<string, never>>
  extends DrizzleConfig<S>,
    AdapterOptions {}

/** drizzle's database over a client. */
export class QuorliteDatabase<
  S extends Schema = Record<string, never>,
  C extends AnyClient = Client,
> extends BaseSQLiteDatabase<'async', ExecuteResult, S> {
  static {
    Object.assign(QuorliteDatabase, { [entityKind]: 'QuorliteDatabase' });
  }
  /** The client, for what drizzle does not know: locks, caches, live queries, `close`. */
  readonly $client: C;
  declare private readonly session: Session<S>;

  constructor(parts: SessionParts<S>) {
    super('async', parts.dialect, new Session(parts, parts.connection), parts.schema);
    const { cache, connection } = parts;
    this.$client = connection.client as C;
    if (cache) this.$cache = Object.assign(cache, { invalidate: cache.onMutate });
  }

  /** All or nothing, in one request. */
  batch<U extends BatchItem<'sqlite'>, T extends Readonly<[U, ...U[]]>>(
    queries: T,
  ): Promise<BatchResponse<T>> {
    return this.session.batch(queries) as Promise<BatchResponse<T>>;
  }

  /** Commits when `body` returns, and rolls back when it throws. */
  override transaction<T>(
    body: (tx: QuorliteTransaction<S>) => Promise<T>,
    config?: TransactionConfig,
  ): Promise<T> {
    return this.session.transaction(body, config);
  }
}

/**
 * drizzle over any client, embedded or remote. Throws `BAD_REQUEST`.
 *
 * @example
 * const db = drizzle(connect(urls, { token }), { schema });
 */
export function drizzle<S extends Schema = Record<string, never>, C extends AnyClient = Client>(
  client: C,
  options: DrizzleOptions<S> = {},
): QuorliteDatabase<S, C> {
  checkAdapterOptions('drizzle', options, OPTIONS);
  const { schema, logger, casing, cache } = options;
  return new QuorliteDatabase({
    connection: new Connection(client, options),
    dialect: new Dialect(casing && { casing }),
    schema: schema && relationsOf(schema),
    logger: logger === true ? new DefaultLogger() : logger || undefined,
    cache,
  });
}

function relationsOf<S extends Schema>(
  fullSchema: S,
): RelationalSchemaConfig<ExtractTablesWithRelations<S>> {
  const { tables, tableNamesMap } = extractTablesRelationalConfig<ExtractTablesWithRelations<S>>(
    fullSchema,
    createTableRelationsHelpers,
  );
  return { fullSchema, schema: tables, tableNamesMap };
}
