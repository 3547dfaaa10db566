/** The batches and transactions of Drizzle 0.45. */
import type { ExtractTablesWithRelations, RelationalSchemaConfig } from 'drizzle-orm';
import type { BatchItem } from 'drizzle-orm/batch';
import * as core from 'drizzle-orm/sqlite-core';
import { npmVersion } from 'drizzle-orm/version';
import type { ExecuteResult } from '../../../../client/contract.ts';
import type { CommitOperation } from '../../../../client/interactive/contract.ts';
import { lastWins } from '../../../../client/rows.ts';
import { withBuffers } from '../../../../runtime/buffers.ts';
import type { ArrayResult, Connection, Runner } from '../connection.ts';
import { runBatch } from './batch.ts';
import { type Observers, Prepared, type QueryParts, withObjects } from './prepared.ts';
import { runTransaction, type TransactionConfig, type TransactionScope } from './transactions.ts';
import { requireDrizzle } from './version.ts';

requireDrizzle('quorlite/drizzle', npmVersion);

/** A Drizzle schema: tables and relations by name. */
export type Schema = Record<string, unknown>;

/** State that a database shares with its transactions. */
export interface SessionParts<S extends Schema> extends Observers {
  readonly connection: Connection;
  readonly dialect: core.SQLiteAsyncDialect;
  readonly schema: RelationalSchemaConfig<ExtractTablesWithRelations<S>> | undefined;
}

/** The callback of a Drizzle transaction. */
type Body<S extends Schema, T> = (tx: QuorliteTransaction<S>) => Promise<T>;

export class Session<S extends Schema> extends core.SQLiteSession<
  'async',
  ExecuteResult,
  S,
  ExtractTablesWithRelations<S>
> {
  readonly #parts: SessionParts<S>;
  readonly #runner: Runner;

  constructor(parts: SessionParts<S>, runner: Runner) {
    super(parts.dialect);
    this.#parts = parts;
    this.#runner = runner;
  }

  prepareQuery(...query: QueryParts): Prepared {
    return new Prepared(this.#runner, this.#parts, query);
  }

  async batch(queries: readonly BatchItem<'sqlite'>[]): Promise<unknown[]> {
    const { connection, logger, cache } = this.#parts;
    const prepared = queries.map((query) =>
      (query as unknown as { _prepare(): Prepared })._prepare(),
    );
    const results = await runBatch(connection, prepared, logger);
    const tables = prepared.flatMap((one) => one.written ?? []);
    if (tables.length > 0) await cache?.onMutate({ tables });
    return results.map((result, i) => prepared[i]!.mapResult(withBuffers(result), true));
  }

  async transaction<T>(body: Body<S, T>, config: TransactionConfig = {}): Promise<T> {
    const { connection, cache } = this.#parts;
    // Uncommitted data must not enter the cache, and cached results stay valid until the commit.
    const written = cache && new Set<string>();
    const parts = { ...this.#parts, cache: undefined, written };
    try {
      return await runTransaction(connection, config, (scope) =>
        body(new QuorliteTransaction(parts, scope)),
      );
    } finally {
      if (written?.size) await cache?.onMutate({ tables: [...written] });
    }
  }

  // drizzle calls these four for `db.run`, `db.all`, `db.get` and `db.values` in a batch.
  extractRawRunValueFromBatchResult(result: ArrayResult): unknown {
    return withObjects(result);
  }

  extractRawAllValueFromBatchResult(result: ArrayResult): unknown {
    return lastWins(result);
  }

  extractRawGetValueFromBatchResult(result: ArrayResult): unknown {
    return lastWins(result)[0];
  }

  extractRawValuesValueFromBatchResult(result: ArrayResult): unknown {
    return result.rows;
  }
}

/** The `tx` argument of the callback of Drizzle's `db.transaction`. */
export class QuorliteTransaction<
  S extends Schema = Record<string, never>,
> extends core.SQLiteTransaction<'async', ExecuteResult, S, ExtractTablesWithRelations<S>> {
  private readonly parts: SessionParts<S>;
  private readonly scope: TransactionScope;

  /** @internal */
  constructor(parts: SessionParts<S>, scope: TransactionScope) {
    super('async', parts.dialect, new Session(parts, scope.open), parts.schema, scope.depth);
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
  override transaction<T>(body: Body<S, T>): Promise<T> {
    return this.scope.nested((scope) => body(new QuorliteTransaction(this.parts, scope)));
  }
}
