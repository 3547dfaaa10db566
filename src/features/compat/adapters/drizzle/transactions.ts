/** The transactions of both Drizzle drivers, including retries and savepoints. */
import { checkOptions } from '../../../../client/call-options.ts';
import type { CommitOperation } from '../../../../client/interactive/contract.ts';
import { ATTEMPTS } from '../../../../client/interactive/retries.ts';
import { badRequest } from '../../../../util/error.ts';
import { retry } from '../../../../util/retry.ts';
import type { TransactionMode } from '../../../../wire/transaction-steps.ts';
import type { Connection, OpenTransaction } from '../connection.ts';
import { SqliteError, throwAsSqlite } from '../sqlite-error.ts';

/** Options of `db.transaction`. */
export interface TransactionConfig {
  /**
   * The transaction mode. `exclusive` is the same as `immediate`. Default: the adapter's
   * `transactionMode`.
   */
  readonly behavior?: TransactionMode | 'exclusive';
  /**
   * How many times to run the callback again after a conflict or a leader change, if nothing was
   * applied. Default: 3 for a concurrent transaction, whose third attempt takes the write lock, and otherwise 0.
   */
  readonly retries?: number;
}

/** Commits when `body` returns, and rolls back when it throws. Each attempt has its own scope. */
export async function runTransaction<T>(
  connection: Connection,
  config: TransactionConfig,
  body: (scope: TransactionScope) => Promise<T>,
): Promise<T> {
  if (Object(config).lock !== undefined)
    throw badRequest(
      "transaction has no option 'lock': call tx.addToCommit({ lock }) in the callback",
    );
  checkOptions('transaction', config, ['behavior', 'retries']);
  const { behavior = connection.options.transactionMode } = config;
  const { retries = behavior === 'concurrent' ? ATTEMPTS.total - 1 : 0 } = config;
  if (!Number.isInteger(retries) || retries < 0)
    throw badRequest('retries must be a non-negative integer');
  let mode = behavior === 'exclusive' ? 'immediate' : behavior;

  async function attempt(locks: boolean): Promise<T> {
    const open = await connection.begin(mode, { locks }).catch(throwAsSqlite);
    try {
      const result = await body(new TransactionScope(open, 0));
      await open.finish().catch(throwAsSqlite);
      return result;
    } finally {
      await open.rollback();
    }
  }

  return retry(
    (number) => attempt(number > ATTEMPTS.withoutLock),
    ({ error, attempts }) => {
      const failure = [error, (error as Error | null)?.cause].find(
        (one) => one instanceof SqliteError,
      );
      if (attempts > retries || !failure?.retryable || failure.outcome !== 'not-applied')
        throw error;
      // The transaction is now known to write. With the write lock it cannot conflict again.
      if (failure.cause.code === 'CONFLICT' && mode === 'deferred') mode = 'immediate';
    },
  );
}

/** A transaction, or a savepoint in it. */
export class TransactionScope {
  readonly open: OpenTransaction;
  readonly depth: number;
  /**
   * The number of running nested transactions, and whether they overlapped. If so, a savepoint also
   * covers writes of the others.
   */
  #running = 0;
  #overlapped = false;

  constructor(open: OpenTransaction, depth: number) {
    this.open = open;
    this.depth = depth;
  }

  addToCommit(operation: CommitOperation): Promise<void> {
    const { watch, tx } = this.open;
    return watch.add(tx.addToCommit(operation).catch(throwAsSqlite));
  }

  /** Runs `body` in a savepoint. */
  nested<T>(body: (scope: TransactionScope) => Promise<T>): Promise<T> {
    return this.open.watch.add(this.#nested(body));
  }

  async #nested<T>(body: (scope: TransactionScope) => Promise<T>): Promise<T> {
    const { open, depth } = this;
    const name = `sp${depth}`;
    this.#overlapped = this.#running++ > 0;
    await open.tx.savepoint(name).catch(throwAsSqlite);
    try {
      return await body(new TransactionScope(open, depth + 1));
    } catch (error) {
      // If the savepoint cannot be rolled back in isolation, nothing may be committed.
      if (this.#overlapped) await open.rollback();
      else await open.tx.rollbackTo(name).catch(() => open.rollback());
      throw error;
    } finally {
      this.#running--;
      if (open.tx.isOpen) await open.tx.release(name).catch(throwAsSqlite);
    }
  }
}
