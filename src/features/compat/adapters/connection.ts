import {
  checkOptions,
  createCallLimits,
  freshness,
  ON_SIZE,
  type SizeListener,
} from '../../../client/call-options.ts';
import type {
  AsArrays,
  CallOptions,
  Client,
  ExecuteOptions,
  ExecuteResult,
  RunOptions,
} from '../../../client/contract.ts';
import type { InteractiveTransaction } from '../../../client/interactive/contract.ts';
import { MANAGED, RETURNED, type Returned } from '../../../client/interactive/retries.ts';
import { StatementWatch } from '../../../client/interactive/statement-watch.ts';
import type { SqlClient } from '../../../client/remote/sql-client.ts';
import { createRun, forRead } from '../../../client/run.ts';
import type { Consistency } from '../../../node/contract.ts';
import { mayRead } from '../../../sql/may-read.ts';
import { DEADLINE_OPTIONS } from '../../../util/deadline.ts';
import { amendError, badRequest, QuorliteError } from '../../../util/error.ts';
import type { Statement } from '../../../wire/operation.ts';
import { MODES, type TransactionMode } from '../../../wire/transaction-steps.ts';
import type { SqlInput, SqlValue } from '../../../wire/value.ts';
import { bindDeferred } from './number-binding.ts';

/**
 * Any Quorlite client. A client from `connectSql` has no interactive transactions, streams or
 * migrations.
 */
export type AnyClient = Pick<
  SqlClient,
  'execute' | 'queryRaw' | 'txn' | 'batch' | 'status' | 'close'
> &
  Partial<Pick<Client, 'begin' | 'stream' | 'lock' | 'migrate' | 'export'>>;

/** Options of every adapter. */
export interface StatementDefaults {
  /** The consistency level of reads outside transactions. Default: `'linearizable'`. */
  readonly consistency?: Consistency | undefined;
  /** The timeout of each statement in milliseconds. Default: the client's `timeoutMs`. */
  readonly timeoutMs?: number | undefined;
  /** Whether that timeout restarts while a long write runs. Default: `true` unless a `timeoutMs` is set. */
  readonly waitForLongWrites?: boolean | undefined;
  /** Raises the step limit of writes on a leader that has no worker threads. Default: `false`. */
  readonly slow?: boolean | undefined;
}

/** Options of the adapters that support interactive transactions. */
export interface AdapterOptions extends StatementDefaults {
  /**
   * The mode of transactions. Default: `'immediate'`, which waits for other writers and therefore
   * never conflicts. `'concurrent'` runs transactions side by side, and a commit can conflict: Drizzle then runs the
   * callback again. For Kysely and Prisma, use `ConcurrentKysely` and `withConcurrentTransactions`, which do so too.
   */
  readonly transactionMode?: TransactionMode | undefined;
}

export type ArrayResult = ExecuteResult<SqlValue[]>;

/** The client validates the parameters. */
export interface OrmStatement {
  readonly sql: string;
  readonly params: readonly unknown[];
}

/** Runs statements, either on the cluster or inside a transaction. */
export interface Runner {
  /** Set in a transaction. An adapter adds the promise of each statement, as close to the application as it can. */
  readonly watch?: StatementWatch;
  run(sql: string, params: readonly unknown[], signal?: AbortSignal): Promise<ArrayResult>;
}

/**
 * A batch of up to this many reads is sent concurrently. The results are used if all reads saw the
 * same log index.
 */
const MAX_CONCURRENT_READS = 64;
/**
 * Errors after which a batch runs as a write: a statement writes, or the snapshot was lost in a
 * failover or is unsupported.
 */
const NEEDS_LOG: readonly string[] = ['SQL_READ_ONLY', 'TRANSACTION_ENDED', 'NOT_SUPPORTED'];

/**
 * Throws `BAD_REQUEST` for unknown or invalid options. `own` lists the options besides
 * `StatementDefaults`.
 */
