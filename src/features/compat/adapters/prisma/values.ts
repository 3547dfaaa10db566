/**
 * Converts Prisma's dates, decimals, bytes and big integers, and infers the column types that
 * Prisma needs.
 */
import { fromBase64 } from '@exodus/bytes/base64.js';
import type { SqlValue } from '../../../../wire/value.ts';
import { isWholeReal } from '../../../../wire/whole-reals.ts';
import type { ArrayResult } from '../connection.ts';
import { type ColumnType, type PrismaRows, TYPE } from './contract.ts';

/** An ISO 8601 string that ends in `+00:00`, or milliseconds since the Unix epoch. */
export type TimestampFormat = 'iso8601' | 'unixepoch-ms';

/** Declared types, which take precedence over the types of the values. */
const DECLARED: readonly (readonly [RegExp, ColumnType])[] = [
  [/^(?:TEXT|CLOB|N?(?:VAR)?CHAR)/i, TYPE.text],
  [/^(?:INTEGER|(?:TINY|SMALL|MEDIUM)?INT|INT2|SERIAL)$/i, TYPE.int32],
  [/^(?:DATETIME|TIMESTAMP)$/i, TYPE.dateTime],
  [/^BOOLEAN$/i, TYPE.boolean],
  [/^(?:BIGINT|INT8|UNSIGNED BIG INT)$/i, TYPE.int64],
  [/^(?:REAL|NUMERIC|DOUBLE(?: PRECISION)?)$/i, TYPE.double],
  [/^FLOAT$/i, TYPE.float],
  [/^DECIMAL$/i, TYPE.numeric],
  [/^JSONB$/i, TYPE.json],
  [/^BLOB$/i, TYPE.bytes],
  [/^DATE$/i, TYPE.date],
  [/^TIME$/i, TYPE.time],
];

/**
 * Prisma passes values that JSON cannot represent as strings. A number for an integer field binds as INTEGER, or `increment`
 * would round beyond 2^53, and `divide` would store a fraction.
 */
export function toParameter(
  value: unknown,
  type: string | undefined,
  format: TimestampFormat,
): unknown {
  if (value instanceof Date) return stored(value, format);
  if ((type === 'int' || type === 'bigint') && isInt64(value)) return BigInt(value);
  if (typeof value !== 'string') return value;
  switch (type) {
    case 'int':
    case 'bigint':
      return BigInt(value);
    case 'float':
    case 'decimal':
      return { $real: Number(value) };
    case 'datetime':
      return stored(new Date(value), format);
    case 'bytes':
      try {
        return fromBase64(value);
      } catch {
        return value;
      }
    default:
      return value;
  }
}

/** A filter on an integer field may also have a fraction, or a bound such as `Number.MAX_VALUE`. */
function isInt64(value: unknown): value is number {
  return Number.isInteger(value) && Math.abs(value as number) < 2 ** 63;
}

function stored(date: Date, format: TimestampFormat): string | number {
  return format === 'iso8601' ? `${date.toISOString().slice(0, -1)}+00:00` : date.getTime();
}

export function toPrismaRows({ columns, rows }: ArrayResult): PrismaRows {
  const columnTypes = columns.map(
    ({ decltype }, i) =>
      DECLARED.find(([names]) => names.test(decltype ?? ''))?.[1] ?? typeOfValues(rows, i),
  );
  return {
    columnNames: columns.map(({ name }) => name),
    columnTypes,
    rows: rows.map((row) => row.map((value, i) => toPrismaValue(value, columnTypes[i]!))),
  };
}

/**
 * Infers from the first non-NULL value. The type is an integer only if all values are, or fractions
 * would be truncated.
 */
function typeOfValues(rows: readonly SqlValue[][], i: number): ColumnType {
  const first = rows.find((row) => row[i] !== null)?.[i];
  if (first === undefined) return TYPE.int32;
  if (typeof first === 'string') return TYPE.text;
  if (typeof first === 'object') return TYPE.bytes;
  const isReal = (row: SqlValue[]): boolean =>
    typeof row[i] === 'number' && (!Number.isSafeInteger(row[i]) || isWholeReal(row, i));
  return rows.some(isReal) ? TYPE.number : TYPE.int64;
}

function toPrismaValue(value: SqlValue, type: ColumnType): unknown {
  if (typeof value !== 'number' && typeof value !== 'bigint') return value;
  const number = Number(value);
  if (type === TYPE.dateTime) return new Date(number).toISOString();
  // A column declared as JSONB stores the string '1' as a number.
  if (type === TYPE.json) return String(value);
  if (typeof value === 'bigint') return Number.isSafeInteger(number) ? number : String(value);
  return type === TYPE.int32 || type === TYPE.int64 ? Math.trunc(value) : value;
}
