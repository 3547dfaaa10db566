/** The client: one interface, embedded in a node or remote. */

import type { ImportInput, ImportOptions, ImportResult } from '../import/contract.ts';
import type { Cache, CacheOptions } from '../modules/cache/client.ts';
import type { ChangeFeed } from '../modules/changes/client.ts';
import type { Counter, CounterEntry } from '../modules/counters/client.ts';
import type { LeadOptions, Lock, LockEntry, LockOptions } from '../modules/locks/client.ts';
import type { HeldLock } from '../modules/locks/held.ts';
import type { ModulePart } from '../modules/parts.ts';
import type { Tokens } from '../modules/tokens/client.ts';
import type { Topics } from '../modules/topics/client.ts';
import type { Webhooks } from '../modules/webhooks/client.ts';
import type { BackupEntry } from '../node/backup-contract.ts';
import type { ClusterStatus, Consistency, Metric } from '../node/contract.ts';
import type {
  RestoreRequest,
  RestoreResult,
  Verification,
  VerifyRequest,
} from '../node/restore-contract.ts';
import type { ExportForm } from '../wire/export-form.ts';
import type { ListOptions } from '../wire/module-operation.ts';
import type { Guard, Migration, Statement } from '../wire/operation.ts';
import type { Column } from '../wire/result.ts';
import type { Params, SqlValue } from '../wire/value.ts';
import type { BeginOptions, InteractiveTransaction } from './interactive/contract.ts';
import type { CacheChoice, FollowOptions, LiveQuery, QueryCache } from './live/contract.ts';
import type {
  AsArrays,
  CallOptions,
  DecodeOptions,
  ExecuteOptions,
  ExecuteResult,
  IntegerMode,
  Query,
  Row,
  Sql,
  WriteOptions,
} from './statements.ts';

export type * from './statements.ts';

/** What an export holds, how it is written, and how fresh it is. */
export interface ExportOptions extends ExportForm, FreshnessOptions {}

/** Options of `txn`. */
export interface TxnOptions extends ExecuteOptions {
  readonly guard?: Guard | undefined;
  /** Fails with `LOCK_LOST` unless the lock is held when the transaction takes effect. */
  readonly lock?: HeldLock | undefined;
}

/** Options of `batch`. */
export interface BatchOptions extends ExecuteOptions {
  /** All or nothing (default); false lets each statement stand alone. */
  readonly atomic?: boolean | undefined;
}

/** How fresh an answer must be. */
export interface FreshnessOptions extends CallOptions {
  /** Default `linearizable`. */
  readonly consistency?: Consistency | undefined;
  readonly minIndex?: number | undefined;
}

/** Options of reads. */
export interface ReadOptions extends FreshnessOptions {
  readonly integers?: IntegerMode | undefined;
}

/** Options of queries. */
export interface QueryOptions extends ReadOptions, DecodeOptions {
  /** Keeps the rows in the client's query cache, and takes them from there for as long as their tables do not change. */
  readonly cache?: CacheChoice | undefined;
}

/** Options of `live`. `consistency`, `minIndex` and `timeoutMs` are those of the first rows; `signal` ends the loop with `ABORTED`. */
export interface LiveOptions extends ReadOptions, FollowOptions, DecodeOptions {}

/** Options of `run`. */
export interface RunOptions extends ExecuteOptions, FreshnessOptions {}

/** What `run` did. */
export interface RunResult<T = Row> extends ExecuteResult<T> {
  /** It went through the log. Else `index` is the one that the read saw. */
  readonly wrote: boolean;
}

/** What became of each statement of a batch; errors stand among the results only with `atomic: false`. */
export interface BatchResult<T = Row> {
  readonly results: readonly (ExecuteResult<T> | { readonly error: Error })[];
  readonly index: number;
}

/**
 * Reads and buffered writes inside `transaction`. A read of a table that a write before it changes is refused with
 * `BAD_REQUEST`: it could not see the change.
 */
export interface Transaction {
  query<T = Row>(sql: Query<T>, params?: Params): Promise<T[]>;
  queryOne<T = Row>(sql: Query<T>, params?: Params): Promise<T>;
  queryOptional<T = Row>(sql: Query<T>, params?: Params): Promise<T | undefined>;
  /** Buffered; runs at commit. */
  execute(sql: string | Sql, params?: Params): void;
}

/**
 * A cluster as an application sees it; the same inside a node (`node.client`) and outside (`connect`). Calls reject with
 * `QuorliteError`, whose `outcome` says what is known of a write that failed.
 *
 * People who come from hiqlite find `query_map` and `query_as` as `query`, and `execute_returning` as `execute`.
 *
 * @example
 * await db.execute('INSERT INTO users (name) VALUES (?)', ['ada']);
 * const users = await db.query<User>('SELECT * FROM users');
 */
