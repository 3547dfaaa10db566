/**
 * The Kysely driver: queries, streams, transactions and savepoints. A connection is cheap: it holds
 * only the state of a `SqliteConnection`.
 */

import {
  CompiledQuery,
  type DatabaseConnection,
  type Driver,
  type QueryResult,
  type TransactionSettings,
} from 'kysely';
import { NO_RESULT, SqliteConnection } from '../../../../client/connection/connection.ts';
import type { Bound } from '../../../../client/connection/parameters.ts';
import { type Kind, kindOf } from '../../../../client/connection/statement-kind.ts';
import type { CommitOperation } from '../../../../client/interactive/contract.ts';
import { type RawRows, TAKE_LIVE_ROWS } from '../../../../client/live/orm-query.ts';
import type { Lock } from '../../../../client/modules/locks/client.ts';
import { lastWins } from '../../../../client/rows.ts';
import { asBuffer, withBuffers } from '../../../../runtime/buffers.ts';
import { MIGRATION_TIMEOUT_MS } from '../../../../runtime/migrators/ledger.ts';
import { quotedName } from '../../../../sql/names.ts';
import { firstTokens } from '../../../../sql/tokenizer.ts';
import { restarting } from '../../../../util/deadline.ts';
import { badRequest, QuorliteError } from '../../../../util/error.ts';
import type { TransactionMode } from '../../../../wire/transaction-steps.ts';
import type { SqlInput, SqlValue } from '../../../../wire/value.ts';
import {
  ADD_TO_COMMIT,
  type AdapterOptions,
  type ArrayResult,
  type ClientSource,
  Connection,
  type OpenTransaction,
  openSource,
  outsideTransaction,
  requireMethod,
} from '../connection.ts';
import { refuseDates } from '../dates.ts';
import { throwAsSqlite } from '../sqlite-error.ts';

const BEGIN = 'begin';
const BEGIN_READ_ONLY = 'begin read only';
const COMMIT = 'commit';
const ROLLBACK = 'rollback';
/** Longer than a transaction, because a renewal may wait for that transaction's write lock. */
const MIGRATION_LEASE_MS = 60_000;
/** Migrations ignore the dialect's options: they must see all committed data, and may run long. */
const MIGRATING: AdapterOptions = { slow: true, ...restarting(MIGRATION_TIMEOUT_MS) };

type Signal = AbortSignal | undefined;

interface Abortable {
  readonly signal?: Signal;
}

export class KyselyDriver implements Driver {
  readonly #source: ClientSource;
  readonly #options: AdapterOptions;
  #opened: Awaited<ReturnType<typeof openSource>> | undefined;

  constructor(source: ClientSource, options: AdapterOptions) {
    this.#source = source;
    this.#options = options;
  }

  async init(): Promise<void> {
    this.#opened = await openSource(this.#source, this.#options);
  }

