/** Converts result rows: integer modes, and objects keyed by column name. */
import { badRequest, type Outcome, QuorliteError } from '../util/error.ts';
import { type Column, repeatedColumn } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import { type Decode, decodeRows } from './decode.ts';
import type { ExecuteResult, IntegerMode, Row } from './statements.ts';

/** Declared types with REAL affinity in SQLite. */
const REAL_TYPE = /REAL|FLOA|DOUB/i;

/**
 * Throws `BAD_REQUEST` with `outcome` for duplicate column names, because an object could hold only
 * one of them. A column named `__proto__` becomes an ordinary property.
 */
export function toObjects<T>(
  columns: readonly Column[],
  rows: readonly (readonly SqlValue[])[],
  integers: IntegerMode,
  decode?: Decode,
  outcome: Outcome = 'not-applied',
): T[] {
  const repeated = repeatedColumn(columns);
  if (repeated !== null) throw ambiguous(repeated, outcome);
  const arrays = toArrays(columns, rows, integers);
  return keyByColumn(columns, decode ? decodeRows(columns, arrays, decode, outcome) : arrays);
}

/** Builds objects as other SQLite drivers do: of two columns with the same name, the last wins. */
export function lastWins({
  columns,
  rows,
}: Pick<ExecuteResult<SqlValue[]>, 'columns' | 'rows'>): Row[] {
  return keyByColumn(columns, rows);
}

function ambiguous(name: string, outcome: Outcome): QuorliteError {
  const instead = outcome === 'applied' ? "format: 'arrays'" : 'queryRaw, whose rows are arrays';
  return new QuorliteError('BAD_REQUEST', `two columns are named "${name}"`, {
    outcome,
    hint: `rename one with AS, or use ${instead}`,
  });
}

/**
 * Converts the integers of rows to the given mode. The engine's own representation is `auto`, so that mode returns `rows`
 * itself. `number` rounds integers beyond 2^53. `bigint` converts all whole numbers outside REAL columns, because a computed
 * 2.0 cannot be distinguished from 2.
 */
export function toArrays(
  columns: readonly Column[],
  rows: readonly (readonly SqlValue[])[],
  integers: IntegerMode,
): SqlValue[][] {
  if (integers === 'auto') return rows as SqlValue[][];
  if (integers === 'number') {
    return rows.map((row) =>
      row.map((value) => (typeof value === 'bigint' ? Number(value) : value)),
    );
  }
  checkIntegers(integers);
  const isReal = columns.map(({ decltype }) => decltype !== null && REAL_TYPE.test(decltype));
  return rows.map((row) =>
    row.map((value, i) =>
      Number.isSafeInteger(value) && !isReal[i] ? BigInt(value as number) : value,
    ),
  );
}

export function checkIntegers(mode: unknown): void {
  if (mode === 'auto' || mode === 'number' || mode === 'bigint') return;
  throw badRequest("integers must be 'auto', 'number' or 'bigint'");
}

/** Copies a cached row, including its blobs, so that the caller may modify it. */
export function copyRow(row: readonly SqlValue[]): SqlValue[] {
  return row.map((value) => (value instanceof Uint8Array ? new Uint8Array(value) : value));
}

function keyByColumn<T>(columns: readonly Column[], rows: readonly (readonly unknown[])[]): T[] {
  // Assigning to `__proto__` would not create a property.
  if (columns.some(({ name }) => name === '__proto__')) {
    return rows.map((row) => Object.fromEntries(columns.map(({ name }, i) => [name, row[i]])) as T);
  }
  // Assignment in a fixed order gives all rows one hidden class, which measured fastest.
  return rows.map((row) => {
    const object: { [column: string]: unknown } = {};
    for (let i = 0; i < columns.length; i++) object[columns[i]!.name] = row[i];
    return object as T;
  });
}