export interface Client extends ChangeFeed, Topics {
  execute(
    sql: string | Sql,
    params: Params | undefined,
    options: AsArrays<ExecuteOptions>,
  ): Promise<ExecuteResult<SqlValue[]>>;
  execute<T = Row>(
    sql: Query<T>,
    params?: Params,
    options?: ExecuteOptions,
  ): Promise<ExecuteResult<T>>;
  query<T = Row>(sql: Query<T>, params?: Params, options?: QueryOptions): Promise<T[]>;
  /** Exactly one row, else `NO_ROWS` or `TOO_MANY_ROWS`. */
  queryOne<T = Row>(sql: Query<T>, params?: Params, options?: QueryOptions): Promise<T>;
  /** One row or none, else `TOO_MANY_ROWS`. */
  queryOptional<T = Row>(
    sql: Query<T>,
    params?: Params,
    options?: QueryOptions,
  ): Promise<T | undefined>;
  /** The first column of exactly one row, else `NO_ROWS` or `TOO_MANY_ROWS`. */
  queryValue<T = SqlValue>(sql: string | Sql, params?: Params, options?: QueryOptions): Promise<T>;
  /** The first column of all rows. */
  queryColumn<T = SqlValue>(
    sql: string | Sql,
    params?: Params,
    options?: QueryOptions,
  ): Promise<T[]>;
  /** Any one statement: as a read if it only reads, else as a write. */
  run(
    sql: string | Sql,
    params: Params | undefined,
    options: AsArrays<RunOptions>,
  ): Promise<RunResult<SqlValue[]>>;
  run<T = Row>(sql: Query<T>, params?: Params, options?: RunOptions): Promise<RunResult<T>>;
  /** Columns, rows as arrays and the index, as they came. */
  queryRaw(
    sql: string | Sql,
    params?: Params,
    options?: QueryOptions,
  ): Promise<{
    columns: readonly Column[];
    rows: SqlValue[][];
    index: number;
    lagMs: number | null;
  }>;
  /** Rows as they come; stops the read when the loop is left. */
  stream<T = Row>(
    sql: Query<T>,
    params?: Params,
    options?: ReadOptions & DecodeOptions,
  ): AsyncIterable<T>;
  /**
   * The rows of a query, and again whenever they have changed. The loop goes on over failures of nodes; a slow one skips results.
   *
   * @example
   * for await (const rows of db.live<Todo>('SELECT * FROM todos', [], { key: 'id' })) render(rows);
   */
  live(
    sql: string | Sql,
    params: Params | undefined,
    options: AsArrays<LiveOptions>,
  ): LiveQuery<SqlValue[]>;
  live<T = Row>(sql: Query<T>, params?: Params, options?: LiveOptions): LiveQuery<T>;
  /** Options and statistics of what queries with `cache` keep. */
  readonly queryCache: QueryCache;
  /** All or nothing; results in the order of the statements. Counters and entries of caches among them answer a row. */
  txn(
    statements: readonly (Statement | Sql | ModulePart)[],
    options: AsArrays<TxnOptions>,
  ): Promise<ExecuteResult<SqlValue[]>[]>;
  txn(
    statements: readonly (Statement | Sql | ModulePart)[],
    options?: TxnOptions,
  ): Promise<ExecuteResult[]>;
  /**
   * Begins a transaction by SQLite's rules: statements answer at once, and other writes wait while it holds the write lock.
   *
   * @example
   * await using tx = await db.begin();
   * const id = await tx.queryValue('INSERT INTO orders DEFAULT VALUES RETURNING id');
   * await tx.execute('INSERT INTO items (order_id) VALUES (?)', [id]);
   * await tx.commit();
   */
  begin(options?: BeginOptions): Promise<InteractiveTransaction>;
  /** Reads one snapshot, buffers writes, commits with a guard; a `CONFLICT` runs `body` again, a bounded number of times. */
  transaction<T>(
    body: (tx: Transaction) => Promise<T>,
    options?: WriteOptions & DecodeOptions,
  ): Promise<T>;
  batch(sql: string, options: AsArrays<BatchOptions>): Promise<BatchResult<SqlValue[]>>;
  batch(sql: string, options?: BatchOptions): Promise<BatchResult>;
  /**
   * Applies the migrations that are new, in the order of their ids. On Node, Deno and Bun also from a folder, given as its
   * path: files named `1_create_users.sql`.
   */
  migrate(
    migrations: readonly Migration[] | string,
    options?: CallOptions,
  ): Promise<{ applied: readonly { id: number; name: string }[]; current: number }>;
  readonly webhooks: Webhooks;
  /** Tokens with rights, for admins. */
  readonly tokens: Tokens;
  /** Takes, lists and downloads backups; for admins. */
  readonly backups: Backups;
  /** The counter with a name. */
  counter(name: string): Counter;
  /**
   * Counters by their names, up to 100 unless `limit` says otherwise.
   *
   * @example
   * const tries = await db.counters({ prefix: 'tries:' });
   * const more = await db.counters({ prefix: 'tries:', after: tries.at(-1)?.name });
   */
  counters(options?: ListOptions & ReadOptions): Promise<CounterEntry[]>;
  /**
   * The cache with a name. `T` is what its values are: bytes, or what JSON can hold.
   *
   * @example
   * await db.cache<Session>('sessions').set(id, { user: 7 }, { ttlMs: 3_600_000 });
   */
  cache<T = unknown>(name: string, options?: CacheOptions): Cache<T>;
  /**
   * Waits for a lock, which one client in the cluster holds at a time, in the order in which they asked. It is renewed until it is
   * released; when its holder dies, the next one gets it.
   *
   * @example
   * await using lock = await db.lock('invoice:7', { waitMs: 5_000 });
   * await db.txn([{ sql: 'UPDATE invoices SET paid = 1 WHERE id = 7' }], { lock });
   */
  lock(key: string, options?: LockOptions): Promise<Lock>;
  /** Waits for one of so many permits: a lock that several hold at a time, each with its own token and lease. */
  semaphore(key: string, permits: number, options?: LockOptions): Promise<Lock>;
  /**
   * Leader election: of all who call this with one key, one runs `work` at a time. It has to end when the `signal` of its lock fires;
   * whoever has lost the lead stands again. Settles as the first `work` does that ends without having lost it.
   */
  lead<T>(key: string, work: (lock: Lock) => T | Promise<T>, options?: LeadOptions): Promise<T>;
  /** Locks that are held, by their keys, up to 100 unless `limit` says otherwise: by whom, for how long, and who waits. */
  locks(options?: ListOptions & ReadOptions): Promise<LockEntry[]>;
  readonly settings: {
    get(options?: CallOptions): Promise<{ [name: string]: number }>;
    set(
      patch: { readonly [name: string]: number },
      options?: CallOptions,
    ): Promise<{ [name: string]: number }>;
  };
  readonly cluster: {
    status(options?: CallOptions): Promise<ClusterStatus>;
    add(
      member: { id: number; url: string; voter?: boolean },
      options?: CallOptions,
    ): Promise<ClusterStatus>;
    remove(id: number, options?: CallOptions): Promise<ClusterStatus>;
    promote(id: number, options?: CallOptions): Promise<ClusterStatus>;
    transfer(to?: number, options?: CallOptions): Promise<ClusterStatus>;
  };
  /** Takes a checkpoint on the node that answers. */
  snapshot(options?: CallOptions): Promise<{ index: number }>;
  /**
   * The database or some tables, consistent at one index: a plain SQLite file, unless `format` says otherwise.
   * `consistency: 'stale'` takes what the node that answers has, also without a quorum.
   */
  export(options?: ExportOptions): AsyncIterable<Uint8Array>;
  /**
   * Brings in a SQLite file, a dump, SQL, CSV or TSV: all of it, or nothing. When it breaks off, the same call goes on from there.
   *
   * @example
   * const { tables } = await db.import(createReadStream('app.db'));
   */
  import(input: ImportInput, options?: ImportOptions): Promise<ImportResult>;
  /** Deletes what an unfinished import has loaded; false when there is none. */
  discardImport(options?: CallOptions): Promise<boolean>;
  status(options?: CallOptions): Promise<ClusterStatus>;
  metrics(options?: CallOptions): Promise<readonly Metric[]>;
  /** Resolves when the cluster can serve. */
  ready(options?: CallOptions): Promise<void>;
  close(): Promise<void>;
}