export function checkAdapterOptions(
  what: string,
  options: AdapterOptions,
  own: readonly string[],
): void {
  checkOptions(what, options, [...own, 'consistency', ...DEADLINE_OPTIONS, 'slow']);
  freshness(options);
  if (options.timeoutMs !== undefined) createCallLimits(options.timeoutMs);
  if (MODES.includes(options.transactionMode ?? 'immediate')) return;
  throw badRequest("transactionMode must be 'immediate', 'deferred', 'readonly' or 'concurrent'");
}

/** Throws `NOT_SUPPORTED` if the client lacks the method `call`. */
export function requireMethod<K extends keyof AnyClient>(
  client: AnyClient,
  call: K,
): Pick<Client, K | 'queryRaw'> {
  if (client[call] !== undefined) return client as Client;
  throw new QuorliteError('NOT_SUPPORTED', `this client does not support ${call}()`, {
    hint: "use connect() from 'quorlite/client'",
  });
}

/** A client with an adapter's options. It is stateless, so statements may run concurrently. */
export class Connection implements Runner {
  readonly client: AnyClient;
  readonly options: AdapterOptions;
  readonly #run: Client['run'];
  readonly #forRun: AsArrays<RunOptions>;
  readonly #forWrites: AsArrays<ExecuteOptions> & SizeListener;

  constructor(
    client: AnyClient,
    options: AdapterOptions & SizeListener & { readonly minIndex?: number },
  ) {
    if (typeof client?.queryRaw !== 'function') {
      throw badRequest('an adapter needs a client: pass connect(urls) or node.client');
    }
    const { consistency, timeoutMs, waitForLongWrites, slow, minIndex } = options;
    this.client = client;
    this.options = options;
    this.#run = createRun(client.queryRaw, client.execute, 'auto');
    this.#forWrites = { timeoutMs, waitForLongWrites, slow, format: 'arrays' };
    this.#forRun = { ...this.#forWrites, consistency, minIndex };
    if (options[ON_SIZE]) this.#forWrites = { ...this.#forWrites, [ON_SIZE]: options[ON_SIZE] };
  }

  run(sql: string, params: readonly unknown[], signal?: AbortSignal): Promise<ArrayResult> {
    const isWrite = !mayRead(sql);
    const defaults = isWrite ? this.#forWrites : this.#forRun;
    const options = signal === undefined ? defaults : { ...defaults, signal };
    const send = isWrite ? this.client.execute : this.#run;
    return send(sql, params as SqlInput[], options);
  }

