/** The database class of bun:sqlite. */

import { inspect } from 'node:util';
import { ACTION } from '../../../../wasm/sqlite/authorizer.ts';
import { serialize } from '../common/database-file.ts';
import {
  type TransactionControl,
  type TransactionFunction,
  transactionFunction,
} from '../common/transaction-function.ts';
import type {
  AggregateOptions,
  AnyArguments,
  AnyFunction,
  FunctionOptions,
  NodeBuffer,
} from '../common/types.ts';
import { parseAggregate, parseFunction } from '../common/user-functions.ts';
import { bufferOf, bytesOf } from '../common/values.ts';
import type { Connection, Prepared } from '../contract.ts';
import { deserialize } from '../engine/deserialize.ts';
import { SqliteFailure } from '../engine/errors.ts';
import { loadExtension } from '../engine/extensions.ts';
import { defineAggregate, defineFunction } from '../engine/functions.ts';
import { listenToUpdates } from '../engine/update-hook.ts';
import { openConnection } from '../open.ts';
import { constants } from './constants.ts';
import { convertError, converting } from './errors.ts';
import { Handle } from './handle.ts';
import { Statement } from './statement.ts';
import type { Changes, SQLQueryBindings } from './types.ts';
import { Bindings, DIALECT } from './values.ts';

/** Options of the constructor. */
export interface DatabaseOptions {
  /** Opens an existing database for reading only. */
  readonly?: boolean | undefined;
  /** Creates a missing database. Default: true, unless `readwrite` is set. */
  create?: boolean | undefined;
  /** Opens the database for reading and writing. */
  readwrite?: boolean | undefined;
  /** Returns every INTEGER as a `bigint`. */
  safeIntegers?: boolean | undefined;
  /** Makes a missing named parameter an error. */
  strict?: boolean | undefined;
}

/** Called for each row that this connection changes, before the commit. It cannot use the connection. */
export type UpdateHook = (
  this: Database,
  database: Database,
  table: string,
  rowid: number | bigint,
  schema: string,
) => void;

/** A statement whose arguments are the list `P`, or the single value `P`. */
export type StatementOf<R, P> = Statement<R, P extends unknown[] ? P : [P]>;

const MAX_CACHED_SQL_LENGTH = 65_536;
const SQLITE_NOTFOUND = 12;
let nextHandleNumber = 0;

/** A connection. A file name selects a replicated database, and `:memory:` opens a private one. */
export class Database {
  /** The number of statements that `query()` caches for each connection. */
  static MAX_QUERY_CACHE_SIZE = 20;
  /** The file name that was passed to the constructor. */
  readonly filename: string;
  readonly #handle: Handle;
  readonly #number = nextHandleNumber++;
  /** The least recently used comes first. */
  readonly #queries = new Map<string, Statement>();
  #transactions: TransactionControl | undefined;
  /** By authorizer action. */
  #hooks: Map<number, UpdateHook | null> | undefined;

  /** `options` can also be a combination of the `SQLITE_OPEN_*` constants. */
  constructor(filename: string | ArrayBufferView = ':memory:', options?: number | DatabaseOptions) {
    const { strict, safeIntegers, readonly } = (typeof options === 'object' && options) || {};
    const file = ArrayBuffer.isView(filename) ? bytesOf(filename) : undefined;
    if (file === undefined && typeof filename !== 'string')
      throw new TypeError(`Expected 'filename' to be a string, got '${typeof filename}'`);
    if (file?.length === 0) throw new Error('ArrayBuffer must not be empty');
    this.filename = typeof filename === 'string' ? filename.trim() : ':memory:';
    const connection = converting(() => open(this.filename, flagsOf(file ? {} : options)));
    if (file) converting(() => deserialize(connection.local, file, { readOnly: !!readonly }));
    this.#handle = new Handle(connection, Boolean(strict), Boolean(safeIntegers));
    Object.assign(this, { [Symbol.for('sqlite-type')]: 'bun:sqlite' });
  }

  /** The same as the constructor. */
  static open(filename: string, options?: number | DatabaseOptions): Database {
    return new Database(filename, options);
  }

  /** Opens a memory database with the content of a SQLite file. `true` opens it for reading only. */
  static deserialize(
    file: ArrayBufferView | ArrayBufferLike,
    options: boolean | DatabaseOptions = false,
  ): Database {
    const bytes = bytesOf(file);
    if (bytes === undefined)
      throw new TypeError(
        `Expected 'serialized' to be a TypedArray or ArrayBuffer, got '${typeof file}'`,
      );
    return new Database(bytes, typeof options === 'boolean' ? { readonly: options } : options);
  }

  /** Has no effect, as in Bun on Linux and Windows. */
  static setCustomSQLite(_path: string): boolean {
    return true;
  }

  /** A number that identifies the connection in this thread. */
  get handle(): number {
    return this.#number;
  }