/** The backups that the nodes are configured to write. `db.status()` says how they are doing. */
export interface Backups {
  /** Takes a full copy now, and answers with the backup that holds it. Waits an hour unless `timeoutMs` is given. */
  create(options?: CallOptions): Promise<BackupEntry>;
  /** Resolves when every write that was acknowledged before is in the backup `name`. */
  flush(options?: CallOptions): Promise<{ readonly name: string; readonly index: number }>;
  /** All at the configured place, also those of other clusters; the newest comes last. */
  list(options?: CallOptions): Promise<BackupEntry[]>;
  /**
   * The newest copy of a backup and the log behind it, as a tar file; what is encrypted stays so.
   *
   * @example
   * await writeFile('backup.tar', db.backups.download(name));
   */
  download(name: string, options?: CallOptions): AsyncIterable<Uint8Array>;
  /** A node replays a backup and compares its hash with the recorded one. Waits as long as `create`. */
  verify(options?: VerifyRequest & CallOptions): Promise<Verification>;
  /**
   * Replaces the database, counters, durable caches and topics by those of a backup, in one entry. Writes are refused while that is
   * prepared. Waits as long as `create`.
   *
   * @example
   * const { undo } = await db.backups.restore({ at: '10m ago' });
   * await db.backups.restore(undo);
   */
  restore(options: RestoreRequest & CallOptions): Promise<RestoreResult>;
}
