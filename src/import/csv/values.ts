/** Converts a CSV field to a SQL value. It never becomes a number that would lose digits. */
import type { BoundValue } from '../../wire/value.ts';
import { type Field, textOf } from './records.ts';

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
/** Maximum significant digits of a printed REAL. */
const REAL_DIGITS = 17;

export function affinityOf(type: string): Affinity {
  if (/int/i.test(type)) return 'number';
  if (/char|clob|text/i.test(type)) return 'text';
  return /blob|^(?:any)?$/i.test(type) ? 'none' : 'number';
}

export function fieldValue(field: Field, affinity: Affinity, notation: Notation): BoundValue {
  const text = textOf(field);
  // In a comma-separated file, a number that contains a comma has to be quoted.
  const mayBeNumber = notation.quotesAll || (notation.decimal !== undefined && text.includes(','));
  if (typeof field !== 'string' && !mayBeNumber) return text;
  if (notation.null === undefined ? field === '' : text === notation.null) return null;
  if (text[1] === "'" && text.length % 2 === 1 && /^X'[\da-fA-F]*'$/.test(text))
    return blobOf(text);
  if (affinity === 'text' || (notation.exact && /^\s|\s$|^-?\.|\.\d+0$/.test(text))) return text;
  const count = smallIntegerOf(text);
  if (count > 0) return count;
  const bare =
    notation.decimal === undefined ? text.trim() : normalized(text.trim(), notation.decimal);
  if (bare === '') return affinity === 'number' ? null : text;
  return (INTEGER.test(bare) ? integerOf(bare) : realOf(bare)) ?? text;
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
function normalized(text: string, decimal: '.' | ','): string {
  const pointed =
    decimal === '.' ? text : text.replace(/[.,]/g, (mark) => (mark === '.' ? ',' : '.'));
  return GROUPED.test(pointed) ? pointed.replace(/[,'\s]/g, '') : pointed;
}

function integerOf(digits: string): number | bigint | null {
  const number = Number(digits);
  if (Number.isSafeInteger(number)) return number;
  const large = BigInt(digits);
  return BigInt.asIntN(64, large) === large ? large : null;
}

function realOf(text: string): BoundValue {
  if (text.length > 400 || !REAL.test(text)) return null;
  const digits =
    text.length > REAL_DIGITS ? text.replace(/e.*|\D/gi, '').replace(/^0+|0+$/g, '') : '';
  if (digits.length > REAL_DIGITS) return null;
  const real = Number(text);
  const isTooSmall = real === 0 && /^[-0.]*[1-9]/.test(text);
  const isTooLarge = !Number.isFinite(real) && !/^-?9(?:\.0)?e\+?999$/i.test(text);
  return isTooSmall || isTooLarge ? null : { $real: real };
}

function blobOf(literal: string): Uint8Array {
  const bytes = new Uint8Array((literal.length - 3) / 2);
  const digit = (at: number): number =>
    (literal.charCodeAt(at) & 15) + 9 * (literal.charCodeAt(at) >> 6);
  for (let i = 0; i < bytes.length; i++) bytes[i] = 16 * digit(2 * i + 2) + digit(2 * i + 3);
  return bytes;
}
