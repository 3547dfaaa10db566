/** kysely's queries, streams, transactions and savepoints. A connection costs nothing: it only remembers its transaction. */
import {
  CompiledQuery,
  type DatabaseConnection,
  type Driver,
  type QueryResult,
  type TransactionSettings,
} from 'kysely';
import { lastWins } from '../../client/rows.ts';
import type { Lock } from '../../modules/locks/client.ts';
import { asBuffer, withBuffers } from '../../runtime/buffers.ts';
import { badRequest } from '../../wire/error.ts';
import { quotedName } from '../../wire/sql-names.ts';
import type { SqlInput, SqlValue } from '../../wire/value.ts';
import {
  type AdapterOptions,
  type ClientSource,
  Connection,
  having,
  type OpenTransaction,
  openSource,
  type Runner,
} from '../connection.ts';
import { MIGRATION_TIMEOUT_MS } from '../migrations.ts';
import { throwAsSqlite } from '../sqlite-error.ts';

const BEGIN = 'begin';
const BEGIN_READ_ONLY = 'begin read only';
const COMMIT = 'commit';
const ROLLBACK = 'rollback';
/** Outlasts a transaction, behind whose write lock a renewal may wait; milliseconds. */
const MIGRATION_LEASE_MS = 60_000;
/** Whatever the dialect's options say, migrations see all that is committed, and may take long. */
const MIGRATING: AdapterOptions = { slow: true, timeoutMs: MIGRATION_TIMEOUT_MS };

interface Abortable {
  readonly signal?: AbortSignal | undefined;
}

/** See the file's comment. */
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

  /** Every isolation level gets the strictest. */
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

/** Goes through `executeQuery`, where kysely's log listens. */
async function control(connection: KyselyConnection, sql: string): Promise<void> {
  const query = CompiledQuery.raw(sql);
  connection.control = query;
  await connection.executeQuery(query);
}

/** What kysely takes for a query, a transaction or a run of migrations. */
export class KyselyConnection implements DatabaseConnection {
  /** The driver's last statement. A program's own `begin` is the cluster's to refuse: its next query would come on another connection. */
  control: CompiledQuery | undefined;
  readonly #usual: Connection;
  #connection: Connection;
  #open: OpenTransaction | undefined;
  #migrating: Lock | undefined;
  #isReleased = false;

  constructor(connection: Connection) {
    this.#usual = connection;
    this.#connection = connection;
  }

  async executeQuery<R>(query: CompiledQuery, options?: Abortable): Promise<QueryResult<R>> {
    const { sql, parameters } = query;
    try {
      if (query === this.control && (await this.#obey(sql))) return { rows: [] };
      this.#migrating?.signal.throwIfAborted();
      const result = await this.#runner().run(sql, parameters, options?.signal);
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
    await this.#open?.tx.rollback();
  }

  #runner(): Runner {
    if (this.#isReleased)
      throw badRequest('the transaction or connection of this query is already closed');
    return this.#open ?? this.#connection;
  }

  /** A migrator that was given a transaction is alone by that one's write lock, which this lock would wait for. */
  async lockMigrations(key: string): Promise<void> {
    if (this.#open) return;
    const options = {
      waitMs: MIGRATION_TIMEOUT_MS,
      timeoutMs: MIGRATION_TIMEOUT_MS,
      ttlMs: MIGRATION_LEASE_MS,
    };
    this.#migrating = await having(this.#connection.client, 'lock').lock(key, options);
    this.#connection = new Connection(this.#usual.client, MIGRATING);
  }

  async unlockMigrations(): Promise<void> {
    await this.#migrating?.release();
    this.#migrating = undefined;
    this.#connection = this.#usual;
  }

  /** False for savepoints, which are statements of the transaction. */
  async #obey(sql: string): Promise<boolean> {
    if (sql === BEGIN || sql === BEGIN_READ_ONLY) {
      if (this.#open) throw badRequest('this connection is already in a transaction');
      this.#open = await this.#connection.begin(sql === BEGIN ? undefined : 'readonly');
      return true;
    }
    if (sql !== COMMIT && sql !== ROLLBACK) return false;
    // After a commit that fails it stays, so that no later statement runs outside of it.
    if (sql === COMMIT) await this.#open?.tx.commit();
    else {
      await this.#open?.tx.rollback();
      // Older releases of kysely roll back while queries still stand in line: those fail within this turn.
      await new Promise((resolve) => setTimeout(resolve));
    }
    this.#open = undefined;
    return true;
  }

  /** Writes, and reads in a transaction, are answered whole. */
  async #rowsOf(
    { sql, parameters, query }: CompiledQuery,
    signal: AbortSignal | undefined,
  ): Promise<AsyncIterable<Record<string, SqlValue>> | Record<string, SqlValue>[]> {
    const { client, options } = this.#connection;
    if (this.#open || query.kind !== 'SelectQueryNode' || client.stream === undefined) {
      return lastWins(await this.#runner().run(sql, parameters, signal));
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
