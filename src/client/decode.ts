/**
 * The `decode` option: converts values to Dates, parsed JSON, booleans and UUID strings by the
 * declared type of their column.
 */

import { badRequest, type Outcome, QuorliteError } from '../util/error.ts';
import type { Column } from '../wire/result.ts';
import type { SqlValue } from '../wire/value.ts';
import { hexOf } from './hex.ts';
import { toDate } from './to-date.ts';

/** Converts a stored value that is not NULL. It should throw if the value has the wrong format. */
export type Decoder = (value: NonNullable<SqlValue>) => unknown;

/**
 * `true` enables the built-in decoders. An object maps declared types in upper case, such as
 * `DATETIME`, to decoders that extend or replace the built-in ones.
 */
export type Decode = boolean | { readonly [declaredType: string]: Decoder };

const date: Decoder = (value) => toDate(`${value}`);

const BUILT_IN: Exclude<Decode, boolean> = {
  DATE: date,
  DATETIME: date,
  TIMESTAMP: date,
  BOOL: boolean,
  BOOLEAN: boolean,
  // A column declared as JSON stores a numeric string as a number.
  JSON: (value) => JSON.parse(typeof value === 'object' ? '' : `${value}`),
  UUID: uuid,
};

function boolean(value: SqlValue): boolean {
  if (/^[01]$/.test(`${value}`)) return `${value}` === '1';
  throw badRequest('a boolean must be 0 or 1');
}

function uuid(value: NonNullable<SqlValue>): string {
  if (typeof value === 'string') return value;
  if ((value as Uint8Array).length !== 16) throw badRequest('a UUID must be a string or 16 bytes');
  return hexOf(value as Uint8Array).replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
}

/** The first word of a declared type in upper case: `TIMESTAMP` for `timestamp(3)`. */
export function typeName(decltype: string | null): string {
  return /\w*/.exec(decltype ?? '')![0].toUpperCase();
}

/** Throws `BAD_REQUEST` with `outcome` for a value that does not match its column's type. */
export function decodeRows(
  columns: readonly Column[],
  rows: SqlValue[][],
  decode: Decode | undefined,
  outcome: Outcome = 'not-applied',
): unknown[][] {
  if (!decode) return rows;
  const all = { ...BUILT_IN, ...(decode as object) };
  const decoders = columns.map(({ decltype }) => all[typeName(decltype)]);
  return rows.map((row) =>
    row.map((value, i) => {
      try {
        return value === null || !decoders[i] ? value : decoders[i](value);
      } catch (cause) {
        const { name, decltype } = columns[i]!;
        throw new QuorliteError('BAD_REQUEST', `cannot decode column "${name}" as ${decltype}`, {
          outcome,
          cause,
          hint: 'pass decode: false or a custom decoder',
        });
      }
    }),
  );
}
