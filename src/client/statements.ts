/** What a statement of a client takes and gives, in a transaction or outside: its text, options, rows and result. */
import type { Column } from '../wire/result.ts';
import type { SqlInput, SqlValue } from '../wire/value.ts';
import type { Decode } from './decode.ts';

/** How integers come out: `auto` gives a bigint only when a number would lose digits. */
export type IntegerMode = 'number' | 'bigint' | 'auto';

/** Options of every call. */
export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /** Default 10,000. */
  readonly timeoutMs?: number | undefined;
}

/** Options of calls that give rows. */
export interface DecodeOptions {
  /** Gives columns declared DATE, DATETIME, TIMESTAMP, JSON, BOOLEAN or UUID as what they stand for. Rows as arrays stay as stored. */
  readonly decode?: Decode | undefined;
}

/** Options of writes. */
export interface WriteOptions extends CallOptions {
  /** Meant to run long (an index on a big table): raises the step limit. */
  readonly slow?: boolean | undefined;
}

/** Options of writes whose rows are wanted. */
export interface ExecuteOptions extends WriteOptions, DecodeOptions {
  /** Rows as objects (default) or as arrays: those keep columns of one name, and the order of columns. */
  readonly format?: 'objects' | 'arrays' | undefined;
}

/** Options that ask for rows as arrays. */
export type AsArrays<O> = O & { readonly format: 'arrays' };

/**
 * A row as an object, keyed by column name. A result in which two columns have one name is refused with `BAD_REQUEST`, a write
 * before it changes anything: name them apart with AS, or take arrays (`queryRaw`, `format: 'arrays'`).
 */
export type Row = { readonly [column: string]: SqlValue };

/** What a write did. */
export interface ExecuteResult<T = Row> {
  readonly rowsAffected: number;
  readonly lastInsertRowid: number | bigint;
  /** Rows of RETURNING, empty without. */
  readonly rows: T[];
  readonly columns: readonly Column[];
  /** Index of the log entry. */
  readonly index: number;
}

/** SQL text with its parameters, made by the `sql` tag. */
export interface Sql {
  readonly sql: string;
  readonly params: readonly SqlInput[];
}

/** SQL that says what its rows are: ``sql<User>`…` ``. */
export interface TypedSql<T> extends Sql {
  /** For the type checker alone. */
  readonly '~row'?: T;
}

/** A statement whose rows are `T`. */
export type Query<T> = string | TypedSql<T>;
