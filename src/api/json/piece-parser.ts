/**
 * How many fields an object of a long body may have, and how many values an array. Each piece is parsed by
 * `JSON.parse`, which also says what is wrong with it. A piece takes some steps, between which others may have their
 * turn: it can be one long text.
 */
import { QuorliteError } from '../../wire/error.ts';
import { setField } from '../../wire/json-reader.ts';
import type { Steps } from '../../wire/long-result.ts';
import { readExactly } from './exact-numbers.ts';
import { notJson, notUtf8, roundsNumbers } from './parse.ts';
import { pieceOfText } from './text-pieces.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const BYTE_ORDER_MARK = [0xef, 0xbb, 0xbf];
const SPACE = 32;
const COLON = 58;
const BRACE = 123;
/** No shape has more, and an object slows down with them. */
const MOST_FIELDS = 100_000;
/** The same of arrays whose elements have none. */
const MOST_SCALARS = 1_000_000;
/** Texts of so many bytes are parsed on their own. No name is so long. */
export const TEXT_BYTES: number = 64 * 1024;
/** Bytes of them that are parsed in one step. */
const STEP_BYTES = 256 * 1024;
const BLANK = /^[ \t\n\r]*$/;
const COMMA_FIRST = /^[ \t\n\r]*,/;
/** In a parser's message; lines and columns would be those of the piece. */
const POSITION = /position (\d+)( \(line.*\))?/;

type Fields = { [name: string]: unknown };

/** An array or object that has begun. */
interface Part {
  readonly value: unknown[] | Fields;
  readonly open: string;
  readonly close: string;
  /** Something that may stand in it. */
  readonly element: string;
  /** Fields of an object so far. */
  count: number;
  /** What may come next, if not its end: an element, which an `element` behind a comma has to be, or a comma. */
  next: 'any' | 'element' | 'comma';
}

function arrayPart(): Part {
  return { value: [], open: '[', close: ']', element: '0', count: 0, next: 'any' };
}

function objectPart(): Part {
  return { value: {}, open: '{', close: '}', element: '"":0', count: 0, next: 'any' };
}

/** Is told of the brackets and commas at which it may cut. The body itself is taken for the only element of an array. */
export class PieceParser {
  /** Up to here everything is parsed. */
  at = 0;
  readonly #bytes: Uint8Array;
  readonly #parts: Part[] = [arrayPart()];
  /** UTF-16 units up to `at`, and up to the text that is parsed now. */
  #units = 0;
  #textAt = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    if (BYTE_ORDER_MARK.every((byte, i) => bytes[i] === byte)) this.at = BYTE_ORDER_MARK.length;
  }

  /** Arrays and objects that have begun. */
  get depth(): number {
    return this.#parts.length - 1;
  }

  /** Parses up to the comma before `elements[depth]`, and begins the arrays and objects around it: their brackets are given. */
  *parseTo(depth: number, brackets: readonly number[], elements: readonly number[]): Steps<void> {
    for (;;) {
      const element = elements[this.depth]!;
      if (element > this.at) yield* this.#parse(element - 1, null);
      if (this.depth === depth) return;
      this.#begin(brackets[this.depth + 1]!);
    }
  }

  /** The part begun last ends with the bracket at `at`. */
  *close(at: number): Steps<void> {
    yield* this.#parse(at, String.fromCharCode(this.#bytes[at]!));
    if (this.depth === 0)
      throw notJson(`unexpected closing bracket at position ${this.#units - 1}`);
    this.#parts.pop();
  }

  /** Parses the long text whose quote is at `quote`, where `parseTo` has led; `at` is behind its end then. */
  *text(quote: number): Steps<void> {
    const part = this.#parts.at(-1)!;
    if (!Array.isArray(part.value) && !this.#isNamed(quote)) throw longName();
    const named = this.#upTo(quote, '""');
    const pieces: string[] = [];
    for (let isLast = false; !isLast; ) {
      const piece = pieceOfText(this.#bytes, this.at, STEP_BYTES);
      isLast = piece.isLast;
      const behind = piece.end < this.#bytes.length ? '"' : '';
      pieces.push(this.#parsed('"', this.#take(piece.end), behind) as string);
      yield;
    }
    this.#step();
    // In one go: `+=` would leave that to whoever looks at the text first.
    const text = pieces.join('');
    for (const name in named) named[name] = text;
    append(part, named);
    part.next = 'comma';
  }

  /** The value of the body. */
  *end(): Steps<unknown> {
    const { length } = this.#bytes;
    if (this.depth > 0) yield* this.#parse(length, '');
    yield* this.#parse(length, ']');
    const values = this.#parts[0]!.value as unknown[];
    if (values.length === 1) return values[0];
    throw notJson(values.length === 0 ? 'it is blank' : 'there is more than one value');
  }

  /** Parses elements up to `end`, where a comma stands, or what is taken for the end of the part. */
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

  /** Whether a colon stands before `at`. */
  #isNamed(at: number): boolean {
    let before = at - 1;
    while (before > this.at && this.#bytes[before]! <= SPACE) before--;
    return this.#bytes[before] === COLON;
  }

  /** Begins the array or object whose bracket stands at `bracket`. */
  #begin(bracket: number): void {
    const part = this.#parts.at(-1)!;
    const named = this.#upTo(bracket, '[]');
    const begun = this.#bytes[bracket] === BRACE ? objectPart() : arrayPart();
    for (const name in named) named[name] = begun.value;
    append(part, named);
    part.next = 'comma';
    this.#parts.push(begun);
  }

  /** Parses up to the first character of a value, and steps over it: its name, or its place, with `value` there. */
  #upTo(begin: number, value: string): Fields {
    const part = this.#parts.at(-1)!;
    const before = part.next === 'comma' ? part.element : '';
    const text = this.#take(begin);
    const named = this.#parsed(part.open + before, text, value + part.close) as Fields;
    this.#step();
    return named;
  }

  /** Goes past a character of one byte. */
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

  /** Parses the text taken last, with something around it that counts for no position. */
  #parsed(before: string, text: string, behind: string): unknown {
    try {
      return JSON.parse(before + text + behind);
    } catch (error) {
      const shift = this.#textAt - before.length;
      const { message } = error as Error;
      throw notJson(message.replace(POSITION, (_, at) => `position ${Number(at) + shift}`));
    }
  }
}

function longName(): QuorliteError {
  return new QuorliteError(
    'BAD_REQUEST',
    `a field name in the body has more than ${TEXT_BYTES} bytes`,
  );
}

/** Adds the elements of a piece; tells how many there are. */
function append(part: Part, piece: unknown): number {
  const { value } = part;
  if (Array.isArray(value)) {
    const items = piece as unknown[];
    for (const item of items) value.push(item);
    if (value.length > MOST_SCALARS && typeof value[0] !== 'object') {
      throw new QuorliteError('BAD_REQUEST', `an array has more than ${MOST_SCALARS} values`);
    }
    return items.length;
  }
  const fields = Object.entries(piece as Fields);
  part.count += fields.length;
  if (part.count > MOST_FIELDS) {
    throw new QuorliteError('BAD_REQUEST', `an object has more than ${MOST_FIELDS} fields`);
  }
  for (const [name, item] of fields) setField(value, name, item);
  return fields.length;
}
