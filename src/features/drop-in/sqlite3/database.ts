/** `Database` of the `sqlite3` package: one connection, with the order of its calls. */
import type { Row } from '../../../client/contract.ts';
import { badRequest, QuorliteError } from '../../../util/error.ts';
import {
  type AdapterOptions,
  type AnyClient,
  Connection,
  checkAdapterOptions,
} from '../../compat/adapters/connection.ts';
import { Calls, type Request, splitCallback } from './calls.ts';
import { ClientSession } from './client-session.ts';
import { OPEN_CREATE, OPEN_FULLMUTEX, OPEN_READONLY, OPEN_READWRITE } from './constants.ts';
import { BaseEmitter, type EventName, type Listener } from './emitter.ts';
import { asSqlite3Error, driverError } from './errors.ts';
import type { Session } from './session.ts';
import {
  type Args,
  type Callback,
  type EachArgs,
  Statement,
  type Value,
  type Values,
} from './statement.ts';

/** Options of `createDriver`. */
export interface DriverOptions extends AdapterOptions {
  /**
   * Runs the queries and row changes of one `Database` concurrently, even inside `serialize`. Use it for code that waits
   * for a result before it makes a call that depends on it, as Sequelize does. Default: `false`.
   */
  readonly parallel?: boolean | undefined;
}

/** The arguments of `new Database` after the first: the open flags, a callback, or both. */
export type OpenArgs =
  | [callback?: Callback<BaseDatabase> | undefined]
  | [mode: number | undefined, callback?: Callback<BaseDatabase> | undefined];

/** What the databases of one driver share. */
export interface DriverState {
  readonly connection: Connection | null;
  readonly parallel: boolean;
  isVerbose: boolean;
  /** Set where the runtime can open file names. */
  readonly openFile?: (filename: string, mode: number, calls: Calls) => Session;
}

/** The static property of a `Database` class that holds its driver's state. */
export const STATE: unique symbol = Symbol('driver');
/** The state of the exported `Database`, which takes a client instead of a file name. */
export const UNBOUND: DriverState = { connection: null, parallel: false, isVerbose: false };

/** Throws `BAD_REQUEST` for an invalid client or option. */
export function stateFor(client: AnyClient, options: DriverOptions): DriverState {
  checkAdapterOptions('createDriver', options, ['transactionMode', 'parallel']);
  const { parallel = false } = options;
  if (typeof parallel !== 'boolean') throw badRequest('parallel must be true or false');
  return { connection: new Connection(client, options), parallel, isVerbose: false };
}

/**
 * A connection, with its own transaction and PRAGMAs. It is cheap: all connections of a client share its sockets.
 * It emits `open`, `close`, `error`, `trace` and `profile`. Browsers and Workers import this class as `Database`.
 *
 * @example
 * const db = new Database(connect('http://127.0.0.1:4001'));
 * db.get('SELECT * FROM users WHERE id = ?', 7, (error, user) => console.log(error ?? user));
 */
export class BaseDatabase extends BaseEmitter {
  /** The name that it was opened with, or `quorlite`. */
  readonly filename: string;
  /** The open flags. */
  readonly mode: number;
  readonly #calls = new Calls(this);
  readonly #driver: DriverState;
  #isOpen = false;

  static {
    Object.defineProperty(BaseDatabase, 'name', { value: 'Database' });
  }

