/**
 * Assembles a long JSON body from pieces. `JSON.parse` parses each piece and reports its syntax
 * errors. The methods are generators that yield between steps, because even one string can be long.
 */

import { badRequest } from '../../util/error.ts';
import { readExactly } from '../../wire/json/exact-numbers.ts';
import type { Steps } from '../../wire/long-result.ts';
import { endOfString, notJson, notUtf8, roundsNumbers } from './parse.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf];
const SPACE = 32;
const COLON = 58;
const BRACE = 123;
/** No valid request has more, and large objects are slow. */
const MAX_FIELDS = 100_000;
/** The equivalent limit for arrays of scalars. */
const MAX_SCALARS = 1_000_000;
/** Strings of this size are parsed separately. Field names must be shorter. */
export const TEXT_BYTES: number = 64 * 1024;
/** Bytes of a long string that are parsed in one step. */
const STEP_BYTES = 256 * 1024;
const BLANK = /^[ \t\n\r]*$/;
const COMMA_FIRST = /^[ \t\n\r]*,/;
/** The position in a `JSON.parse` message. Line and column refer to the piece, and are dropped. */
const POSITION = /position (\d+)( \(line.*\))?/;

type Fields = { [name: string]: unknown };

interface Container {
  readonly value: unknown[] | Fields;
  readonly open: string;
  readonly close: string;
  /** Stands for the elements before a fragment. It must not be a number, or a following `.0` would parse as its fraction. */
  readonly element: string;
  count: number;
  /**
   * The expected token: an element or the end (`any`), an element after a comma, or a comma or the
   * end.
   */
  next: 'any' | 'element' | 'comma';
}

function arrayPart(): Container {
  return { value: [], open: '[', close: ']', element: 'null', count: 0, next: 'any' };
}

function objectPart(): Container {
  return { value: {}, open: '{', close: '}', element: '"":null', count: 0, next: 'any' };
}

/**
 * The scanner passes in the brackets and commas at which to cut. The body is treated as the only
 * element of an outer array.
 */
export class PieceParser {
  /** Offset of the first unparsed byte. */
  at = 0;
  readonly #bytes: Uint8Array;
  readonly #parts: Container[] = [arrayPart()];
  /** UTF-16 offsets of `at` and of the current piece, for error positions. */
  #units = 0;
  #textAt = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    if (BYTE_ORDER_MARK.every((byte, i) => bytes[i] === byte)) this.at = BYTE_ORDER_MARK.length;
  }

  get depth(): number {
    return this.#parts.length - 1;
  }

  /**
   * Parses up to the comma before `elements[depth]`, opening the enclosing arrays and objects at
   * `brackets`.
   */
  *parseTo(depth: number, brackets: readonly number[], elements: readonly number[]): Steps<void> {
    for (;;) {
      const element = elements[this.depth]!;
      if (element > this.at) yield* this.#parse(element - 1, null);
      if (this.depth === depth) return;
      this.#begin(brackets[this.depth + 1]!);
    }
  }

  /** Closes the innermost array or object at the bracket at `at`. */
  *close(at: number): Steps<void> {
    yield* this.#parse(at, String.fromCharCode(this.#bytes[at]!));
    if (this.depth === 0)
      throw notJson(`unexpected closing bracket at position ${this.#units - 1}`);
    this.#parts.pop();
  }

  /** Parses the long string that opens at `quote`, and advances past it. Call `parseTo` first. */
  *text(quote: number): Steps<void> {
    const part = this.#parts.at(-1)!;
    if (!Array.isArray(part.value) && !this.#isNamed(quote))
      throw badRequest(`a field name in the body has more than ${TEXT_BYTES} bytes`);
    const named = this.#upTo(quote, '""');
    const pieces: string[] = [];
    for (let isLast = false; !isLast;) {
      const piece = pieceOfText(this.#bytes, this.at, STEP_BYTES);
      isLast = piece.isLast;
      const suffix = piece.end < this.#bytes.length ? '"' : '';
      pieces.push(this.#parsed('"', this.#take(piece.end), suffix) as string);
      yield;
    }
    this.#step();
    // `join` flattens the string now. `+=` would defer that cost to its first reader.
    const text = pieces.join('');
    for (const name in named) named[name] = text;
    append(part, named);
    part.next = 'comma';
  }

  *end(): Steps<unknown> {
    const { length } = this.#bytes;
    if (this.depth > 0) yield* this.#parse(length, '');
    yield* this.#parse(length, ']');
    const values = this.#parts[0]!.value as unknown[];
    if (values.length === 1) return values[0];
    throw notJson(values.length === 0 ? 'it is blank' : 'there is more than one value');
  }

  /** Parses elements up to `end`, which is a comma or the end of the array or object. */
  *#parse(end: number, close: string | null): Steps<void> {
    const part = this.#parts.at(-1)!;
    const from = this.at;
    let text = this.#take(end);
    this.#step();
    yield;
    if (part.next === 'comma') {
      const comma = COMMA_FIRST.exec(text)?.[0];
      if (comma === undefined) {
        if (close !== part.close || !BLANK.test(text)) {
          this.#parsed(part.open + part.element, text, close ?? part.close);
        }
        part.next = 'element';
        return;
      }
      text = text.slice(comma.length);
      this.#textAt += comma.length;
      part.next = 'element';
    }
    const piece = this.#parsed(part.open, text, close ?? part.close);
    yield;
    const exact = roundsNumbers(this.#bytes.subarray(from, end), Number.POSITIVE_INFINITY)
      ? readExactly(part.open + text + part.close)
      : piece;
    const count = append(part, exact);
    if (count === 0 && (part.next === 'element' || close === null)) {
      const before = part.next === 'element' ? `${part.element},` : '';
      this.#parsed(part.open + before, text, close ?? ',');
    }
    part.next = 'element';
  }

  /** Whether a colon precedes `at`. */
  #isNamed(at: number): boolean {
    let before = at - 1;
    while (before > this.at && this.#bytes[before]! <= SPACE) before--;
    return this.#bytes[before] === COLON;
  }

  #begin(bracket: number): void {
    const part = this.#parts.at(-1)!;
    const named = this.#upTo(bracket, '[]');
    const begun = this.#bytes[bracket] === BRACE ? objectPart() : arrayPart();
    for (const name in named) named[name] = begun.value;
    append(part, named);
    part.next = 'comma';
    this.#parts.push(begun);
  }

  /**
   * Parses up to a value and skips its first character. Returns a one-element container with
   * `value` as a placeholder.
   */
  #upTo(begin: number, value: string): Fields {
    const part = this.#parts.at(-1)!;
    const before = part.next === 'comma' ? part.element : '';
    const text = this.#take(begin);
    const named = this.#parsed(part.open + before, text, value + part.close) as Fields;
    this.#step();
    return named;
  }

  #step(): void {
    this.at++;
    this.#units++;
  }

  #take(end: number): string {
    try {
      const text = decoder.decode(this.#bytes.subarray(this.at, end));
      this.at = end;
      this.#textAt = this.#units;
      this.#units += text.length;
      return text;
    } catch {
      throw notUtf8();
    }
  }

  /**
   * Parses the current piece between a prefix and a suffix, and maps error positions back to the
   * body.
   */
  #parsed(before: string, text: string, suffix: string): unknown {
    try {
      return JSON.parse(before + text + suffix);
    } catch (error) {
      const shift = this.#textAt - before.length;
      const { message } = error as Error;
      throw notJson(message.replace(POSITION, (_, at) => `position ${Number(at) + shift}`));
    }
  }
}

