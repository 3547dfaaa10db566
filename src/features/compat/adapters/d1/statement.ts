/**
 * The D1-compatible prepared statement. As in D1, results contain integers as numbers and blobs as
 * arrays of bytes.
 */
import { lastWins } from '../../../../client/rows.ts';
import { isClientError } from '../../../../util/error.ts';
import type { SqlValue } from '../../../../wire/value.ts';
import { d1Error } from './errors.ts';
import type { D1Meta, Executor, StatementOutput } from './executor.ts';
import { limitedToOneRow } from './first-row.ts';

/** The result of `run` and `all`, and of each statement of `batch`. */
export interface D1Result<T = unknown> {
  /** Always true; a failed statement throws. */
  success: true;
  /** Statistics of the statement. */
  meta: D1Meta;
  /** The returned rows. */
  results: T[];
}

/** An immutable prepared statement, created by `prepare`. */
export class D1PreparedStatement {
  /** The SQL of the statement. */
  readonly statement: string;
  /** The bound parameter values. */
  readonly params: readonly unknown[];
  // Not `#`: tracers wrap statements in proxies.
  private readonly executor: Executor;

  /** @internal */
  constructor(executor: Executor, statement: string, params: readonly unknown[]) {
    this.executor = executor;
    this.statement = statement;
    this.params = params;
  }

  /** Returns a new statement with these parameter values. */
  bind(...values: unknown[]): D1PreparedStatement {
    return new D1PreparedStatement(this.executor, this.statement, values.map(toParameter));
  }

  /** Returns the first row, or the value of `column` in it. Returns null if there are no rows. */
  first<T = unknown>(column: string): Promise<T | null>;
  first<T = Record<string, unknown>>(): Promise<T | null>;
  async first(column?: string): Promise<unknown> {
    const answer = await this.answer(false).catch((error) => this.onlyFirstRow(error));
    const [row] = toD1Result<Record<string, unknown>>({
      ...answer,
      rows: answer.rows.slice(0, 1),
    }).results;
    if (row === undefined || column === undefined) return row ?? null;
    if (Object.hasOwn(row, column)) return row[column];
    throw new Error(`D1_COLUMN_NOTFOUND: Column not found (${column})`, {
      cause: new Error('Column not found'),
    });
  }

  /** Runs the statement, and returns its rows and statistics. */
  async run<T = Record<string, unknown>>(): Promise<D1Result<T>> {
    return toD1Result(await this.answer(true));
  }

  /** The same as `run`. */
  async all<T = Record<string, unknown>>(): Promise<D1Result<T>> {
    return toD1Result(await this.answer(true));
  }

  /**
   * Returns the rows as arrays, so columns may share a name. With `columnNames`, the first array
   * contains the names.
   */
  raw<T = unknown[]>(options: { columnNames: true }): Promise<[string[], ...T[]]>;
  raw<T = unknown[]>(options?: { columnNames?: false }): Promise<T[]>;
  async raw(options?: { columnNames?: boolean }): Promise<unknown[]> {
    const { columns, rows } = await this.answer(false);
    const names = options?.columnNames ? [columns.map(({ name }) => name)] : [];
    return [...names, ...rows.map(toD1Row)];
  }

  /** Repeats a query whose result was too large with a limit of one row. Rethrows any other error. */
  private async onlyFirstRow(error: Error): Promise<StatementOutput> {
    const cause = (error.cause as Error | undefined)?.cause;
    const isTooLarge = isClientError(cause) && cause.code === 'RESULT_TOO_LARGE';
    const statement = isTooLarge ? limitedToOneRow(this.statement) : null;
    if (statement === null) throw error;
    return (await this.executor.send([{ statement, params: this.params }], false))[0]!;
  }

  private async answer(needsSize: boolean): Promise<StatementOutput> {
    return (await this.executor.send([this], needsSize))[0]!;
  }
}

export function toD1Result<T>({ columns, rows, meta }: StatementOutput): D1Result<T> {
  return {
    success: true,
    meta,
    results: lastWins({
      columns,
      rows: rows.map((row) => (row.some(differsInD1) ? toD1Row(row) : row)) as SqlValue[][],
    }) as T[],
  };
}

function differsInD1(value: SqlValue): boolean {
  return typeof value === 'bigint' || ArrayBuffer.isView(value);
}

function toD1Row(row: readonly SqlValue[]): unknown[] {
  return row.map((value) => {
    if (typeof value === 'bigint') return Number(value);
    return ArrayBuffer.isView(value) ? Array.from(value) : value;
  });
}

function toParameter(value: unknown): unknown {
  if (value === null || typeof value === 'string') return value;
  // D1 sends JSON, which has no NaN, no infinity and no negative zero.
  if (typeof value === 'number') return Number.isFinite(value) ? value || 0 : null;
  if (typeof value === 'boolean') return Number(value);
  if (value instanceof ArrayBuffer) return new Uint8Array(value).slice();
  if (ArrayBuffer.isView(value))
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength).slice();
  if (Array.isArray(value) && value.every(isByte)) return Uint8Array.from(value);
  throw d1Error(
    'D1_TYPE_ERROR',
    `Type '${typeof value}' not supported for value '${String(value)}'`,
  );
}

function isByte(value: unknown): boolean {
  return typeof value === 'number' && value >= 0 && value < 256;
}