  /**
   * Runs statements in one transaction. A batch of only reads needs neither a log entry nor the
   * write right.
   */
  async atomically(statements: readonly OrmStatement[]): Promise<ArrayResult[]> {
    const list = statements.map(({ sql, params }) => ({ sql, params: params as SqlInput[] }));
    const isRead = list.every(({ sql }) => mayRead(sql) && !/foreign_keys/i.test(sql));
    const read = isRead && (await this.#read(list));
    if (read) return read;
    return this.client.txn(list, this.#forWrites);
  }

  /** Sends statements unchanged, as one atomic write. */
  writeAll(statements: readonly Statement[], signal?: AbortSignal): Promise<ArrayResult[]> {
    const list = statements.map(({ sql, params }) => ({ sql, params }));
    return this.client.txn(list, { ...this.#forWrites, signal });
  }

  /** Runs a script atomically, and returns the result of each statement. */
  async script(sql: string): Promise<readonly ArrayResult[]> {
    // Only a batch that is not atomic has errors among its results.
    return (await this.client.batch(sql, this.#forWrites)).results as readonly ArrayResult[];
  }

  /** With `locks`, a concurrent transaction takes the write lock. */
  async begin(
    mode?: TransactionMode,
    { locks = false }: { locks?: boolean } = {},
  ): Promise<OpenTransaction> {
    const { transactionMode = 'immediate', timeoutMs, waitForLongWrites, slow } = this.options;
    const options = {
      mode: mode ?? transactionMode,
      timeoutMs,
      waitForLongWrites,
      slow,
      // An immediate transaction holds the lock before its callback starts, which may also read outside it.
      [MANAGED]: (mode ?? transactionMode) === 'immediate' ? undefined : { locks },
    };
    return new OpenTransaction(await requireMethod(this.client, 'begin').begin(options));
  }

  /** Returns null if the batch must run as a write. */
  async #read(list: readonly OrmStatement[]): Promise<ArrayResult[] | null> {
    const read = async ({ sql, params }: OrmStatement): Promise<ArrayResult> => {
      const result = await this.client.queryRaw(sql, params as SqlInput[], forRead(this.#forRun));
      const { columns, rows, index } = result;
      return { rowsAffected: 0, lastInsertRowid: 0, columns, rows, index };
    };
    try {
      if (list.length <= MAX_CONCURRENT_READS) {
        const results = await Promise.all(list.map(withStatementIndex(read)));
        if (results.every(({ index }) => index === results[0]!.index)) return results;
      }
      return this.client.begin === undefined ? null : await this.#readSnapshot(list);
    } catch (error) {
      if (NEEDS_LOG.includes((error as QuorliteError).code)) return null;
      throw error;
    }
  }

  async #readSnapshot(given: readonly OrmStatement[]): Promise<ArrayResult[]> {
    const list = await bindDeferred(this, given);
    const open = await this.begin('readonly');
    try {
      const results = await Promise.all(
        list.map(withStatementIndex(({ sql, params }) => open.run(sql, params))),
      );
      const { index } = await open.tx.commit();
      return results.map((result) => ({ ...result, index }));
    } finally {
      await open.tx.rollback();
    }
  }
}

/** Adds the position of the failed statement to errors, as `txn` does. */
function withStatementIndex(read: (statement: OrmStatement) => Promise<ArrayResult>) {
  return (one: OrmStatement, statement: number): Promise<ArrayResult> =>
    read(one).catch((error) => Promise.reject(amendError(error, { statement })));
}

export class OpenTransaction implements Runner {
  readonly tx: InteractiveTransaction;
  readonly watch: StatementWatch = new StatementWatch(
    () => new Promise((next) => setTimeout(next)),
  );

  constructor(tx: InteractiveTransaction) {
    this.tx = tx;
  }

  /** Commits after an ORM's callback has returned, or rolls back if a statement has failed unhandled. */
  async finish(): Promise<void> {
    await this.watch.finish().catch((error) => this.rollback().then(() => Promise.reject(error)));
    const options: CallOptions & Returned = { [RETURNED]: true };
    await this.tx.commit(options);
  }

  rollback(): Promise<void> {
    this.watch.close();
    return this.tx.rollback();
  }

  run(sql: string, params: readonly unknown[], signal?: AbortSignal): Promise<ArrayResult> {
    return this.tx.execute(sql, params as SqlInput[], { format: 'arrays', signal });
  }
}

/**
 * Kysely and Prisma hide the connection of a transaction, so their `addToCommit` reaches it with this raw query. The
 * adapter consumes it.
 */
export const ADD_TO_COMMIT = 'ADD TO COMMIT';

export function outsideTransaction(): QuorliteError {
  return badRequest(
    'addToCommit needs the object of an open transaction',
    "nothing was applied; pass the argument of the transaction's callback",
  );
}

/**
 * A client, which you close yourself, or a function that creates a client, which the ORM closes
 * when it shuts down.
 */
export type ClientSource = AnyClient | (() => AnyClient | Promise<AnyClient>);

/** `close` closes the client only if the source is a function that created it. */
export async function openSource(
  source: ClientSource,
  options: AdapterOptions,
): Promise<{ connection: Connection; close(): Promise<void> }> {
  const isOwn = typeof source === 'function';
  const connection = new Connection(isOwn ? await source() : source, options);
  return { connection, close: async () => (isOwn ? connection.client.close() : undefined) };
}
