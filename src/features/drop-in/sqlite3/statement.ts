/** `Statement` of the `sqlite3` package. It holds SQL, bindings and a cursor; nothing is allocated on the cluster. */
import type { Row } from '../../../client/contract.ts';
import { endOfStatement } from '../../../sql/statements.ts';
import { type Calls, type Request, splitCallback } from './calls.ts';
import { isIndependent } from './client-session.ts';
import { BaseEmitter, type Emitter, type Listener } from './emitter.ts';
import { driverError, type Sqlite3Error } from './errors.ts';
import type { Call } from './scheduler.ts';
import type { Session } from './session.ts';
import { type Bindings, bindingsOf } from './values.ts';

/** A callback. After an error, it gets no result. */
export type Callback<This, Result extends unknown[] = []> = (
  this: This,
  error: Sqlite3Error | null,
  ...result: Result
) => void;

/** A value that can be bound. */
export type Value =
  string | number | bigint | boolean | null | undefined | Date | RegExp | ArrayBufferView;

/** Parameter values: separate arguments, one array, or one object whose keys include the prefix, such as `$id`. */
export type Values = Value[] | [readonly unknown[] | { readonly [name: string]: unknown }];

/** The arguments of a method: parameter values, then optionally a callback. */
export type Args<Result extends unknown[] = []> =
  Values | [...Values, Callback<Statement, Result> | undefined];

/** The last arguments of `each`: a callback for each row, then optionally one for the number of rows. */
export type EachArgs<T> = [
  onRow: Callback<Statement, [row: T]>,
  onComplete?: Callback<Statement, [count: number]>,
];

/** How a statement is used: by `prepare`, or for one call of the database, which may overlap with others. */
export type Use = 'prepared' | 'once' | 'parallel';

/** A prepared statement, returned by `Database.prepare`. Its calls run in order. */
export class Statement<Owner extends Emitter = Emitter> extends BaseEmitter {
  /** The SQL of the statement. */
  readonly sql: string;
  /** After `run`, the last rowid that the connection inserted. */
  declare lastID: number;
  /** After `run`, the number of rows that the connection's last write changed. */
  declare changes: number;
  /** The package ignores further statements, and Sequelize's `truncate` sends one. */
  readonly #first: string;
  readonly #calls: Calls;
  readonly #use: Use;
  #bindings: Bindings = [];
  /** The rows that `get` has not returned yet, last first. Null if `get` must run the statement. */
  #cursor: Row[] | null = null;
  #state: 'open' | 'finalized' | 'invalid' = 'open';
  #lastCall: Call | null = null;

  static {
    // Sequelize tests this name, which a bundler may change.
    Object.defineProperty(Statement, 'name', { value: 'Statement' });
  }

