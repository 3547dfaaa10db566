/** Converts the results of operations to the types that client calls return. */
import { amendError, badRequest, QuorliteError } from '../util/error.ts';
import type { Column, OperationResult, StatementFailure, StatementResult } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import type { Decode } from './decode.ts';
import { toArrays, toObjects } from './rows.ts';
import type { ExecuteOptions, ExecuteResult, IntegerMode } from './statements.ts';

const NONE: readonly never[] = Object.freeze([]);

/** Throws `BAD_REQUEST` for an unknown format. */
export function wantsArrays(options: ExecuteOptions | undefined): boolean {
  const format = options?.format ?? 'objects';
  if (format === 'objects' || format === 'arrays') return format === 'arrays';
  throw badRequest("format must be 'objects' or 'arrays'");
}

/** Throws `BAD_REQUEST` with the outcome `applied` for duplicate column names that the cluster has not refused. */
export function toExecuteResult<T>(
  result: StatementResult,
  index: number,
  integers: IntegerMode,
  arrays: boolean,
  decode?: Decode,
): ExecuteResult<T> {
  const { rowsAffected, lastInsertRowid: rowid, columns, rows = NONE } = result;
  return {
    rowsAffected,
    lastInsertRowid: toRowid(rowid, integers),
    rows: columns ? toRows(columns, rows, integers, arrays, decode) : [],
    columns: columns ?? NONE,
    index,
  };
}

function toRows<T>(
  columns: readonly Column[],
  rows: readonly (readonly SqlValue[])[],
  integers: IntegerMode,
  arrays: boolean,
  decode?: Decode,
): T[] {
  if (arrays) return toArrays(columns, rows, integers) as T[];
  return toObjects<T>(columns, rows, integers, decode, 'applied');
}

export function toRowid(rowid: number | bigint, integers: IntegerMode): number | bigint {
  if (integers === 'auto') return rowid;
  return integers === 'bigint' ? BigInt(rowid) : Number(rowid);
}

export function statementOf(result: OperationResult): StatementResult {
  if (result.type === 'statement') return result.result;
  throw unexpectedResult(result);
}

/** The results of `txn` and `batch`. */
export function statementsOf(
  result: OperationResult,
): readonly (StatementResult | StatementFailure)[] {
  if (result.type === 'statements') return result.results;
  throw unexpectedResult(result);
}

export function migratedOf(result: OperationResult): OperationResult & { type: 'migrated' } {
  if (result.type === 'migrated') return result;
  throw unexpectedResult(result);
}

export function settingsOf(result: OperationResult): { [name: string]: number } {
  if (result.type === 'settings') return { ...result.settings };
  throw unexpectedResult(result);
}

function unexpectedResult({ type }: OperationResult): QuorliteError {
  return new QuorliteError('CORRUPT', `unexpected result type '${type}'`, {
    outcome: 'applied',
  });
}

/** For one statement that was sent as a `txn`, because it has a lock: its errors have no position. */
export function withoutPosition(error: unknown): unknown {
  return error instanceof QuorliteError ? amendError(error, { statement: undefined }) : error;
}

export function exactlyOne<T>(rows: readonly T[]): T {
  if (rows.length === 1) return rows[0]!;
  if (rows.length === 0) throw new QuorliteError('NO_ROWS', 'the query returned no row');
  throw tooMany(rows);
}

export function atMostOne<T>(rows: readonly T[]): T | undefined {
  if (rows.length <= 1) return rows[0];
  throw tooMany(rows);
}

function tooMany(rows: readonly unknown[]): QuorliteError {
  return new QuorliteError('TOO_MANY_ROWS', `the query returned ${rows.length} rows, not one`);
}
