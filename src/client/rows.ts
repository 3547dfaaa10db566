/** Makes objects of rows, keyed by column name, and refuses two columns of one name. */
import { type Outcome, QuorliteError } from '../wire/error.ts';
import { type Column, repeatedColumn } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import type { ExecuteResult, IntegerMode, Row } from './contract.ts';
import { type Decode, decodeRows } from './decode.ts';
import { convertIntegers } from './integers.ts';

/**
 * Makes objects out of rows. Throws `BAD_REQUEST` when two columns have one name, with `outcome`: an object would keep
 * only one of them. A column named `__proto__` becomes an ordinary property.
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
  const toObject = columns.some(isPrototype) ? carefulObject : plainObject;
  const values = decodeRows(columns, toArrays(columns, rows, integers), decode, outcome);
  return values.map((row) => toObject(columns, row)) as T[];
}

/** Objects as other drivers make them: of two columns of one name the last one stays. */
export function lastWins({
  columns,
  rows,
}: Pick<ExecuteResult<SqlValue[]>, 'columns' | 'rows'>): Row[] {
  const toObject = columns.some(isPrototype) ? carefulObject : plainObject;
  return rows.map((row) => toObject(columns, row) as Row);
}

function ambiguous(name: string, outcome: Outcome): QuorliteError {
  const instead = outcome === 'applied' ? "format: 'arrays'" : 'queryRaw, whose rows are arrays';
  return new QuorliteError('BAD_REQUEST', `two columns are named "${name}"`, {
    outcome,
    hint: `rename one with AS, or use ${instead}`,
  });
}

/** Rows as arrays, integers as asked; the same arrays when nothing has to change. */
export function toArrays(
  columns: readonly Column[],
  rows: readonly (readonly SqlValue[])[],
  integers: IntegerMode,
): SqlValue[][] {
  const convert = convertIntegers(integers, columns);
  if (convert === null) return rows as SqlValue[][];
  return rows.map((row) => converted(row, convert));
}

function converted(row: readonly SqlValue[], convert: (row: SqlValue[]) => void): SqlValue[] {
  const copy = row.slice();
  convert(copy);
  return copy;
}

function isPrototype({ name }: Column): boolean {
  return name === '__proto__';
}

/** Plain assignment in one order gives all rows of a result one hidden class: measured faster than any alternative. */
function plainObject(columns: readonly Column[], row: readonly unknown[]): object {
  const object: { [column: string]: unknown } = {};
  for (let i = 0; i < columns.length; i++) object[columns[i]!.name] = row[i];
  return object;
}

/** The same for columns that assignment does not make fields of. */
function carefulObject(columns: readonly Column[], row: readonly unknown[]): object {
  return Object.fromEntries(columns.map(({ name }, i) => [name, row[i]]));
}