  /** @internal Use `Database.prepare`. `onPrepared` gets the result of compiling the statement and binding `values`. */
  constructor(calls: Calls, sql: string, use: Use, values: unknown[] = [], onPrepared?: Listener) {
    super();
    if (typeof sql !== 'string') throw new TypeError('SQL query expected');
    this.sql = sql;
    this.#first = sql.slice(0, endOfStatement(sql, 0));
    this.#calls = calls;
    this.#use = use;
    if (use !== 'prepared') return;
    this.#bindings = bindingsOf(values);
    this.#lastCall = calls.add({
      ...this.#placeOfDatabaseCall(),
      target: this,
      callback: onPrepared,
      work: async (session) => {
        // Without a callback, the first execution reports the error, which saves a round trip.
        if (!onPrepared) return null;
        await session.compile(this.#first).catch((error) => {
          this.#state = 'invalid';
          throw error;
        });
        session.checkBindings(this.#first, this.#bindings);
        return [null];
      },
    });
  }

  /** Replaces all bindings, and resets the cursor. */
  bind(...args: Args): this {
    return this.#add(args, false, (session) => {
      session.checkBindings(this.#first, this.#bindings);
      return [null];
    });
  }

  /** Resets the cursor of `get`, and keeps the bindings. */
  reset(callback?: Callback<Statement>): this {
    return this.#add(callback ? [callback] : [], false, () => {
      this.#cursor = null;
      return [null];
    });
  }

  /** Runs the statement. In the callback, `this.lastID` and `this.changes` are set. Without values, the last bindings apply. */
  run(...args: Args): this {
    return this.#add(args, true, async (session) => {
      const { rows, lastID, changes } = await session.execute(this.#first, this.#bindings);
      this.#cursor = rows.slice(1).reverse();
      this.lastID = lastID;
      this.changes = changes;
      return [null];
    });
  }

  /** Returns the first row, or `undefined`. Without values, each further call returns the next row. */
  get<T = Row>(...args: Args<[row: T | undefined]>): this {
    return this.#add(args, true, async (session) => {
      this.#cursor ??= (await this.#rows(session, this.#use !== 'prepared')).reverse();
      const row = this.#cursor.pop();
      return row === undefined ? [null] : [null, row];
    });
  }

  /** Returns all rows. */
  all<T = Row>(...args: Args<[rows: T[]]>): this {
    return this.#add(args, true, async (session) => [null, await this.#allRows(session)]);
  }

  /** Returns an object keyed by the first column. Its values are the second column, or the rows if they have more columns. */
  map<T = unknown>(...args: Args<[map: Record<string, T>]>): this {
    return this.#add(args, true, async (session) => {
      const entries = (await this.#allRows(session)).map((row) => {
        const values = Object.values(row);
        return [values[0], values.length > 2 ? row : values[1]];
      });
      return [null, Object.fromEntries(entries)];
    });
  }

  /** Calls the first callback for each row, and then the second with the number of rows. Check both for an error. */
  each<T = Row>(...args: EachArgs<T>): this;
  /** The same with one value, an array of values or an object of values. */
  each<T = Row>(values: Values[0], ...args: EachArgs<T>): this;
  /** The same with values as separate arguments. */
  each(first: Value, second: Value, ...rest: unknown[]): this;
  each(...given: unknown[]): this {
    const [before, last] = splitCallback(given);
    const [args, onComplete] = splitCallback(before)[1] ? [before, last] : [given, undefined];
    const [values, onRow] = splitCallback(args);
    const calls = this.#calls;
    let count = 0;
    const finish = (error: Sqlite3Error | null): void => {
      // The package passes a compile error to the last callback only, and other errors to the first.
      const isRejected = error?.code === 'SQLITE_ERROR' || error?.code === 'SQLITE_MISUSE';
      const onError = (isRejected && this.#use !== 'prepared' && onComplete) || onRow;
      if (error) onError?.call(this, error);
      if (!isRejected) onComplete?.call(this, null, count);
    };
    return this.#add(onRow ? [...values, finish] : values, true, async (session, request) => {
      await session.rows(this.#first, this.#bindings, (row) => {
        count++;
        calls.notify(request, () => onRow?.call(this, null, row));
      });
      this.#cursor = [];
      return [null];
    });
  }

  /** Ends the use of the statement. Later calls fail with `SQLITE_MISUSE`. */
  finalize(callback?: (this: Statement, error?: Sqlite3Error) => void): Owner {
    // `close` does not require it, so it may also come afterwards.
    if (this.#calls.session === null && !callback) return this.#calls.database as Owner;
    this.#add(callback ? [callback] : [], false, () => {
      this.#state = 'finalized';
      this.#cursor = null;
      return [];
    });
    return this.#calls.database as Owner;
  }

  async #allRows(session: Session): Promise<Row[]> {
    const rows = await this.#rows(session, false);
    this.#cursor = [];
    return rows;
  }

  async #rows(session: Session, onlyFirst: boolean): Promise<Row[]> {
    const rows: Row[] = [];
    await session.rows(this.#first, this.#bindings, (row) => rows.push(row) > 0 && !onlyFirst);
    return rows;
  }

  #add(
    args: readonly unknown[],
    executes: boolean,
    work: (session: Session, request: Request) => ReturnType<Request['work']>,
  ): this {
    const [values, callback] = splitCallback(args);
    // Programs pass an optional callback on even if it is undefined.
    if (!callback && values.length > 1 && values.at(-1) === undefined) values.pop();
    const bindings = bindingsOf(values);
    const calls = this.#calls;
    const request: Request = {
      ...(this.#use === 'prepared'
        ? { isOfStatement: true, overtakes: calls.current !== null && !this.#lastCall?.isWaiting }
        : this.#placeOfDatabaseCall()),
      ...(executes && { sql: this.#first }),
      target: this,
      callback,
      work: (session) => {
        // The callback of `prepare` got the error.
        if (this.#state === 'invalid' && !callback) return null;
        if (this.#state !== 'open')
          throw driverError('SQLITE_MISUSE', 'Statement is already finalized');
        if (bindings.length > 0) [this.#bindings, this.#cursor] = [bindings, null];
        return work(session, request);
      },
    };
    this.#lastCall = calls.add(request);
    return this;
  }

  #placeOfDatabaseCall(): Pick<Request, 'isExclusive' | 'overlaps' | 'overtakes'> {
    const { isSerialized, current } = this.#calls;
    if (this.#use === 'parallel' && isIndependent(this.#first)) return { overlaps: true };
    const overtakes = !isSerialized && current !== null && !current.isExclusive;
    return { isExclusive: isSerialized, overtakes };
  }
}