  async acquireConnection(): Promise<DatabaseConnection> {
    return new KyselyConnection(this.#opened!.connection);
  }

  /** Every isolation level runs as serializable. */
  beginTransaction(
    connection: KyselyConnection,
    { accessMode }: TransactionSettings,
  ): Promise<void> {
    return control(connection, accessMode === 'read only' ? BEGIN_READ_ONLY : BEGIN);
  }

  commitTransaction(connection: KyselyConnection): Promise<void> {
    return control(connection, COMMIT);
  }

  rollbackTransaction(connection: KyselyConnection): Promise<void> {
    return control(connection, ROLLBACK);
  }

  savepoint(connection: KyselyConnection, name: string): Promise<void> {
    return control(connection, `savepoint ${quotedName(name)}`);
  }

  rollbackToSavepoint(connection: KyselyConnection, name: string): Promise<void> {
    return control(connection, `rollback to ${quotedName(name)}`);
  }

  releaseSavepoint(connection: KyselyConnection, name: string): Promise<void> {
    return control(connection, `release ${quotedName(name)}`);
  }

  releaseConnection(connection: KyselyConnection): Promise<void> {
    return connection.release();
  }

  async destroy(): Promise<void> {
    await this.#opened?.close();
  }
}

/** Uses `executeQuery` so that Kysely logs the statement. */
async function control(connection: KyselyConnection, sql: string): Promise<void> {
  const query = CompiledQuery.raw(sql);
  connection.control = query;
  await connection.executeQuery(query);
}

/**
 * Classifies a query without transaction control. The cluster rejects an application's own `begin`, because the next
 * query would use another connection. `Connection.run` writes if a `read` turns out to need it.
 */
function kindOfQuery(sql: string): Kind {
  const [verb = ''] = firstTokens(sql, 0, 1);
  const pragma = verb === 'PRAGMA' ? kindOf(sql) : null;
  if (pragma?.verb === 'foreignKeys') return pragma;
  return { verb: /^(?:SELECT|VALUES|EXPLAIN|PRAGMA)$/.test(verb) ? 'read' : 'write' };
}

function ineffectivePragma(): QuorliteError {
  return new QuorliteError(
    'SQL_NOT_ALLOWED',
    'PRAGMA foreign_keys = OFF had no effect: it lasts only for its connection, which ran no other query',
    { sqliteCode: 'SQLITE_AUTH', hint: 'run it inside db.connection() or db.transaction()' },
  );
}

/** Kysely acquires one for each query, transaction or migration run. */
export class KyselyConnection
  extends SqliteConnection<ArrayResult, Signal>
  implements DatabaseConnection
{
  protected readonly noResult: ArrayResult = NO_RESULT;
  /** The driver's latest control statement. */
  control: CompiledQuery | undefined;
  /** Set by `ConcurrentKysely` before it begins a transaction. */
  concurrent: { readonly locks: boolean } | undefined;
  readonly #defaultConnection: Connection;
  #connection: Connection;
  #open: OpenTransaction | undefined;
  #migrationLock: Lock | undefined;
  #isReleased = false;
  #queries = 0;

  constructor(connection: Connection) {
    super();
    this.#defaultConnection = connection;
    this.#connection = connection;
  }

  /** Called by `ConcurrentKysely`. Kysely itself sends the commit only after the queries that are still queued. */
  callbackReturned(): void {
    if (this.#open) this.#open.watch.isCommitting = true;
  }

  executeQuery<R>(query: CompiledQuery, options?: Abortable): Promise<QueryResult<R>> {
    const running = this.#execute<R>(query, options);
    return this.#open && query !== this.control ? this.#open.watch.add(running) : running;
  }

  async #execute<R>(query: CompiledQuery, options?: Abortable): Promise<QueryResult<R>> {
    const { sql, parameters } = query;
    const takeLiveRows: (() => RawRows) | undefined = Reflect.get(query.query, TAKE_LIVE_ROWS);
    try {
      refuseDates(parameters, 'kysely');
      if (takeLiveRows) return { rows: lastWins(withBuffers(takeLiveRows())) as R[] };
      if (sql === ADD_TO_COMMIT) {
        if (!this.#open) throw outsideTransaction();
        await this.#open.tx.addToCommit(parameters[0] as CommitOperation);
        return { rows: [] };
      }
      this.#queries++;
      if (query === this.control && (await this.#runControl(sql))) return { rows: [] };
      this.#migrationLock?.signal.throwIfAborted();
      const result = await this.#run(sql, parameters, options?.signal);
      if (result.columns.length > 0) return { rows: lastWins(withBuffers(result)) as R[] };
      return {
        rows: [],
        insertId: BigInt(result.lastInsertRowid),
        numAffectedRows: BigInt(result.rowsAffected),
      };
    } catch (error) {
      throwAsSqlite(error);
    }
  }

  async *streamQuery<R>(
    query: CompiledQuery,
    chunkSize: number,
    options?: Abortable,
  ): AsyncIterableIterator<QueryResult<R>> {
    let rows: R[] = [];
    try {
      refuseDates(query.parameters, 'kysely');
      for await (const row of await this.#rowsOf(query, options?.signal)) {
        for (const name in row) row[name] = asBuffer(row[name]!);
        if (rows.push(row as R) < chunkSize) continue;
        yield { rows };
        rows = [];
      }
    } catch (error) {
      throwAsSqlite(error);
    }
    if (rows.length > 0) yield { rows };
  }

  async release(): Promise<void> {
    this.#isReleased = true;
    await this.#open?.rollback();
    // Outside connection(), Kysely acquires a connection for each query.
    if (this.state.keysOff && this.#queries === 1) throwAsSqlite(ineffectivePragma());
  }

  async #run(sql: string, params: readonly unknown[], signal: Signal): Promise<ArrayResult> {
    if (this.#isReleased)
      throw badRequest('the transaction or connection of this query is already closed');
    return this.run(kindOfQuery(sql), { sql, params } as Bound, signal);
  }

  protected read({ sql, params }: Bound, signal: Signal): Promise<ArrayResult> {
    return this.#connection.run(sql, params as SqlInput[], signal);
  }

  protected write(bound: Bound, _slow: boolean, signal: Signal): Promise<ArrayResult> {
    return this.read(bound, signal);
  }

  protected writeAll(
    all: readonly Bound[],
    _slow: boolean,
    signal: Signal,
  ): Promise<ArrayResult[]> {
    return this.#connection.writeAll(all, signal);
  }

  protected async begin(mode: TransactionMode | undefined): Promise<void> {
    const open = await this.#connection.begin(mode, this.concurrent);
    this.#open = open;
    this.attach({
      run: ({ sql, params }, signal) => open.run(sql, params as SqlInput[], signal),
      commit: () => open.finish(),
      async rollback() {
        await open.rollback();
        // Older Kysely releases roll back while queries are still queued. Those fail within this
        // event-loop tick.
        await new Promise((resolve) => setTimeout(resolve));
      },
      endsLate: true,
    });
  }

  /** Tracking reads the row id, for queries after the transaction. `ConcurrentKysely` sends none on this connection. */
  protected override step(
    kind: Kind,
    bound: Bound,
    send: (bound: Bound) => Promise<ArrayResult>,
  ): Promise<ArrayResult> {
    return this.concurrent ? send(bound) : super.step(kind, bound, send);
  }

  /**
   * A migrator inside a transaction is already exclusive through the write lock, and acquiring this
   * lock would wait for it.
   */
  async lockMigrations(key: string): Promise<void> {
    if (this.#open) return;
    const options = {
      waitMs: MIGRATION_TIMEOUT_MS,
      timeoutMs: MIGRATION_TIMEOUT_MS,
      ttlMs: MIGRATION_LEASE_MS,
    };
    this.#migrationLock = await requireMethod(this.#connection.client, 'lock').lock(key, options);
    this.#connection = new Connection(this.#defaultConnection.client, MIGRATING);
  }

  async unlockMigrations(): Promise<void> {
    await this.#migrationLock?.release();
    this.#migrationLock = undefined;
    this.#connection = this.#defaultConnection;
  }

  /** Returns false for savepoints, which run as statements of the transaction. */
  async #runControl(sql: string): Promise<boolean> {
    if (sql === BEGIN || sql === BEGIN_READ_ONLY) {
      if (this.#open) throw badRequest('this connection is already in a transaction');
      await this.begin(sql === BEGIN ? this.concurrent && 'concurrent' : 'readonly');
      return true;
    }
    if (sql !== COMMIT && sql !== ROLLBACK) return false;
    await this.end(sql, undefined);
    this.#open = undefined;
    return true;
  }

  /** Writes, and reads inside a transaction, are buffered rather than streamed. */
  async #rowsOf(
    { sql, parameters, query }: CompiledQuery,
    signal: Signal,
  ): Promise<AsyncIterable<Record<string, SqlValue>> | Record<string, SqlValue>[]> {
    const { client, options } = this.#connection;
    this.#queries++;
    const isPlainRead = query.kind === 'SelectQueryNode' && !this.state.readsCounters(sql);
    if (this.#open || !isPlainRead || client.stream === undefined) {
      const running = this.#run(sql, parameters, signal);
      return lastWins(await (this.#open?.watch.add(running) ?? running));
    }
    const { consistency, timeoutMs } = options;
    return client.stream(sql, parameters as SqlInput[], {
      consistency,
      timeoutMs,
      signal,
      decode: false,
    });
  }
}
