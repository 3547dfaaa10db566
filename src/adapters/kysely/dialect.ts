/** `QuorliteDialect`: SQLite's SQL for kysely, with many queries at a time, and migrations in a transaction under a lock of the cluster. */
import {
  type DatabaseIntrospector,
  type Dialect,
  type DialectAdapter,
  type Driver,
  type Kysely,
  type MigrationLockOptions,
  type QueryCompiler,
  SqliteAdapter,
  SqliteIntrospector,
  SqliteQueryCompiler,
} from 'kysely';
import { type AdapterOptions, type ClientSource, checkAdapterOptions } from '../connection.ts';
import { type KyselyConnection, KyselyDriver } from './driver.ts';

/**
 * kysely over any client, embedded or remote. Throws `BAD_REQUEST`.
 *
 * @example
 * const db = new Kysely<Database>({ dialect: new QuorliteDialect(connect(urls, { token })) });
 */
export class QuorliteDialect implements Dialect {
  readonly #source: ClientSource;
  readonly #options: AdapterOptions;

  constructor(client: ClientSource, options: AdapterOptions = {}) {
    checkAdapterOptions('QuorliteDialect', options, ['transactionMode']);
    this.#source = client;
    this.#options = options;
  }

  createDriver(): Driver {
    return new KyselyDriver(this.#source, this.#options);
  }

  createQueryCompiler(): QueryCompiler {
    return new SqliteQueryCompiler();
  }

  createAdapter(): DialectAdapter {
    return new Adapter();
  }

  createIntrospector(db: Kysely<unknown>): DatabaseIntrospector {
    return new SqliteIntrospector(db);
  }
}

class Adapter extends SqliteAdapter {
  /** Else kysely runs one query at a time. */
  override get supportsMultipleConnections(): boolean {
    return true;
  }

  /** `PRAGMA foreign_keys = OFF` holds within a transaction only, and a rebuild needs it. */
  override get supportsTransactionalDdl(): boolean {
    return true;
  }

  override acquireMigrationLock(
    db: Kysely<unknown>,
    { lockTable }: MigrationLockOptions,
  ): Promise<void> {
    return db
      .getExecutor()
      .provideConnection((one) => (one as KyselyConnection).lockMigrations(lockTable));
  }

  override releaseMigrationLock(db: Kysely<unknown>): Promise<void> {
    return db
      .getExecutor()
      .provideConnection((one) => (one as KyselyConnection).unlockMigrations());
  }
}
