/** The value that better-sqlite3 exports: a constructor that also works without `new`, with a namespace of types. */
import type { ColumnOrigin } from '../../../wasm/local/statement.ts';
import type { BackupProgress } from '../common/database-file.ts';
import type { AnyFunction, TransactionFunction } from '../common/transaction-function.ts';
import type * as functions from '../common/user-functions.ts';
import type * as backup from './backup.ts';
import { Database as Connection, type DatabaseOptions, type StatementOf } from './database.ts';
import { SqliteError as ErrorClass } from './errors.ts';
import type * as statement from './statement.ts';

/** Opens a connection, with or without `new`. */
export interface DatabaseConstructor {
  new (source?: string | Buffer, options?: DatabaseOptions): Connection;
  (source?: string | Buffer, options?: DatabaseOptions): Connection;
  /** The methods of a connection. */
  readonly prototype: Connection;
  /** The class of SQL errors. */
  readonly SqliteError: typeof ErrorClass;
}

function createConstructor(): DatabaseConstructor {
  function construct(...args: unknown[]): Connection {
    return Reflect.construct(Connection, args, new.target ?? construct);
  }
  construct.prototype = Connection.prototype;
  construct.prototype.constructor = construct;
  construct.SqliteError = ErrorClass;
  Object.defineProperty(construct, 'name', { value: 'Database' });
  return construct as unknown as DatabaseConstructor;
}

/** Opens a connection. A file name selects a replicated database. `:memory:`, `''` and a `Buffer` open a private one. */
export const Database: DatabaseConstructor = createConstructor();
/** A connection. */
export type Database = Connection;

/** The types, under the names that `@types/better-sqlite3` gives them. */
export declare namespace Database {
  type Database = Connection;
  type Options = DatabaseOptions;
  type Statement<P = unknown[], R = unknown> = StatementOf<P, R>;
  type RunResult = statement.RunResult;
  type ColumnDefinition = ColumnOrigin;
  type Transaction<F extends AnyFunction = AnyFunction> = TransactionFunction<F, Connection>;
  type PragmaOptions = NonNullable<Parameters<Connection['pragma']>[1]>;
  type SerializeOptions = NonNullable<Parameters<Connection['serialize']>[0]>;
  type RegistrationOptions = functions.FunctionOptions;
  type AggregateOptions<T = unknown> = functions.AggregateOptions<T>;
  type BackupOptions = backup.BackupOptions;
  type BackupMetadata = BackupProgress;
  type SqliteError = ErrorClass;
}
