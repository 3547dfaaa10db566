/** What `execute` and `queryOne` give back, and when they throw `NO_ROWS` or `TOO_MANY_ROWS`. */
import { badRequest, QuorliteError } from '../wire/error.ts';
import type { Column, OperationResult, StatementFailure, StatementResult } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import type { Decode } from './decode.ts';
import { toArrays, toObjects } from './rows.ts';
import type { ExecuteOptions, ExecuteResult, IntegerMode } from './statements.ts';

const NONE: readonly never[] = Object.freeze([]);

/** Whether a write is to give its rows as arrays. Throws `BAD_REQUEST`. */
export function wantsArrays(options: ExecuteOptions | undefined): boolean {
  const format = options?.format ?? 'objects';
  if (format === 'objects' || format === 'arrays') return format === 'arrays';
  throw badRequest("format must be 'objects' or 'arrays'");
}

/**
 * What one statement did, with its rows as arrays or as objects. Throws `BAD_REQUEST`, outcome applied, for columns of one name
 * that the cluster let pass: at feature level 1 it does not look at them.
 */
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
    lastInsertRowid: integers === 'auto' ? rowid : toRowid(rowid, integers),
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

function toRowid(rowid: number | bigint, integers: IntegerMode): number | bigint {
  return integers === 'bigint' ? BigInt(rowid) : Number(rowid);
}

/** The single result of `execute`. */
export function statementOf(result: OperationResult): StatementResult {
  if (result.type === 'statement') return result.result;
  throw surprising(result);
}

/** The results of `txn` and `batch`. */
export function statementsOf(
  result: OperationResult,
): readonly (StatementResult | StatementFailure)[] {
  if (result.type === 'statements') return result.results;
  throw surprising(result);
}

/** The result of `migrate`. */
export function migratedOf(result: OperationResult): OperationResult & { type: 'migrated' } {
  if (result.type === 'migrated') return result;
  throw surprising(result);
}

/** The result of a change of settings. */
export function settingsOf(result: OperationResult): { [name: string]: number } {
  if (result.type === 'settings') return { ...result.settings };
  throw surprising(result);
}

function surprising({ type }: OperationResult): QuorliteError {
  return new QuorliteError('CORRUPT', `unexpected result type '${type}'`, {
    outcome: 'applied',
  });
}

/** The one row of `queryOne`. Throws `NO_ROWS`, `TOO_MANY_ROWS`. */
export function exactlyOne<T>(rows: readonly T[]): T {
  if (rows.length === 1) return rows[0]!;
  if (rows.length === 0) throw new QuorliteError('NO_ROWS', 'the query returned no row');
  throw tooMany(rows);
}

/** The row of `queryOptional`. Throws `TOO_MANY_ROWS`. */
export function atMostOne<T>(rows: readonly T[]): T | undefined {
  if (rows.length <= 1) return rows[0];
  throw tooMany(rows);
}

function tooMany(rows: readonly unknown[]): QuorliteError {
  return new QuorliteError('TOO_MANY_ROWS', `the query returned ${rows.length} rows, not one`);
}