  /** Whether a transaction is open. */
  get inTransaction(): boolean {
    return this.#handle.use().reportTransaction();
  }

  /** Runs a script up to its first error. The arguments are bound to its first statement. */
  run(sql: string, ...args: SQLQueryBindings[] | [readonly SQLQueryBindings[]]): Changes {
    const handle = this.#handle;
    const connection = handle.use();
    if (typeof sql !== 'string') throw new Error('Expected SQL string');
    if (sql === '') throw new Error("SQL string mustn't be blank");
    let changes: number | undefined;
    for (let from = 0; from < sql.length;) {
      let prepared: Prepared;
      try {
        prepared = connection.prepare(sql, from);
      } catch (error) {
        throw convertError(error, Buffer.byteLength(sql.slice(0, from)));
      }
      const { statement } = prepared;
      from = prepared.next;
      if (statement === null) continue;
      try {
        const bindings = new Bindings(statement, handle.isStrict);
        if (changes === undefined) bindings.set(args, handle.bigints);
        changes = (changes ?? 0) + converting(() => handle.run(statement, bindings.values));
      } finally {
        statement.finalize();
      }
    }
    if (changes === undefined)
      throw new Error('Query contained no valid SQL statement; likely empty query.');
    return handle.resultOf(changes, handle.bigints);
  }

  /** The same as `run()`. */
  exec(sql: string, ...args: SQLQueryBindings[] | [readonly SQLQueryBindings[]]): Changes {
    return this.run(sql, ...args);
  }

  /** Compiles the first statement of `sql`, and optionally binds its parameters. */
  prepare<R = unknown, P = AnyArguments>(sql: string, params?: P): StatementOf<R, P> {
    return new Statement(
      this.#handle,
      sql,
      params === undefined || params === null ? [] : [params],
    );
  }

