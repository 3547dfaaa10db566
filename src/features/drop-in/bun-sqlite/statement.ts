/** The prepared statement of bun:sqlite. */
import type { SqlValue } from '../../../wire/value.ts';
import { type RowBuilder, rowBuilder } from '../common/rows.ts';
import type { AnyArguments } from '../common/types.ts';
import type { Statement as CoreStatement } from '../contract.ts';
import { convertError, converting } from './errors.ts';
import { Handle } from './handle.ts';
import type { Changes } from './types.ts';
import { Bindings, toApplication } from './values.ts';

/** The storage class of a value. */
export type ColumnType = 'INTEGER' | 'FLOAT' | 'TEXT' | 'BLOB' | 'NULL';

/** The arguments of `prepare()`, or null for a statement that is finalized when its database closes. */
export type InitialValues = readonly unknown[] | null;

/** A prepared statement. `R` is its row, and `P` the list of its arguments. A call without arguments reuses the previous ones. */
export class Statement<R = unknown, P extends unknown[] = AnyArguments> {
  readonly #handle: Handle;
  readonly #core: CoreStatement;
  readonly #bindings: Bindings;
  readonly #isOwned: boolean;
  #isFinalized = false;
  #bigints: boolean;
  /** Counts the runs. An iterator is valid only during its own. */
  #run = 0;
  #prototype: object = Object.prototype;
  #names: readonly string[] | null = null;
  #build: RowBuilder | undefined;

  /** Use `Database.query` or `Database.prepare`. */
  constructor(handle: unknown, sql: string, initial: InitialValues) {
    if (!(handle instanceof Handle))
      throw new TypeError('Create a statement with query() or prepare()');
    handle.expectNoCallback();
    if (handle.state !== 'open') throw new RangeError('Cannot use a closed database');
    if (typeof sql !== 'string') throw new Error('Expected SQL string');
    const { statement } = converting(() => handle.connection.prepare(sql));
    if (statement === null) throw new RangeError('Invalid SQL statement');
    this.#handle = handle;
    this.#core = statement;
    this.#bindings = new Bindings(statement, handle.isStrict);
    this.#isOwned = initial === null;
    this.#bigints = handle.bigints;
    if (initial === null) return;
    this.#bindings.set(initial, this.#bigints);
    handle.hold(this);
  }

  /** Runs the statement and ignores its rows. Outside a transaction, a write blocks until it is replicated. */
  run(...args: P): Changes {
    this.#bind(args);
    try {
      const changes = this.#handle.run(this.#core, this.#bindings.values);
      return this.#handle.resultOf(changes, this.#bigints);
    } catch (error) {
      throw convertError(error);
    }
  }

  /** Returns the first row, or null. */
  get(...args: P): R | null {
    this.#start(args);
    const values = this.#next(this.#bigints);
    this.#core.reset();
    return values ? this.#row(values) : null;
  }

  /** Returns all rows as objects. */
  all(...args: P): R[] {
    return this.#collect(args, this.#bigints, (values) => this.#row(values));
  }

  /** Returns all rows as arrays. */
  values(...args: P): SqlValue[][] {
    return this.#collect(args, this.#bigints, (values) => toApplication(values, this.#bigints));
  }

  /** Returns all rows as arrays of bytes: UTF-8 for text, and eight little-endian bytes for a number. */
  raw(...args: P): (Uint8Array | null)[][] {
    return this.#collect(args, true, (values) => values.map(rawBytes));
  }

