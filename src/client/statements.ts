/**
 * Public types of statements: SQL, options, rows and results. They are separate from `contract.ts`
 * so that the clients of modules can import them without a cycle.
 */
import type { Consistency } from '../node/contract.ts';
import type { HeldLock } from '../wire/held-lock.ts';
import type { Column } from '../wire/result.ts';
import type { SqlInput, SqlValue } from '../wire/value.ts';
import type { Decode } from './decode.ts';
import type { CacheChoice } from './live/contract.ts';

/**
 * How integers are returned. `auto` returns a `number`, or a `bigint` if a number would lose
 * precision. `number` rounds such integers. `bigint` returns every integer as a `bigint`.
 */
export type IntegerMode = 'number' | 'bigint' | 'auto';

/** Options of every call. */
export interface CallOptions {
  /**
   * Cancels the call, which rejects with `ABORTED`. A write that was already sent may still be
   * applied.
   */
  readonly signal?: AbortSignal | undefined;
  /** Timeout in milliseconds, including retries. Default: the client's `timeoutMs` (10,000). See `waitForLongWrites`. */
  readonly timeoutMs?: number | undefined;
  /**
   * Whether the timeout restarts for as long as the cluster runs a long write, whether this call's or another. Default:
   * `true` unless the call or the client sets `timeoutMs`.
   */
  readonly waitForLongWrites?: boolean | undefined;
}

/** Options of calls that return rows. */
export interface DecodeOptions {
  /**
   * Converts values by the declared type of their column: DATE, DATETIME and TIMESTAMP to `Date`,
   * BOOLEAN to `boolean`, JSON to the parsed value, UUID to a string. Rows in array format are not
   * converted. Default: `false`.
   */
  readonly decode?: Decode | undefined;
}

/** Options of writes that can require a distributed lock. */
export interface FencingOptions extends CallOptions {
  /** Fails the write with `LOCK_LOST`, and applies nothing, unless this lock is still held when the write is applied. */
  readonly lock?: HeldLock | undefined;
}

/** Options of SQL writes. */
export interface WriteOptions extends FencingOptions {
  /**
   * Raises the step limit from `hardSteps` to `slowSteps` on a leader without worker threads.
   * Elsewhere long writes need no option.
   */
  readonly slow?: boolean | undefined;
}

/** Options of writes that return rows. */
export interface ExecuteOptions extends WriteOptions, DecodeOptions {
  /**
   * Returns rows as objects (default) or as arrays. Arrays preserve column order and allow
   * duplicate column names.
   */
  readonly format?: 'objects' | 'arrays' | undefined;
}

/** Options that set the consistency of a read. */
export interface FreshnessOptions extends CallOptions {
  /** The read consistency level. Default: `'linearizable'`. */
  readonly consistency?: Consistency | undefined;
  /**
   * Makes the read wait until the node has applied this log index, such as the `index` of another
   * client's write. Use it with `'session'`; `'stale'` reads do not wait.
   */
  readonly minIndex?: number | undefined;
}

/** Options of every read. */
export interface ReadOptions extends FreshnessOptions {
  /** How integers are returned. Default: the client's setting. */
  readonly integers?: IntegerMode | undefined;
}

/** Options of `query` and its variants. */
export interface QueryOptions extends ReadOptions, DecodeOptions {
  /**
   * Stores the result in the client's query cache, and reuses it until one of its tables changes.
   * Default: `false`, unless the cache is configured with `byDefault`.
   */
  readonly cache?: CacheChoice | undefined;
}

/** The options `O` with `format: 'arrays'`. */
export type AsArrays<O> = O & { readonly format: 'arrays' };

/**
 * A row as an object, keyed by column name. A result with duplicate column names fails with
 * `BAD_REQUEST`; a write fails before it changes anything. Rename the columns with AS, or request
 * arrays (`queryRaw`, `format: 'arrays'`).
 */
export type Row = { readonly [column: string]: SqlValue };

/** The result of a write statement. */
export interface ExecuteResult<T = Row> {
  /** The number of rows that the statement inserted, updated or deleted. */
  readonly rowsAffected: number;
  /** The rowid of the last inserted row. */
  readonly lastInsertRowid: number | bigint;
  /** The rows of the `RETURNING` clause; empty if there is none. */
  readonly rows: T[];
  /** The names and declared types of the returned columns. */
  readonly columns: readonly Column[];
  /** The log index of the write. Pass it as `minIndex` to read this write from another client. */
  readonly index: number;
  /** Only in offline mode, where this result is provisional: the cluster's result. */
  readonly confirmed?: Promise<ExecuteResult<T>>;
}

/** A SQL statement or fragment with its parameters, created by the {@link sql} tag. */
export interface Sql {
  /** The SQL, with a `?` for each parameter. */
  readonly sql: string;
  /** The parameter values, in order. */
  readonly params: readonly SqlInput[];
}

/** SQL with a row type, written as ``sql<User>`…` ``. */
export interface TypedSql<T> extends Sql {
  /** Carries the row type for the type checker. It does not exist at run time. */
  readonly '~row'?: T;
}

/** A statement whose rows have the type `T`. */
export type Query<T> = string | TypedSql<T>;