  /** Like `prepare()`, but caches the statement. Closing the connection finalizes it. */
  query<R = unknown, P = AnyArguments>(sql: string): StatementOf<R, P> {
    if (typeof sql !== 'string')
      throw new TypeError(`Expected 'query' to be a string, got '${typeof sql}'`);
    if (sql === '') throw new Error('SQL query cannot be empty.');
    const queries = this.#queries;
    let statement = queries.get(sql);
    queries.delete(sql);
    if (statement?.isFinalized !== false) statement = new Statement(this.#handle, sql, null);
    if (sql.length <= MAX_CACHED_SQL_LENGTH) queries.set(sql, statement);
    if (queries.size > Database.MAX_QUERY_CACHE_SIZE) queries.delete(queries.keys().next().value!);
    return statement as StatementOf<R, P>;
  }

  /** Finalizes the statements that `query()` has cached. */
  clearQueryCache(): void {
    for (const statement of this.#queries.values()) statement.finalize();
    this.#queries.clear();
  }

  /** Wraps a synchronous function in a transaction. The commit blocks until it is replicated. */
  transaction<F extends AnyFunction>(body: F): TransactionFunction<F, this> {
    const handle = this.#handle;
    if (handle.state !== 'open') throw new RangeError('Cannot use a closed database');
    return transactionFunction(this, (this.#transactions ??= transactionControl(handle)), body);
  }

  /** Defines a SQL function. Writes to a replicated database cannot use it. */
  function(name: string, callback: AnyFunction): this;
  function(name: string, options: FunctionOptions, callback: AnyFunction): this;
  function(...args: unknown[]): this {
    const definition = parseFunction(DIALECT, this.#handle.bigints, args.map(withoutUndefined));
    converting(() => defineFunction(this.#handle.use().local, ...definition));
    return this;
  }

  /** Defines an aggregate or window function. Writes to a replicated database cannot use it. */
  aggregate<T>(name: string, options: AggregateOptions<T>): this {
    const handle = this.#handle;
    const definition = parseAggregate(DIALECT, handle.bigints, name, withoutUndefined(options));
    converting(() => defineAggregate(handle.use().local, ...definition));
    return this;
  }

  /** Called after this connection inserts a row. */
  get onInsert(): UpdateHook | null {
    return this.#hooks?.get(ACTION.INSERT) ?? null;
  }

  set onInsert(hook: UpdateHook | null | undefined) {
    this.#setHook(ACTION.INSERT, hook);
  }

  /** Called after this connection updates a row. */
  get onUpdate(): UpdateHook | null {
    return this.#hooks?.get(ACTION.UPDATE) ?? null;
  }

  set onUpdate(hook: UpdateHook | null | undefined) {
    this.#setHook(ACTION.UPDATE, hook);
  }

  /** Called after this connection deletes a row. */
  get onDelete(): UpdateHook | null {
    return this.#hooks?.get(ACTION.DELETE) ?? null;
  }

  set onDelete(hook: UpdateHook | null | undefined) {
    this.#setHook(ACTION.DELETE, hook);
  }

  /** Returns the database as the content of a SQLite file. */
  serialize(name?: string): NodeBuffer {
    const connection = this.#handle.use("Can't do this on a closed database");
    return bufferOf(converting(() => serialize(connection, name || 'main')));
  }

  /** Returns `SQLITE_NOTFOUND` (12), as for a memory database: there is no local file to control. */
  fileControl(operation: number, argument?: ArrayBufferView | number | null): number;
  fileControl(name: string, operation: number, argument?: ArrayBufferView | number | null): number;
  fileControl(...args: unknown[]): number {
    const operation = args[typeof args[0] === 'string' || args.length > 2 ? 1 : 0];
    if (typeof operation !== 'number') throw new Error('Expected number');
    return SQLITE_NOTFOUND;
  }

  /** Selects the compiled-in copy of sqlite-vec, in a memory database. It throws for other extensions, because SQLite runs in WebAssembly. */
  loadExtension(path: string, entryPoint?: string): void {
    const { local } = this.#handle.use("Can't do this on a closed database");
    if (typeof path !== 'string') throw new TypeError('Expected string');
    converting(() => loadExtension(local, path, entryPoint));
  }

  /** Rolls back an open transaction and closes the connection. The statements of `prepare()` keep working, unless `finalizeAll` is set. */
  close(finalizeAll: boolean = false): void {
    this.#handle.close(finalizeAll);
    this.#queries.clear();
    this.#hooks?.clear();
  }

  /** The same as `close(true)`. */
  [Symbol.dispose](): void {
    this.close(true);
  }

  #setHook(action: number, hook: UpdateHook | null = null): void {
    if (hook !== null && typeof hook !== 'function')
      throw new TypeError('Expected a function or null');
    const { local } = this.#handle.use();
    if (this.#hooks === undefined) listenToUpdates(local, (...args) => this.#callHook(...args));
    (this.#hooks ??= new Map()).set(action, hook);
  }

  #callHook(action: number, schema: string, table: string, rowid: bigint): void {
    const id = this.#handle.bigints ? rowid : Number(rowid);
    try {
      this.#hooks?.get(action)?.call(this, this, table, id, schema);
    } catch (error) {
      // A hook cannot stop its statement, so this is an uncaught exception.
      queueMicrotask(() => {
        throw error;
      });
    }
  }
}

function flagsOf(options: number | DatabaseOptions | undefined): number {
  if (typeof options === 'number') return options;
  const given = (typeof options === 'object' && options) || {};
  if ('readOnly' in given) throw new TypeError('Misspelled option "readOnly" should be "readonly"');
  const { readonly, readwrite, create = !readwrite } = given;
  if (!readonly && (readwrite === undefined || readwrite))
    return constants.SQLITE_OPEN_READWRITE | (create ? constants.SQLITE_OPEN_CREATE : 0);
  if (given.create || readwrite)
    throw new TypeError(
      'A read-only database ("readonly: true" or "readwrite: false") cannot have "create: true" or "readwrite: true"',
    );
  return constants.SQLITE_OPEN_READONLY;
}

function open(filename: string, flags: number): Connection {
  const has = (flag: number): boolean => (flags & flag) !== 0;
  const readOnly = has(constants.SQLITE_OPEN_READONLY);
  const isAnonymous = filename === '' || filename === ':memory:';
  if (isAnonymous && readOnly)
    throw new Error('Cannot open an anonymous database in read-only mode.');
  const create = has(constants.SQLITE_OPEN_CREATE);
  if (readOnly === has(constants.SQLITE_OPEN_READWRITE) || (readOnly && create))
    throw new SqliteFailure('SQLITE_MISUSE', 'bad parameter or other API misuse');
  return openConnection(filename, {
    memory: has(constants.SQLITE_OPEN_MEMORY),
    cache: has(constants.SQLITE_OPEN_SHAREDCACHE) ? 'shared' : 'private',
    readOnly,
    create,
    uri: has(constants.SQLITE_OPEN_URI),
    foreignKeys: false,
    doubleQuotedStrings: true,
    defensive: true,
    busyTimeoutMs: 0,
  });
}

function transactionControl(handle: Handle): TransactionControl {
  const statements = new Map<string, Statement>();
  return {
    isOpen: () => handle.use().inTransaction,
    isAborted: () => handle.use().isAborted,
    run(sql) {
      if (!statements.has(sql)) statements.set(sql, new Statement(handle, sql, null));
      statements.get(sql)!.run();
    },
    accepts: (result) => !(result instanceof Promise && isRejected(result)),
  };
}

/** Whether an async function has thrown before its first `await`. Only `inspect` can see that synchronously. */
function isRejected(promise: Promise<unknown>): boolean {
  return /^Promise \{\s*<rejected>/.test(inspect(promise, { depth: 0, customInspect: false }));
}

/** In Bun's options, undefined is the same as absent. */
function withoutUndefined(options: unknown): unknown {
  if (typeof options !== 'object' || options === null) return options;
  if (!Object.values(options).includes(undefined)) return options;
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}