/** Appends the elements of a piece and returns their number. */
function append(part: Container, piece: unknown): number {
  const { value } = part;
  if (Array.isArray(value)) {
    const items = piece as unknown[];
    for (const item of items) value.push(item);
    if (value.length > MAX_SCALARS && typeof value[0] !== 'object') {
      throw badRequest(`an array has more than ${MAX_SCALARS} values`);
    }
    return items.length;
  }
  const fields = Object.entries(piece as Fields);
  part.count += fields.length;
  if (part.count > MAX_FIELDS) {
    throw badRequest(`an object has more than ${MAX_FIELDS} fields`);
  }
  for (const [name, item] of fields) setField(value, name, item);
  return fields.length;
}

/** Sets a property as `JSON.parse` does, treating `__proto__` as an ordinary name. */
function setField(object: Fields, name: string, value: unknown): void {
  if (name === '__proto__') {
    const field = { value, writable: true, enumerable: true, configurable: true };
    Object.defineProperty(object, name, field);
  } else {
    object[name] = value;
  }
}

const BACKSLASH = 92;
const U = 117;
/** Lengths of `\u0000` and of the other escapes. */
const LONGEST_ESCAPE = 6;
const ESCAPE = 2;

/** `end` is exclusive. `isLast` means that the closing quote or the end of input is there. */
interface TextPiece {
  readonly end: number;
  readonly isLast: boolean;
}

/**
 * Cuts about `maxBytes` from a JSON string at `from`, without splitting a character or an escape.
 */
function pieceOfText(bytes: Uint8Array, from: number, maxBytes: number): TextPiece {
  const until = from + maxBytes;
  if (until >= bytes.length) return { end: endOfString(bytes, from), isLast: true };
  const end = endOfString(bytes, from, until);
  if (end < until) return { end, isLast: true };
  return { end: beforeEscape(bytes, from, beforeCharacter(bytes, until)), isLast: false };
}

/** A UTF-8 character has at most three continuation bytes. */
function beforeCharacter(bytes: Uint8Array, at: number): number {
  let begin = at;
  while (begin > at - 3 && (bytes[begin]! & 0xc0) === 0x80) begin--;
  return begin;
}

/** Returns the start of the escape that `at` would split, or `at`. */
function beforeEscape(bytes: Uint8Array, from: number, at: number): number {
  const nearest = bytes.subarray(at - LONGEST_ESCAPE + 1, at).lastIndexOf(BACKSLASH);
  if (nearest < 0) return at;
  const begin = at - LONGEST_ESCAPE + 1 + nearest;
  let run = begin;
  while (run > from && bytes[run - 1] === BACKSLASH) run--;
  // In a run of backslashes, every second one is itself escaped.
  if ((begin - run) % 2 === 1) return at;
  const length = bytes[begin + 1] === U ? LONGEST_ESCAPE : ESCAPE;
  return begin + length > at ? begin : at;
}
