/** Converts a field to a SQL value. It never becomes a number that would lose digits. */
import { fromHex } from '@exodus/bytes/hex.js';
import type { BoundValue } from '../../../../wire/value.ts';
import { type Field, type TypedField, textOf } from './grid.ts';

/** A file's conventions for values. */
export interface Notation {
  /** The string that means NULL. Default: an empty unquoted field. */
  readonly null: string | undefined;
  /** If set, thousands separators are accepted too. */
  readonly decimal: '.' | ',' | undefined;
  /** Every field is quoted, so quotes do not indicate a string. */
  readonly quotesAll: boolean;
  /**
   * The column types are unknown: a number that an export would write differently, such as 1.10,
   * stays a string for SQLite to convert.
   */
  readonly exact?: boolean;
}

/** A simplified SQLite affinity, which decides whether a numeric field becomes a number. */
export type Affinity = 'text' | 'number' | 'none';

/** Excludes a leading zero or plus sign, which indicates a code or a phone number. */
const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;
const REAL = /^-?(?:(?:0|[1-9]\d*)?\.\d+(?:e[-+]?\d{1,3})?|\de[-+]\d{1,3}|9e999)$/i;
/** A number with thousands separators. */
const GROUPED = /^-?[1-9]\d{0,2}(?:[,'\s]\d{3}){1,6}(?:\.\d+)?$/;
/** Text that a column with numeric affinity converts to a number. */
export const NUMERAL: RegExp = /^\s*[-+]?(?:\d+(?:\.\d*)?|\.\d+)(?:e[-+]?\d+)?\s*$/i;
/** A number with a currency, a percent sign or separators. */
const FORMATTED = /^[-+(]?(?:\p{Sc}\s?)?-?\d+(?:[.,'\s]\d{3})*(?:[.,]\d+)?(?:\s?[\p{Sc}%])?\)?$/u;
/** As versions of SQLite write it. */
const INFINITY = /^-?[19](?:\.0)?e\+?999$/i;
/** Significant digits: that every REAL holds, that identify a REAL, and that `sqlite3 -json` prints. */
const DIGITS = { exact: 15, unique: 17, printed: 20 } as const;

/** SQLite's affinity for a declared type. `ANY` converts nothing, as in a STRICT table. */
export function storedTypeOf(type: string): 'INTEGER' | 'TEXT' | 'BLOB' | 'REAL' | 'NUMERIC' {
  if (/int/i.test(type)) return 'INTEGER';
  if (/char|clob|text/i.test(type)) return 'TEXT';
  if (/blob|^(?:any)?$/i.test(type)) return 'BLOB';
  return /real|floa|doub/i.test(type) ? 'REAL' : 'NUMERIC';
}

export function affinityOf(type: string): Affinity {
  const stored = storedTypeOf(type);
  if (stored === 'TEXT') return 'text';
  return stored === 'BLOB' ? 'none' : 'number';
}

export function fieldValue(field: Field, affinity: Affinity, notation: Notation): BoundValue {
  if (typeof field !== 'string' && 'value' in field) {
    const { text, value } = field;
    if (value === null || value instanceof Uint8Array) return value;
    if (text === notation.null) return null;
    return affinity === 'text' ? text : value;
  }
  const text = textOf(field);
  if (typeof field !== 'string' && !notation.quotesAll && !hasSeparator(text, notation))
    return text;
  if (notation.null === undefined ? field === '' : text === notation.null) return null;
  if (text[1] === "'" && text.length % 2 === 1 && /^X'[\da-fA-F]*'$/.test(text))
    return fromHex(text.slice(2, -1));
  if (affinity === 'text' || (notation.exact && /^\s|\s$|^-?\.|\.\d+0$/.test(text))) return text;
  const count = smallIntegerOf(text);
  if (count > 0) return count;
  const bare =
    notation.decimal === undefined ? text.trim() : normalized(text.trim(), notation.decimal);
  if (bare === '') return affinity === 'number' ? null : text;
  return (INTEGER.test(bare) ? integerOf(bare) : realOf(bare)) ?? text;
}

/** The field for text that its format declares to be a number. */
export function numberField(text: string): TypedField {
  const value = /[.e]|^-0$/i.test(text) ? nearestReal(text) : integerOf(text);
  return { text, value: value ?? text };
}

/** Whether the nearest REAL, printed with as many digits as this numeral has, is another number. */
export function losesDigits(numeral: string): boolean {
  if (numeral.length <= DIGITS.exact && !/e/i.test(numeral)) return false;
  const real = Number(numeral);
  if (String(real) === numeral) return false;
  if (!Number.isFinite(real)) return !INFINITY.test(numeral);
  const digits = digitsOf(numeral);
  if (digits === digitsOf(String(real))) return false;
  return digits.length > 100 || digits !== digitsOf(real.toPrecision(digits.length));
}

/** Whether text is a number for a reader, such as $12.50 or 1,200. */
export function isFormattedNumber(text: string): boolean {
  return text.length <= 40 && FORMATTED.test(text.trim());
}

/** Quotes do not make such a number a string: a comma-separated file needs them, and other formats have no such numbers. */
function hasSeparator(text: string, { decimal }: Notation): boolean {
  return decimal !== undefined && (text.includes(',') || (decimal === ',' && text.includes('.')));
}

/** Whether a field is a number with a decimal comma, such as 12,50 or 1.200,5. */
export function hasDecimalComma(text: string): boolean {
  return text.includes(',') && realOf(normalized(text.trim(), ',')) !== null;
}

/** Fast path for positive integers of up to nine digits. Returns 0 for anything else. */
function smallIntegerOf(text: string): number {
  if (text.length > 9) return 0;
  let count = 0;
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48;
    count = 10 * count + digit;
    if (digit < 0 || digit > 9 || count === 0) return 0;
  }
  return count;
}

/** Normalizes a number to SQL notation. */
export function normalized(text: string, decimal: '.' | ','): string {
  const pointed =
    decimal === '.' ? text : text.replace(/[.,]/g, (mark) => (mark === '.' ? ',' : '.'));
  return GROUPED.test(pointed) ? pointed.replace(/[,'\s]/g, '') : pointed;
}

/** Null beyond 64 bits. */
export function integerOf(digits: string): number | bigint | null {
  const number = Number(digits);
  if (Number.isSafeInteger(number)) return number || 0;
  if (Math.abs(number) > 2 ** 63) return null;
  const large = BigInt(digits);
  return BigInt.asIntN(64, large) === large ? large : null;
}

function realOf(text: string): BoundValue {
  return text.length <= 400 && REAL.test(text) ? nearestReal(text) : null;
}

/** Null if the number is out of range, or has more digits than a REAL. */
function nearestReal(text: string): BoundValue {
  const real = Number(text);
  if (!Number.isFinite(real)) return INFINITY.test(text) ? { $real: real } : null;
  if (real === 0 && digitsOf(text) !== '') return null;
  const digits = text.length > DIGITS.unique ? digitsOf(text) : '';
  return digits.length <= DIGITS.unique || isPrintedReal(digits, real) ? { $real: real } : null;
}

/**
 * Whether the surplus digits are those of the REAL itself, as in 0.10000000000000000555. `sqlite3` errs by up to 5 in
 * 10^19, and prints 13 as 12.999999999999999999.
 */
function isPrintedReal(digits: string, real: number): boolean {
  if (digits.length > DIGITS.printed) return false;
  const given = BigInt(digits.padEnd(DIGITS.printed, '0'));
  const own = BigInt(digitsOf(real.toPrecision(DIGITS.printed)).padEnd(DIGITS.printed, '0'));
  // The second case is 9.99… for 10.
  return [own, 10n * own].some((exact) => Math.abs(Number(given - exact) / Number(exact)) <= 5e-19);
}

/** The significant digits of a numeral. */
function digitsOf(numeral: string): string {
  return /[1-9](?:\d*[1-9])?/.exec(numeral.replace(/e.*|\D/gi, ''))?.[0] ?? '';
}