  /** Opens a connection over a client, or to a file name on Node.js, Deno and Bun. The `Database` of `createDriver` ignores the name. */
  constructor(source: AnyClient | string, ...args: OpenArgs) {
    super();
    const [[mode], callback] = splitCallback(args.filter((arg) => arg !== undefined));
    const driver: DriverState = Reflect.get(new.target, STATE) ?? UNBOUND;
    const isName = typeof source === 'string';
    const connection = isName ? driver.connection : new Connection(source, {});
    this.filename = isName ? source : 'quorlite';
    this.mode = typeof mode === 'number' ? mode : OPEN_READWRITE | OPEN_CREATE | OPEN_FULLMUTEX;
    this.#driver = driver;
    const calls = this.#calls;
    const file = isName ? driver.openFile?.(source, this.mode, calls) : undefined;
    const problem = file ? null : problemOf(this.filename, connection);
    if (problem !== null) {
      const error = asSqlite3Error(driverError('SQLITE_CANTOPEN', problem));
      queueMicrotask(() => (callback ? callback.call(this, error) : this.emit('error', error)));
      return;
    }
    calls.session = file ?? new ClientSession(connection!, (this.mode & OPEN_READONLY) !== 0);
    const opening: Request = {
      target: this,
      callback,
      work: async (session) => {
        await session.open();
        calls.notify(opening, () => this.#changeTo(true, callback));
        return null;
      },
    };
    calls.add(opening);
  }

  protected static callsOf(database: BaseDatabase): Calls {
    return database.#ready();
  }

  /** Whether the database has been opened and not closed. */
  get open(): boolean {
    return this.#isOpen;
  }

  /** Runs one statement. In the callback, `this.lastID` and `this.changes` are set. */
  run(sql: string, ...args: Args): this {
    this.#once(sql).run(...args);
    return this;
  }

  /** Returns the first row of a statement, or `undefined`. */
  get<T = Row>(sql: string, ...args: Args<[row: T | undefined]>): this {
    this.#once(sql).get(...args);
    return this;
  }

  /** Returns all rows of a statement. */
  all<T = Row>(sql: string, ...args: Args<[rows: T[]]>): this {
    this.#once(sql).all(...args);
    return this;
  }

  /** Calls the first callback for each row, and then the second with the number of rows. Check both for an error. */
  each<T = Row>(sql: string, ...args: EachArgs<T>): this;
  /** The same with one value, an array of values or an object of values. */
  each<T = Row>(sql: string, values: Values[0], ...args: EachArgs<T>): this;
  /** The same with values as separate arguments. */
  each(sql: string, first: Value, second: Value, ...rest: unknown[]): this;
  each(sql: string, ...args: unknown[]): this {
    this.#once(sql).each(...(args as EachArgs<Row>));
    return this;
  }

  /** Returns an object keyed by the first column. Its values are the second column, or the rows if they have more columns. */
  map<T = unknown>(sql: string, ...args: Args<[map: Record<string, T>]>): this {
    this.#once(sql).map(...args);
    return this;
  }

  /** Creates a statement that can run many times, optionally with its first bindings. */
  prepare(sql: string, ...args: Args): Statement<this> {
    return new Statement<this>(this.#ready(), sql, 'prepared', ...splitCallback(args));
  }

  /** Runs a script without parameters, up to its first error. */
  exec(sql: string, callback?: Callback<BaseDatabase>): this {
    if (typeof sql !== 'string') throw new TypeError('Argument 0 must be a string');
    const work = (session: Session) => session.script(sql).then(() => [null]);
    this.#ready().add({ target: this, callback, sql, isExclusive: true, work });
    return this;
  }

  /** Calls the callback when all earlier calls have finished. */
  wait(callback?: Callback<BaseDatabase>): this {
    this.#ready().add({ target: this, callback, isExclusive: true, work: () => [null] });
    return this;
  }

  /** Until the callback returns, or else until `parallelize`, no call overtakes an earlier one. */
  serialize(callback?: (this: BaseDatabase) => void): this {
    return this.#serialized(true, callback);
  }

  /** Until the callback returns, or else until `serialize`, a call made by a callback may overtake serialized ones. */
  parallelize(callback?: (this: BaseDatabase) => void): this {
    return this.#serialized(false, callback);
  }

  /** Waits for all calls, rolls back an open transaction, and closes the connection. The client stays open. */
  close(callback?: Callback<BaseDatabase>): this {
    const calls = this.#ready();
    calls.isClosing = true;
    calls.addLast({
      target: this,
      callback,
      work: async (session) => {
        calls.isClosing = false;
        await session.close();
        calls.session = null;
        calls.notify(null, () => this.#changeTo(false, callback));
        return null;
      },
    });
    return this;
  }

  /** Cancels the reads that are running outside a transaction. They fail with `SQLITE_INTERRUPT`. */
  interrupt(): this {
    if (!this.#isOpen) throw new Error('Database is not open');
    this.#calls.session!.interrupt();
    return this;
  }

  /** Accepts `busyTimeout`, `trace` and `profile`, which have no effect: a write waits for its `timeoutMs`. */
  configure(option: string, value: unknown, ..._: unknown[]): this {
    if (option === 'limit') throw unsupported('changing a limit', 'use the cluster settings');
    if (option === 'change') throw unsupported('the change event', 'use client.changes()');
    if (!['busyTimeout', 'trace', 'profile'].includes(option))
      throw new TypeError(`${option} is not a valid configuration option`);
    if (option === 'busyTimeout' && typeof value !== 'number')
      throw new TypeError('Value must be an integer');
    return this;
  }

  /** Adds a listener. Over a client, it throws for the event `change`. */
  override on(event: EventName, listener: Listener): this {
    if (event === 'change') this.configure(event, true);
    return super.on(event, listener);
  }

  /** The same as `on`. */
  override addListener(event: EventName, listener: Listener): this {
    return this.on(event, listener);
  }

  /** Adds a listener for the next event only. */
  override once(event: EventName, listener: Listener): this {
    if (event === 'change') this.configure(event, true);
    return super.once(event, listener);
  }

  /** Not supported over a client: it throws. */
  loadExtension(..._: unknown[]): unknown {
    throw unsupported('loadExtension()', 'all nodes must run an identical engine');
  }

  /** Not supported over a client: it throws. */
  backup(..._: unknown[]): unknown {
    throw unsupported('backup()', 'use client.export()');
  }

  #ready(): Calls {
    this.#calls.isVerbose = this.#driver.isVerbose;
    return this.#calls;
  }

  #once(sql: string): Statement {
    return new Statement(this.#ready(), sql, this.#driver.parallel ? 'parallel' : 'once');
  }

  #changeTo(isOpen: boolean, callback: Listener | undefined): void {
    this.#isOpen = isOpen;
    callback?.call(this, null);
    this.emit(isOpen ? 'open' : 'close');
  }

  #serialized(isSerialized: boolean, callback: Listener | undefined): this {
    const calls = this.#calls;
    const before = calls.isSerialized;
    calls.isSerialized = isSerialized;
    try {
      callback?.call(this);
    } finally {
      if (callback) calls.isSerialized = before;
    }
    return this;
  }
}

/** Why a database cannot be opened, or null. */
function problemOf(filename: string, connection: Connection | null): string | null {
  if (connection === null)
    return 'quorlite/sqlite3 opens file names only on Node.js, Deno and Bun; pass a client, or use the Database of createDriver(client)';
  // A program that expects a throwaway database must not get the cluster. Sequelize would also share one connection.
  if (/^$|^(?:file:)?:memory:|[?&]mode=memory\b/.test(filename))
    return "a cluster is not a temporary database; use a name such as 'quorlite' (in Sequelize, as the option storage)";
  return null;
}

export function unsupported(what: string, hint: string): Error {
  return asSqlite3Error(new QuorliteError('NOT_SUPPORTED', `${what} is not supported`, { hint }));
}
