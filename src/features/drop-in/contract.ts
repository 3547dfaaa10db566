/**
 * The core of the drop-in drivers: a SQLite connection on the calling thread. A file's connection reads a snapshot of the
 * cluster's pages, and replicates the changes of each transaction when it commits.
 *
 * Methods throw `SqliteFailure`. An exception from an application's callback is rethrown unchanged.
 */

import type { BoundValue, SqlValue } from '../../wire/value.ts';
import type { Authorizer, LocalDatabase } from './engine/database.ts';
import type { ColumnOrigin } from './engine/statement.ts';

export interface OpenOptions {
  readonly readOnly: boolean;
  /** Whether a missing database is created. Otherwise opening it fails with `SQLITE_CANTOPEN`. */
  readonly create: boolean;
  /** Whether a name that starts with `file:` is a URI. */
  readonly uri: boolean;
  readonly foreignKeys: boolean;
  readonly doubleQuotedStrings: boolean;
  /** `SQLITE_DBCONFIG_DEFENSIVE`. */
  readonly defensive: boolean;
  readonly busyTimeoutMs: number;
}

/** A synchronous method blocks while it waits for the cluster. Calls of the asynchronous ones must not overlap. */
export interface Connection {
  /** For functions, options and counters. Statements must go through `prepare` and `exec`, and may replace it. */
  readonly local: LocalDatabase;
  /** Whether the database is private to this connection. */
  readonly isMemory: boolean;
  readonly isReadOnly: boolean;
  readonly inTransaction: boolean;
  /** Whether statements fail because a transaction that the application takes for open has been rolled back. */
  readonly isAborted: boolean;
  /** `inTransaction` for the application, to which an aborted transaction is still open. */
  reportTransaction(): boolean;
  /** Compiles the first statement from offset `from`. `statement` is null if only comments are left. */
  prepare(sql: string, from?: number): Prepared;
  prepareAsync(sql: string, from?: number): Promise<Prepared>;
  /** Runs a script up to its first error. `before` is called with each statement. */
  exec(sql: string, before?: (statement: Statement) => void): void;
  execAsync(sql: string, before?: (statement: Statement) => void): Promise<void>;
  setAuthorizer(authorizer: Authorizer | null): void;
  /** The database as a SQLite file, in pieces from one snapshot. It includes the writes of an open transaction. */
  serialize(schema?: string): { readonly bytes: number; readonly chunks: Generator<Uint8Array> };
  /** Runs `write`, which changes the main database through `local`, as a part of the open transaction or in its own. */
  writeDirectly<T>(write: () => T): T;
  /** Rolls back an open transaction, and finalizes all statements. */
  close(): void;
}

export interface Prepared {
  readonly statement: Statement | null;
  /** The offset after the statement. */
  readonly next: number;
}

export interface Statement {
  readonly sql: string;
  /** `sqlite3_stmt_readonly`. */
  readonly readonly: boolean;
  readonly parameterCount: number;
  /** With its prefix, or null for `?`. Parameters count from 1. */
  parameterName(index: number): string | null;
  /** It can change in `start`, after a schema change. */
  readonly columnCount: number;
  /** Returns the same array until the statement is recompiled. */
  columnNames(): readonly string[];
  columns(): ColumnOrigin[];
  /** The SQL with these values in place of its parameters. Default: those of the last `start`. */
  expandedSql(values?: readonly BoundValue[]): string;
  /**
   * Resets the statement and starts it. Value i is bound to parameter i + 1, and missing ones are NULL. A write runs to
   * its end, and outside a transaction it is committed. The statement keeps `values`, and copies the blobs that it needs.
   */
  start(values: readonly BoundValue[]): void;
  startAsync(values: readonly BoundValue[]): Promise<void>;
  /**
   * The next row, or undefined after the last one, which resets the statement. An INTEGER is a `bigint` if `bigints` is
   * set or it is not a safe integer. Blobs are copies.
   */
  next(bigints: boolean): SqlValue[] | undefined;
  reset(): void;
  /** Resets the started statement if the garbage collector frees `owner` before its last row was read. */
  resetAfter(owner: object): void;
  /** `sqlite3_stmt_status`. */
  status(counter: number, reset?: boolean): number;
  /** Optional, because a statement is also freed by garbage collection. */
  finalize(): void;
}
