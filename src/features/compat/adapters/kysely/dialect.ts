/**
 * The Kysely dialect: SQLite syntax, concurrent queries, and transactional migrations under a
 * distributed lock.
 */
import {
  type DatabaseIntrospector,
  type DatabaseMetadataOptions,
  type Dialect,
  type DialectAdapter,
  type Driver,
  type Kysely,
  type MigrationLockOptions,
  type QueryCompiler,
  SqliteAdapter,
  SqliteIntrospector,
  SqliteQueryCompiler,
  type TableMetadata,
} from 'kysely';
import { type AdapterOptions, type ClientSource, checkAdapterOptions } from '../connection.ts';
import { type KyselyConnection, KyselyDriver } from './driver.ts';

/**
 * A Kysely dialect for an embedded or remote client. The constructor throws `BAD_REQUEST` for
 * invalid options.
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

  /** Called by Kysely. Creates the driver, which runs queries concurrently. */
  createDriver(): Driver {
    return new KyselyDriver(this.#source, this.#options);
  }

  /** Called by Kysely. Creates Kysely's SQLite query compiler. */
  createQueryCompiler(): QueryCompiler {
    return new SqliteQueryCompiler();
  }

  /** Called by Kysely. Creates the adapter, which runs migrations under a distributed lock. */
  createAdapter(): DialectAdapter {
    return new Adapter();
  }

  /** Called by Kysely. Creates Kysely's SQLite introspector, which omits Quorlite's own tables. */
  createIntrospector(db: Kysely<unknown>): DatabaseIntrospector {
    return new Introspector(db);
  }
}

class Introspector extends SqliteIntrospector {
  override async getTables(options?: DatabaseMetadataOptions): Promise<TableMetadata[]> {
    return (await super.getTables(options)).filter(({ name }) => !name.startsWith('quorlite_'));
  }
}

class Adapter extends SqliteAdapter {
  /** Otherwise Kysely runs queries serially. */
  override get supportsMultipleConnections(): boolean {
    return true;
  }

  /** `PRAGMA foreign_keys = OFF` lasts only for a transaction, and table rebuilds need it. */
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
