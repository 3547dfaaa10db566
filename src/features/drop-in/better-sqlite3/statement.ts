/** The prepared statement of better-sqlite3. */

import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { rowBuilder } from '../common/rows.ts';
import type { ColumnDefinition } from '../common/types.ts';
import { copyBlobs } from '../common/values.ts';
import type { Statement as CoreStatement } from '../contract.ts';
import { convertError } from './errors.ts';
import { abbreviatedSql, Handle } from './handle.ts';
import { Parameters, toApplication } from './values.ts';

/** The result of `run()`. */
export interface RunResult {
  /** The number of rows that the statement itself inserted, updated or deleted. */
  changes: number;
  /** The rowid of the connection's last insert. */
  lastInsertRowid: number | bigint;
}

type Mode = 'object' | 'pluck' | 'expand' | 'raw';

/** `pragma()` reads rows from any statement, and `explain()` needs no parameter values. */
export type Purpose = 'statement' | 'pragma' | 'explain';

const MAX_ITERATORS = 65_535;
/** One token of what may follow a statement: separators or a comment. */
const TRAILING = /[\t-\r ;]+|--[^\n]*|\/\*[\s\S]*?(?:\*\/|$)/y;

/** A prepared statement. `P` is the list of its arguments, `R` its row, and `D` its connection. */
export class Statement<P extends unknown[] = unknown[], R = unknown, D = unknown> {
  /** Whether it returns rows. */
  readonly reader: boolean;
  /** Whether it leaves the database unchanged. */
  readonly readonly: boolean;
  /** Its SQL. */
  readonly source: string;
  /** Its connection. */
  readonly database: D;
  readonly #handle: Handle;
  readonly #core: CoreStatement;
  readonly #parameters: Parameters;
  #bound: BoundValue[] | null;
  #bigints: boolean;
  #mode: Mode = 'object';
  #isIterating = false;
  /** The column names for which `#build` was made. */
  #names: readonly string[] | null = null;
  #build: (values: unknown[]) => unknown = first;

  /** Use `Database.prepare`. */
  constructor(database: D, handle: unknown, source: string, purpose: Purpose) {
    if (!(handle instanceof Handle))
      throw new TypeError('Statements can only be constructed by the db.prepare() method');
    const core = compile(handle, source);
    this.reader = core.columnCount > 0 || purpose === 'pragma';
    this.readonly = core.readonly;
    this.source = source;
    this.database = database;
    this.#handle = handle;
    this.#core = core;
    this.#parameters = new Parameters(core);
    this.#bound = purpose === 'explain' ? [] : null;
    this.#bigints = handle.bigints;
  }

  /** Whether an iterator is using it. */
  get busy(): boolean {
    return this.#isIterating;
  }

  /** Runs the statement and ignores its rows. Outside a transaction, a write blocks until it is replicated. */
  run(...args: P): RunResult {
    const handle = this.#handle;
    handle.expectReadable();
    this.#expectNoIterator();
    handle.expectWritable();
    const before = handle.connection.local.totalChanges;
    try {
      this.#start(this.#values(args));
      this.#core.reset();
    } catch (error) {
      throw convertError(error);
    }
    const { local } = handle.connection;
    const rowid = local.lastInsertRowid;
    return {
      changes: local.totalChanges === before ? 0 : local.changes,
      lastInsertRowid: this.#bigints ? BigInt(rowid) : Number(rowid),
    };
  }

  /** Returns the first row, or undefined. */
  get(...args: P): R | undefined {
    this.#expectReadable();
    try {
      this.#start(this.#values(args));
      const values = this.#core.next(this.#bigints);
      if (values === undefined) return undefined;
      this.#core.reset();
      return this.#row(values);
    } catch (error) {
      throw convertError(error);
    }
  }

