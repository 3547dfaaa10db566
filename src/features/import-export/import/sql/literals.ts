/**
 * Parses the values of an INSERT without SQLite. It supports literals, and the expressions that
 * dumps use for control characters: `replace`, `char`, `unistr`, `||` and `CAST(X'…' AS TEXT)`.
 */

import { fromHex } from '@exodus/bytes/hex.js';
import { skipBlank } from '../../../../sql/tokenizer.ts';
import type { ByteWriter } from '../../../../wire/bytes.ts';
import { type BoundValue, TAG_POSITIVE, TAG_TEXT, writeValue } from '../../../../wire/value.ts';

const NUMBER = /[-+]?(?:(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|Inf\b)/iy;
const WORD = /[a-z]+\b/iy;
const AS_TEXT = /\s*AS\s+TEXT\s*\)/iy;
const ESCAPE = /\\(?:\\|u?([\da-fA-F]{4})|\+([\da-fA-F]{6})|U([\da-fA-F]{8})|)/g;
const CONSTANTS = new Map([
  ['NULL', null],
  ['TRUE', 1],
  ['FALSE', 0],
]);
const DEPTH_MAX = 8;
const SAFE_DIGITS = 15;
const ZERO = 0x30;

/** Undefined if the expression is unsupported or incomplete. */
type Literal = BoundValue | { readonly utf8: Uint8Array } | undefined;

export class Literals {
  text = '';
  at = 0;

  /** Consumes `sign` if it is the next token. */
  take(sign: string): boolean {
    if (this.text[this.at] !== sign) {
      this.at = skipBlank(this.text, this.at);
      if (this.text[this.at] !== sign) return false;
    }
    this.at++;
    return true;
  }

  /** Appends the values of `(…)` and returns their count; 0 if any is unsupported. */
  copyRow(out: ByteWriter): number {
    if (!this.take('(')) return 0;
    for (let count = 1; ; count++) {
      if (!this.#copyShortInteger(out)) {
        const value = this.#value(0);
        if (value === undefined) return 0;
        write(out, value);
      }
      if (!this.take(',')) return this.take(')') ? count : 0;
    }
  }

  /** Fast path for the most common value, which avoids allocating a string. */
  #copyShortInteger(out: ByteWriter): boolean {
    const { text, at } = this;
    let value = 0;
    let end = at;
    for (; end < text.length && end < at + SAFE_DIGITS; end++) {
      const digit = text.charCodeAt(end) - ZERO;
      if (digit < 0 || digit > 9) break;
      value = 10 * value + digit;
    }
    if (end === at || (text[end] !== ',' && text[end] !== ')')) return false;
    this.at = end;
    out.u8(TAG_POSITIVE);
    out.uint(value);
    return true;
  }

  #value(depth: number): Literal {
    let value = this.#term(depth);
    while (typeof value === 'string' && this.take('|')) {
      const more = this.text[this.at++] === '|' ? this.#term(depth) : undefined;
      value = typeof more === 'string' ? value + more : undefined;
    }
    return value;
  }

  #term(depth: number): Literal {
    this.at = skipBlank(this.text, this.at);
    const first = this.text[this.at];
    // Where no column is in scope, sqlite3 reads a double-quoted name as a string.
    if (first === "'" || first === '"') return this.#quoted(first);
    const number = this.#match(NUMBER);
    if (number !== undefined) return numberOf(number);
    const word = this.#match(WORD)?.toUpperCase() ?? '';
    if (word === 'X' && this.text[this.at] === "'") return bytesOf(this.#quoted("'"));
    if (!this.take('(')) return CONSTANTS.get(word);
    return depth < DEPTH_MAX ? this.#call(word, depth + 1) : undefined;
  }

  #call(name: string, depth: number): Literal {
    const values = [this.#value(depth)];
    if (name === 'CAST')
      return values[0] instanceof Uint8Array && this.#match(AS_TEXT)
        ? { utf8: values[0] }
        : undefined;
    while (this.take(',')) values.push(this.#value(depth));
    if (!this.take(')')) return undefined;
    if (name === 'CHAR')
      return values.every(isCodePoint)
        ? values.map((code) => String.fromCodePoint(code)).join('')
        : undefined;
    if (!values.every((value): value is string => typeof value === 'string')) return undefined;
    const [text, from, to] = values;
    if (name === 'UNISTR' && values.length === 1) return unescaped(text!);
    return name === 'REPLACE' && values.length === 3 && from
      ? text!.split(from).join(to)
      : undefined;
  }

  #quoted(quote: string): string | undefined {
    const { text, at } = this;
    const first = text.indexOf(quote, at + 1);
    let end = first;
    while (end >= 0 && text[end + 1] === quote) end = text.indexOf(quote, end + 2);
    if (end < 0) return undefined;
    this.at = end + 1;
    const inner = text.slice(at + 1, end);
    return end === first ? inner : inner.replaceAll(quote + quote, quote);
  }

  #match(pattern: RegExp): string | undefined {
    const { text, at } = this;
    pattern.lastIndex = at;
    if (!pattern.test(text)) return undefined;
    this.at = pattern.lastIndex;
    return text.slice(at, this.at);
  }
}

function write(out: ByteWriter, value: Exclude<Literal, undefined>): void {
  if (typeof value === 'object' && value !== null && 'utf8' in value) {
    out.u8(TAG_TEXT);
    out.blob(value.utf8);
  } else writeValue(out, value);
}

/** An integer beyond 64 bits is a REAL, as in SQLite. */
function numberOf(text: string): BoundValue {
  const value = Number(text);
  if (Number.isNaN(value)) return text[0] === '-' ? -Infinity : Infinity;
  if (!Number.isInteger(value)) return value;
  if (/[.e]/i.test(text)) return { $real: value };
  if (Number.isSafeInteger(value)) return value || 0;
  const exact = BigInt(text);
  return BigInt.asIntN(64, exact) === exact ? exact : value;
}

function bytesOf(hex: string | undefined): Uint8Array | undefined {
  if (hex === undefined || hex.length % 2 === 1 || /[^\da-f]/i.test(hex)) return undefined;
  return fromHex(hex);
}

function isCodePoint(value: Literal): value is number {
  return (
    typeof value === 'number' && value >>> 0 === value && value <= 0x10ffff && value >> 11 !== 0x1b
  );
}

function unescaped(text: string): string | undefined {
  let isValid = true;
  const plain = text.replace(ESCAPE, (whole, four, six, eight) => {
    if (whole === '\\\\') return '\\';
    const code = Number.parseInt(four ?? six ?? eight, 16);
    isValid &&= isCodePoint(code);
    return isValid ? String.fromCodePoint(code) : '';
  });
  return isValid ? plain : undefined;
}
