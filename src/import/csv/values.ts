/** Which value a field of CSV stands for: NULL, a number, a blob or a text. Nothing becomes a number that would lose digits. */
import type { BoundValue } from '../../wire/value.ts';
import { type Field, textOf } from './records.ts';

/** How a file writes values. */
export interface Notation {
  /** Unless it is given, nothing at all. */
  readonly null: string | undefined;
  /** Where it is given, thousands may be marked, too. */
  readonly decimal: '.' | ',' | undefined;
  /** Every field has quotes, so they say nothing of its type. */
  readonly quotesAll: boolean;
  /** The types of the columns are not known: what an export would write otherwise, such as 1.10, is left to SQLite. */
  readonly exact?: boolean;
}

/** What a column makes of a field that looks like a number, as SQLite's affinity does. */
export type Affinity = 'text' | 'number' | 'none';

/** No zero or plus in front: those are codes and telephone numbers. */
const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;
const REAL = /^-?(?:(?:0|[1-9]\d*)?\.\d+(?:e[-+]?\d{1,3})?|\de[-+]\d{1,3}|9e999)$/i;
/** With marks between thousands. */
const GROUPED = /^-?[1-9]\d{0,2}(?:[,'\s]\d{3}){1,6}(?:\.\d+)?$/;
/** Significant digits that programs write of a REAL. */
const REAL_DIGITS = 17;

/** By SQLite's rules for a declared type. */
export function affinityOf(type: string): Affinity {
  if (/int/i.test(type)) return 'number';
  if (/char|clob|text/i.test(type)) return 'text';
  return /blob|^(?:any)?$/i.test(type) ? 'none' : 'number';
}

/** The value of a field. */
export function fieldValue(field: Field, affinity: Affinity, notation: Notation): BoundValue {
  const text = textOf(field);
  // Between commas a number with a comma has to have quotes.
  const mayBeNumber = notation.quotesAll || (notation.decimal !== undefined && text.includes(','));
  if (typeof field !== 'string' && !mayBeNumber) return text;
  if (notation.null === undefined ? field === '' : text === notation.null) return null;
  if (text[1] === "'" && text.length % 2 === 1 && /^X'[\da-fA-F]*'$/.test(text))
    return blobOf(text);
  if (affinity === 'text' || (notation.exact && /^\s|\s$|^-?\.|\.\d+0$/.test(text))) return text;
  const count = countOf(text);
  if (count > 0) return count;
  const bare = notation.decimal === undefined ? text.trim() : plain(text.trim(), notation.decimal);
  if (bare === '') return affinity === 'number' ? null : text;
  return (INTEGER.test(bare) ? integerOf(bare) : realOf(bare)) ?? text;
}

/** Whether a field is a number with a decimal comma, such as 12,50 or 1.200,5. */
export function hasDecimalComma(text: string): boolean {
  return text.includes(',') && realOf(plain(text.trim(), ',')) !== null;
}

/** Most numbers are up to nine plain digits, which need no pattern; 0 for all else. */
function countOf(text: string): number {
  if (text.length > 9) return 0;
  let count = 0;
  for (let at = 0; at < text.length; at++) {
    const digit = text.charCodeAt(at) - 48;
    count = 10 * count + digit;
    if (digit < 0 || digit > 9 || count === 0) return 0;
  }
  return count;
}

/** A number as SQL writes it. */
function plain(text: string, decimal: '.' | ','): string {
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