  /** Returns all rows. */
  all(...args: P): R[] {
    this.#expectReadable();
    const rows: R[] = [];
    try {
      this.#start(this.#values(args));
      for (let values: SqlValue[] | undefined; (values = this.#core.next(this.#bigints));)
        rows.push(this.#row(values));
    } catch (error) {
      throw convertError(error);
    }
    return rows;
  }

  /** Reads rows on demand. Until the iterator ends, the connection accepts only reads. */
  iterate(...args: P): IterableIterator<R> & { readonly statement: Statement<P, R, D> } {
    this.#expectReadable();
    const handle = this.#handle;
    if (handle.iterators === MAX_ITERATORS)
      throw new RangeError('Too many active database iterators');
    let unstarted: BoundValue[] | null = copyBlobs(this.#values(args));
    let isDone = false;
    this.#isIterating = true;
    handle.iterators++;
    const finish = (): IteratorResult<R> => {
      handle.expectNoCallback();
      if (!isDone) {
        isDone = true;
        this.#isIterating = false;
        handle.iterators--;
        this.#core.reset();
      }
      return { value: undefined, done: true };
    };
    const next = (): IteratorResult<R> => {
      handle.expectNoCallback();
      if (isDone) return finish();
      try {
        if (unstarted !== null) this.#start(unstarted);
        this.#core.resetAfter(this);
        unstarted = null;
        const values = this.#core.next(this.#bigints);
        return values === undefined ? finish() : { value: this.#row(values), done: false };
      } catch (error) {
        finish();
        throw convertError(error);
      }
    };
    return {
      statement: this,
      next,
      return: finish,
      [Symbol.iterator]() {
        return this;
      },
    };
  }

  /** Binds the parameters permanently. Later calls take no arguments. */
  bind(...args: P): Statement<[], R, D> & this {
    if (this.#bound !== null)
      throw new TypeError('The bind() method can only be invoked once per statement object');
    this.#handle.expectReadable();
    this.#expectNoIterator();
    this.#bound = copyBlobs(this.#parameters.values(args));
    return this as Statement<[], R, D> & this;
  }

  /** Makes each row the value of its first column. */
  pluck(...toggle: [enabled?: boolean]): this {
    return this.#setMode('pluck', toggle);
  }

  /** Makes each row an object with one property per table. Expressions are under `$`. */
  expand(...toggle: [enabled?: boolean]): this {
    return this.#setMode('expand', toggle);
  }

  /** Makes each row an array. */
  raw(...toggle: [enabled?: boolean]): this {
    return this.#setMode('raw', toggle);
  }

  /** Returns every INTEGER as a `bigint`. */
  safeIntegers(...toggle: [enabled?: boolean]): this {
    this.#handle.expectNoCallback();
    this.#expectNoIterator();
    this.#bigints = isEnabled(toggle);
    return this;
  }

  /** Describes the result columns. */
  columns(): ColumnDefinition[] {
    this.#expectReader('columns');
    this.#handle.expectReadable();
    return this.#core.columns();
  }

  /** The SQL, with the values of `bind()` in place of its parameters. */
  toString(): string {
    if (this.#bound === null || !this.#handle.isOpen) return this.source;
    return abbreviatedSql(this.#core, this.#bound);
  }

  #setMode(mode: Mode, toggle: readonly unknown[]): this {
    this.#expectReader(mode);
    this.#handle.expectNoCallback();
    this.#expectNoIterator();
    if (isEnabled(toggle)) this.#mode = mode;
    else if (this.#mode === mode) this.#mode = 'object';
    this.#names = null;
    return this;
  }

  #expectReader(method: string): void {
    if (!this.reader)
      throw new TypeError(`The ${method}() method is only for statements that return data`);
  }

  #expectReadable(): void {
    if (!this.reader) throw new TypeError('This statement does not return data. Use run() instead');
    this.#handle.expectReadable();
    this.#expectNoIterator();
  }

  #expectNoIterator(): void {
    if (this.#isIterating) throw new TypeError('This statement is busy executing a query');
  }

  #values(args: readonly unknown[]): BoundValue[] {
    if (this.#bound === null) return this.#parameters.values(args);
    if (args.length > 0) throw new TypeError('This statement already has bound parameters');
    return this.#bound;
  }

  #start(values: BoundValue[]): void {
    const core = this.#core;
    this.#handle.log(core, values);
    core.start(values);
    if (core.columnCount === 0 || core.columnNames() === this.#names) return;
    this.#names = core.columnNames();
    if (this.#mode === 'object') this.#build = rowBuilder(this.#names);
    else if (this.#mode === 'expand') this.#build = expandedRowBuilder(core.columns());
    else this.#build = this.#mode === 'pluck' ? first : unchanged;
  }

  #row(values: SqlValue[]): R {
    return this.#build(toApplication(values, this.#bigints)) as R;
  }
}

/** A setting's method enables it when called without an argument. */
export function isEnabled(toggle: readonly unknown[]): boolean {
  if (toggle.length === 0) return true;
  if (typeof toggle[0] === 'boolean') return toggle[0];
  throw new TypeError('Expected first argument to be a boolean');
}

function compile({ connection }: Handle, sql: string): CoreStatement {
  try {
    const { statement, next } = connection.prepare(sql);
    if (statement === null) throw new RangeError('The supplied SQL string contains no statements');
    for (let at = next; at < sql.length && sql[at] !== '\0'; at = TRAILING.lastIndex) {
      TRAILING.lastIndex = at;
      if (TRAILING.test(sql)) continue;
      statement.finalize();
      throw new RangeError('The supplied SQL string contains more than one statement');
    }
    return statement;
  } catch (error) {
    throw convertError(error);
  }
}

function first(values: unknown[]): unknown {
  return values[0];
}

function unchanged(values: unknown[]): unknown {
  return values;
}

function expandedRowBuilder(columns: readonly ColumnDefinition[]): (values: unknown[]) => unknown {
  const tableOf = columns.map(({ table }) => table ?? '$');
  const tables = [...new Set(tableOf)];
  const parts = tables.map((table) => {
    const positions = [...tableOf.keys()].filter((at) => tableOf[at] === table);
    const build = rowBuilder(positions.map((at) => columns[at]!.name));
    return (values: unknown[]) => build(positions.map((at) => values[at]));
  });
  const build = rowBuilder(tables);
  return (values) => build(parts.map((part) => part(values)));
}