  /** Reads rows on demand. Running the statement again invalidates the iterator. */
  *iterate(...args: P): IterableIterator<R> {
    this.#start(args);
    this.#core.resetAfter(this);
    const run = this.#run;
    try {
      for (let values: SqlValue[] | undefined; (values = this.#next(this.#bigints));) {
        yield this.#row(values);
        this.#expectUsable();
        if (run !== this.#run)
          throw new Error(
            'This iterator was invalidated: its statement was run again. Use db.prepare() to get a statement with a cursor of its own.',
          );
      }
    } finally {
      if (run === this.#run && !this.isFinalized) {
        this.#handle.expectNoCallback();
        this.#core.reset();
      }
    }
  }

  /** Iterates with the previous arguments. */
  [Symbol.iterator](): IterableIterator<R> {
    return this.iterate(...([] as unknown as P));
  }

  /** Gives rows the prototype of a class, without calling its constructor. */
  as<T = unknown>(Class?: new (...args: AnyArguments) => T): Statement<T, P> {
    this.#expectUsable();
    if (Class !== undefined && Object(Class) !== Class)
      throw new TypeError('Expected class to be a constructor or undefined');
    if (Class !== undefined && (typeof Class !== 'function' || Class.prototype === undefined))
      throw new TypeError('Expected a constructor');
    this.#prototype = Class?.prototype ?? Object.prototype;
    this.#names = null;
    return this as unknown as Statement<T, P>;
  }

  /** Reads or sets whether every INTEGER is returned as a `bigint`. */
  safeIntegers(): boolean;
  safeIntegers(enabled: boolean): this;
  safeIntegers(enabled?: boolean): boolean | this {
    this.#expectUsable();
    if (enabled === undefined) return this.#bigints;
    this.#bigints = Boolean(enabled);
    return this;
  }

  /** The names of the result columns. */
  get columnNames(): string[] {
    return this.reader ? [...this.#core.columnNames()] : [];
  }

  /** The storage classes of the first row. It runs the statement, which must be read-only. */
  get columnTypes(): ColumnType[] {
    if (!this.readonly)
      throw new Error(
        'columnTypes is not available for non-read-only statements (INSERT, UPDATE, DELETE, etc.)',
      );
    this.#start([]);
    const values = this.#next(true) ?? new Array(this.#core.columnCount).fill(null);
    this.#core.reset();
    return values.map(typeOf);
  }

  /** The declared type of each result column, or null for an expression. */
  get declaredTypes(): (string | null)[] {
    return this.reader ? this.#core.columns().map(({ type }) => type) : [];
  }

  /** The number of parameters. */
  get paramsCount(): number {
    this.#expectUsable();
    return this.#core.parameterCount;
  }

  /** Whether it returns rows. */
  get reader(): boolean {
    this.#expectUsable();
    return this.#core.columnCount > 0;
  }

  /** Whether it leaves the database unchanged. */
  get readonly(): boolean {
    this.#expectUsable();
    return this.#core.readonly;
  }

  /** Whether it can no longer run. */
  get isFinalized(): boolean {
    const { state } = this.#handle;
    return this.#isFinalized || state === 'released' || (state === 'closed' && this.#isOwned);
  }

  /** The properties of Bun's native statement that describe it. */
  get native(): { columns: string[]; columnsCount: number; paramsCount: number } {
    const columns = this.columnNames;
    const facts = { columns, columnsCount: columns.length, paramsCount: this.paramsCount };
    return Object.assign(facts, { toString: () => this.toString() });
  }

  /** Frees the statement. */
  finalize(): void {
    if (this.isFinalized) return;
    this.#handle.expectNoCallback();
    this.#isFinalized = true;
    this.#core.finalize();
    this.#handle.release(this);
  }

  /** Frees the statement. */
  [Symbol.dispose](): void {
    this.finalize();
  }

  /** The SQL with the current parameter values. */
  toString(): string {
    return this.isFinalized ? '' : this.#core.expandedSql(this.#bindings.values);
  }

  /** Describes the statement. */
  toJSON(): { sql: string; isFinalized: boolean; paramsCount: number; columnNames: string[] } {
    const { isFinalized, paramsCount, columnNames } = this;
    return { sql: this.toString(), isFinalized, paramsCount, columnNames };
  }

  #expectUsable(): void {
    if (this.isFinalized)
      throw new Error(this.#isFinalized ? 'Statement has finalized' : 'Database has closed');
    this.#handle.expectNoCallback();
  }

  #bind(args: readonly unknown[]): void {
    this.#expectUsable();
    this.#run++;
    this.#core.reset();
    if (this.#core.parameterCount > 0) this.#bindings.set(args, this.#bigints);
  }

  #start(args: readonly unknown[]): void {
    this.#bind(args);
    try {
      this.#core.start(this.#bindings.values);
    } catch (error) {
      throw convertError(error);
    }
  }

  #next(bigints: boolean): SqlValue[] | undefined {
    try {
      return this.#core.next(bigints);
    } catch (error) {
      throw convertError(error);
    }
  }

  #collect<T>(args: P, bigints: boolean, convert: (values: SqlValue[]) => T): T[] {
    this.#start(args);
    const rows: T[] = [];
    for (let values = this.#next(bigints); values; values = this.#next(bigints))
      rows.push(convert(values));
    return rows;
  }

  #row(values: SqlValue[]): R {
    const names = this.#core.columnNames();
    if (names !== this.#names) this.#build = rowBuilder((this.#names = names), this.#prototype);
    return this.#build!(toApplication(values, this.#bigints)) as R;
  }
}

/** Every INTEGER must be a `bigint`. */
function typeOf(value: SqlValue): ColumnType {
  if (value === null) return 'NULL';
  if (typeof value === 'object') return 'BLOB';
  if (typeof value === 'string') return 'TEXT';
  return typeof value === 'bigint' ? 'INTEGER' : 'FLOAT';
}

function rawBytes(value: SqlValue): Uint8Array | null {
  if (typeof value === 'object') return value;
  if (typeof value === 'string') return new TextEncoder().encode(value);
  const array = typeof value === 'bigint' ? BigInt64Array.of(value) : Float64Array.of(value);
  return new Uint8Array(array.buffer);
}
