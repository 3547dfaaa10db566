/** The prepared statements of `libsql` and `libsql/promise`. */
import type { BoundValue, SqlValue } from '../../../wire/value.ts';
import { Handle } from '../better-sqlite3/handle.ts';
import { toApplication } from '../better-sqlite3/values.ts';
import { rowBuilder } from '../common/rows.ts';
import type { ColumnDefinition } from '../common/types.ts';
import { copyBlobs } from '../common/values.ts';
import type { Statement as CoreStatement } from '../contract.ts';
import { converting, expectType, SqliteError } from './errors.ts';
import { parameterValues } from './parameters.ts';
import { compile } from './syntax.ts';
import type { RunResult } from './types.ts';

/** The original reads this far ahead, so an abandoned iterator over fewer rows holds no snapshot. */
const BATCH_ROWS = 100;

/** The methods that both APIs share. `R` is the row. */
export abstract class BaseStatement<R> {
  readonly #handle: Handle;
  /** Null if the SQL has no statement. */
  readonly #core: CoreStatement | null;
  #bigints: boolean;
  #isRaw = false;
  #isPlucking = false;
  /** The values of the last call. */
  #bound: readonly BoundValue[] = [];

  /** Use `Database.prepare`. */
  constructor(handle: unknown, sql: string) {
    if (!(handle instanceof Handle))
      throw new TypeError('Statements can only be constructed by the db.prepare() method');
    this.#handle = handle;
    this.#core = converting(() => compile(handle.connection, sql));
    this.#bigints = handle.bigints;
  }

  /** Whether it returns rows. */
  get reader(): boolean {
    this.#handle.expectOpen();
    return (this.#core?.columnCount ?? 0) > 0;
  }

  /** Makes each row an array. */
  raw(enabled?: boolean): this {
    if (!this.reader) throw new Error('The raw() method is only for statements that return data');
    this.#isRaw = expectType(enabled ?? true, 'boolean');
    return this;
  }

  /** Makes `all()` return the first value of each row. */
  pluck(enabled?: boolean): this {
    this.#isPlucking = enabled ?? true;
    return this;
  }

  /** Returns every INTEGER as a `bigint`. */
  safeIntegers(enabled?: boolean): this {
    this.#bigints = expectType(enabled ?? true, 'boolean');
    return this;
  }

  /** Describes the result columns. */
  columns(): ColumnDefinition[] {
    return this.reader ? this.#core!.columns() : [];
  }

  /** Runs the statement and ignores its rows. Outside a transaction, a write blocks until it is replicated. */
  run(...args: unknown[]): RunResult {
    const core = this.#expectStatement();
    const before = this.#handle.connection.local.totalChanges;
    const startMs = performance.now();
    converting(() => {
      core.start(this.#bind(core, args));
      core.reset();
    });
    const { local } = this.#handle.connection;
    return {
      changes: local.totalChanges === before ? 0 : local.changes,
      duration: secondsSince(startMs),
      lastInsertRowid: Number(local.lastInsertRowid),
    };
  }

  /** Returns the first row, or undefined. An object also has `_metadata.duration`, in seconds. */
  get(...args: unknown[]): R | undefined {
    const core = this.#expectStatement();
    const startMs = performance.now();
    const values = converting(() => {
      core.start(this.#bind(core, args));
      const first = core.next(this.#bigints);
      core.reset();
      return first && toApplication(first, this.#bigints);
    });
    if (values === undefined || this.#isRaw) return values as R | undefined;
    const row = rowBuilder(core.columnNames())(values);
    row['_metadata'] = { duration: secondsSince(startMs) };
    return row as R;
  }

  /** Has no effect, because no statement runs in the background. */
  interrupt(): void {}

  /** The statement starts when the first row is requested. */
  protected cursor(args: readonly unknown[]): IterableIterator<R> {
    const core = this.#expectStatement();
    const rows = this.#read(core, this.#bind(core, args));
    // It has no `return`, so a loop can continue where another has stopped.
    return {
      next() {
        const { value, done } = rows.next();
        return (done ? { done } : { value, done }) as IteratorResult<R>;
      },
      [Symbol.iterator]() {
        return this;
      },
    };
  }

  /** All rows, or with `pluck()` their first values. */
  protected rows(args: readonly unknown[]): R[] {
    const core = this.#expectStatement();
    const rows = [...this.#read(core, this.#bind(core, args))];
    return this.#isPlucking ? rows.map((row) => Object.values(row as object)[0]) : rows;
  }

  /** As in the original, a positional parameter without a value keeps that of the previous call. */
  #bind(core: CoreStatement, args: readonly unknown[]): BoundValue[] {
    const values = copyBlobs(parameterValues(core, args));
    for (let at = values.length; at < this.#bound.length; at++) values.push(this.#bound[at]!);
    this.#bound = values;
    return values;
  }

  *#read(core: CoreStatement, parameters: BoundValue[]): Generator<R> {
    const bigints = this.#bigints;
    this.#handle.expectOpen();
    converting(() => core.start(parameters));
    const build = this.#isRaw ? null : rowBuilder(core.columnNames());
    for (;;) {
      const batch = converting(() => nextBatch(core, bigints));
      if (batch.length === BATCH_ROWS) core.resetAfter(this);
      for (const values of batch)
        yield (build?.(withArrayBuffers(values, bigints)) ?? toApplication(values, bigints)) as R;
      if (batch.length < BATCH_ROWS) return;
      this.#handle.expectOpen();
    }
  }

  #expectStatement(): CoreStatement {
    this.#handle.expectOpen();
    if (this.#core === null) throw new SqliteError('not an error', 'SQLITE_OK', 0);
    return this.#core;
  }
}

/** A prepared statement of `libsql`. */
export class Statement<R = unknown> extends BaseStatement<R> {
  /** Reads rows on demand. */
  iterate(...args: unknown[]): IterableIterator<R> {
    return this.cursor(args);
  }

  /** Returns all rows. */
  all(...args: unknown[]): R[] {
    return this.rows(args);
  }
}

/** A prepared statement of `libsql/promise`. */
export class PromiseStatement<R = unknown> extends BaseStatement<R> {
  /** Reads rows on demand. */
  async iterate(...args: unknown[]): Promise<IterableIterator<R>> {
    return this.cursor(args);
  }

  /** Returns all rows. */
  async all(...args: unknown[]): Promise<R[]> {
    return this.rows(args);
  }
}

function nextBatch(core: CoreStatement, bigints: boolean): SqlValue[][] {
  const batch: SqlValue[][] = [];
  for (let row: SqlValue[] | undefined; batch.length < BATCH_ROWS && (row = core.next(bigints));)
    batch.push(row);
  return batch;
}

/** In the objects of `all()` and `iterate()`, a blob is an `ArrayBuffer`. */
function withArrayBuffers(values: SqlValue[], bigints: boolean): unknown[] {
  return toApplication(values, bigints).map((value) =>
    value instanceof Uint8Array ? value.buffer : value,
  );
}

function secondsSince(startMs: number): number {
  return (performance.now() - startMs) / 1000;
}
