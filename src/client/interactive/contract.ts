/** What `db.begin()` takes and gives: an interactive transaction. */
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import type { Params, SqlValue } from '../../wire/value.ts';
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
} from '../statements.ts';

/** Options of `begin`. `timeoutMs` and `decode` hold for each of its calls; `signal` rolls it back. */
export interface BeginOptions extends WriteOptions, DecodeOptions {
  /**
   * `deferred` (default) reads a snapshot and takes the write lock at its first write, which fails with `CONFLICT` if what it has
   * read has changed. `immediate` waits for the lock at once. `readonly` never takes it.
   */
  readonly mode?: TransactionMode | undefined;
}

/** Options of a statement in a transaction. One that is aborted or not answered in time ends the transaction. */
export interface StatementOptions extends Omit<ExecuteOptions, 'slow'> {
  readonly integers?: IntegerMode | undefined;
}

type RowOptions = Omit<StatementOptions, 'format'>;
type Asked<T> = [sql: Query<T>, params?: Params | undefined, options?: RowOptions | undefined];

/**
 * A transaction whose statements answer at once and see each other. Calls run in the order in which they are made. A statement that
 * fails is undone and leaves the transaction open, as in SQLite. The `index` of its results is 0: nothing is in the log yet.
 */
export interface InteractiveTransaction {
  /** False once it is known to have ended: by `commit`, `rollback`, or an error that rolled it back. */
  readonly isOpen: boolean;
  /** Any one statement, also SAVEPOINT, RELEASE and ROLLBACK TO. */
  execute(
    sql: string | Sql,
    params: Params | undefined,
    options: AsArrays<StatementOptions>,
  ): Promise<ExecuteResult<SqlValue[]>>;
  execute<T = Row>(
    sql: Query<T>,
    params?: Params,
    options?: StatementOptions,
  ): Promise<ExecuteResult<T>>;
  query<T = Row>(...asked: Asked<T>): Promise<T[]>;
  queryOne<T = Row>(...asked: Asked<T>): Promise<T>;
  queryOptional<T = Row>(...asked: Asked<T>): Promise<T | undefined>;
  queryValue<T = SqlValue>(...asked: Asked<unknown>): Promise<T>;
  queryColumn<T = SqlValue>(...asked: Asked<unknown>): Promise<T[]>;
  /** A script without parameters. It stops at its first error; the statements before that stay in the transaction. */
  batch(
    sql: string,
    options: AsArrays<StatementOptions>,
  ): Promise<{ readonly results: readonly ExecuteResult<SqlValue[]>[] }>;
  batch(
    sql: string,
    options?: StatementOptions,
  ): Promise<{ readonly results: readonly ExecuteResult[] }>;
  savepoint(name: string): Promise<void>;
  /** Undoes what came after the savepoint, which stays. */
  rollbackTo(name: string): Promise<void>;
  release(name: string): Promise<void>;
  /** Makes it durable on a majority, once, however often that is retried. It has ended afterwards, also when this fails. */
  commit(options?: CallOptions): Promise<{ readonly index: number }>;
  /** Never fails, and does nothing when the transaction has ended. */
  rollback(): Promise<void>;
  /** Rolls back what was not committed. */
  [Symbol.asyncDispose](): Promise<void>;
}
