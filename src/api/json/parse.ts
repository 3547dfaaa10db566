/**
 * Parses JSON bodies without changing any number. Rejects invalid UTF-8, and nesting deeper than
 * `maxNesting`, with which a small body could exhaust the stack.
 */
import { badRequest, type QuorliteError } from '../../util/error.ts';
import { readExactly } from '../../wire/json/exact-numbers.ts';

const decoder = new TextDecoder('utf-8', { fatal: true });

/**
 * Parses JSON no deeper than `maxNesting`. Safe integers and fractions are numbers, other integers bigints, whole numbers
 * written with a point or an exponent are `WholeReal`. Throws `BAD_REQUEST`.
 */
export function parseJson(bytes: Uint8Array, maxNesting: number): unknown {
  const isRounded = roundsNumbers(bytes, maxNesting);
  const text = decoded(bytes);
  const value = parsed(text);
  return isRounded ? readExactly(text) : value;
}

/** Validates JSON and returns it unchanged as a string. Throws `BAD_REQUEST`. */
export function jsonText(bytes: Uint8Array, maxNesting: number): string {
  roundsNumbers(bytes, maxNesting);
  const text = decoded(bytes);
  parsed(text);
  return text;
}

function decoded(bytes: Uint8Array): string {
  try {
    return decoder.decode(bytes);
  } catch {
    throw notUtf8();
  }
}

function parsed(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw notJson((error as Error).message);
  }
}

export function notUtf8(): QuorliteError {
  return badRequest('the body is not UTF-8');
}

export function notJson(reason: string): QuorliteError {
  return badRequest(`the body is not JSON: ${reason}`);
}

const QUOTE = 34;
const POINT = 46;
const ZERO = 48;
const E = 101;
const BACKSLASH = 92;
/** Most strings are shorter than this, and a loop finds their end faster than `indexOf`. */
const SHORT_STRING = 64;
/** Integers of fewer digits are safe. */
const UNSAFE_DIGITS = 16;

/**
 * Checks the nesting depth, and returns whether `JSON.parse` might change a number: a long one, or
 * one with an exponent or a fraction of zeros. Syntax errors are left to the parser.
 */
export function roundsNumbers(bytes: Uint8Array, maxNesting: number): boolean {
  let rounds = false;
  let depth = 0;
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i]!;
    if (byte === QUOTE) {
      i = endOfString(bytes, i + 1);
      continue;
    }
    if (isDigit(byte)) {
      const start = i;
      while (isDigit(bytes[i + 1]!)) i++;
      if (i - start + 1 >= UNSAFE_DIGITS) rounds = true;
      if (bytes[i + 1] === POINT) {
        for (i++; bytes[i + 1] === ZERO;) i++;
        if (!isDigit(bytes[i + 1]!)) rounds = true;
        while (isDigit(bytes[i + 1]!)) i++;
      }
      if ((bytes[i + 1]! | 32) === E) rounds = true;
      continue;
    }
    // `[` (91) and `{` (123) differ only in bit 5, as do `]` (93) and `}` (125).
    const folded = byte | 32;
    if (folded === 123) {
      if (++depth > maxNesting) throw tooDeep(maxNesting);
    } else if (folded === 125) {
      depth--;
    }
  }
  return rounds;
}

export function tooDeep(maxNesting: number): QuorliteError {
  return badRequest(`the body nests deeper than ${maxNesting} levels`);
}

/**
 * Returns the offset of the closing quote of the string whose content starts at `from`. The search
 * stops at `to`.
 */
export function endOfString(bytes: Uint8Array, from: number, to: number = bytes.length): number {
  let at = from;
  for (const near = from + SHORT_STRING; at < near; at++) {
    if (at >= to || bytes[at] === QUOTE) return at;
    if (bytes[at] === BACKSLASH) at++;
  }
  const searched = to < bytes.length ? bytes.subarray(0, to) : bytes;
  for (;;) {
    const end = searched.indexOf(QUOTE, at);
    if (end < 0) return to;
    let escapes = 0;
    while (end - escapes > at && bytes[end - 1 - escapes] === BACKSLASH) escapes++;
    if (escapes % 2 === 0) return end;
    at = end + 1;
  }
}

/** False for `undefined`, past the end of the input. */
function isDigit(byte: number): boolean {
  return byte >= ZERO && byte < ZERO + 10;
}
