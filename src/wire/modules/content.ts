/** Converts cache values and topic events to and from their stored form: bytes, or a JSON string. */
import { badRequest, QuorliteError } from '../../util/error.ts';
import { parseWithNumbers } from '../json/source-numbers.ts';
import type { SqlValue } from '../value.ts';
import { fromTagged, isTaggable, kindOf, toTagged } from './structured.ts';

/**
 * How a cache value or an event is converted to JSON.
 *
 * - `'json'` follows `JSON.stringify`: a `Date` becomes a string, and `undefined` properties are omitted. A value that
 *   would lose data, such as a `Map` or `NaN`, is refused with `BAD_REQUEST`.
 * - `'structured'` preserves `Date`, `Map`, `Set`, `bigint`, `NaN`, infinities, `undefined`, `ArrayBuffer` and typed arrays
 *   at any depth. It stores them as tagged JSON objects, such as `{"$date": "…"}`.
 */
export type ValueEncoding = 'json' | 'structured';

/** Selects the encoding of a cache or topic. */
export interface EncodingOptions {
  /** How values are converted to and from JSON. Writers and readers must use the same encoding. Default: `'json'`. */
  readonly encoding?: ValueEncoding | undefined;
}

/** A valid JSON string that is stored unchanged, so that its numbers keep their digits. */
export class JsonSource {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

/** Matches wherever an integer beyond 2^53 could begin. */
const LONG_INTEGER = /(?:^|[\s:,[-])\d{16}/;
/** An integer of up to 128 bits. Longer ones are read as floats, which bounds the cost of the conversion. */
const INTEGER = /^-?\d{16,39}$/;
/** The kinds of object whose content `JSON.stringify` writes. */
const JSON_KINDS: readonly string[] = ['Object', 'Array', 'String', 'Boolean', 'Number'];

/** Throws `BAD_REQUEST` for an unknown encoding. */
export function checkEncoding(encoding: ValueEncoding | undefined): void {
  if (encoding === undefined || encoding === 'json' || encoding === 'structured') return;
  throw badRequest("encoding must be 'json' or 'structured'");
}

/** Returns bytes unchanged, and any other value as JSON. `what` names the value in errors. Throws `BAD_REQUEST`. */
export function writeContent(
  value: unknown,
  what: string,
  encoding?: ValueEncoding,
): string | Uint8Array {
  checkEncoding(encoding);
  if (value instanceof Uint8Array) return value;
  if (value instanceof JsonSource) return value.text;
  if (typeof value === 'string') return JSON.stringify(value);
  let json: string | undefined;
  try {
    json =
      encoding === 'structured' && value !== undefined
        ? JSON.stringify(toTagged(value))
        : JSON.stringify(value, refuseLoss);
  } catch (error) {
    if (error instanceof QuorliteError) throw error;
    throw badRequest(`the value cannot be serialized as JSON: ${(error as Error).message}`);
  }
  if (json !== undefined) return json;
  throw badRequest(`${what} must be bytes or JSON, not undefined`);
}

/** A replacer for `JSON.stringify` that throws instead of losing data. `value` is the result of `toJSON`, if there is one. */
function refuseLoss(this: { [key: string]: unknown }, key: string, value: unknown): unknown {
  if (typeof value === 'string' || typeof value === 'boolean' || value === undefined) return value;
  if (typeof value === 'number' && Number.isFinite(value)) return value;
  // Methods are not data. They are omitted, like those of a class instance.
  if (typeof value === 'function' && key !== '' && !Array.isArray(this)) return value;
  // The `toJSON` methods of a Buffer and of an invalid Date hide what they were.
  const original = this[key];
  const lost = ArrayBuffer.isView(original) || original instanceof Date ? original : value;
  if (lost === null || JSON_KINDS.includes(typeof lost === 'object' ? kindOf(lost) : ''))
    return value;
  const found = typeof lost === 'number' ? String(lost) : kindOf(lost);
  const where = key === '' ? '' : ` at ${JSON.stringify(key.slice(0, 64))}`;
  const fix = isTaggable(lost)
    ? "pass { encoding: 'structured' } when you write and read this cache or topic"
    : 'convert it to plain data';
  throw badRequest(
    `the value cannot be serialized as JSON without losing the ${found}${where}, and was not stored: ${fix}`,
  );
}

/** The opposite of `writeContent`. An integer that a number would round is returned as a bigint. */
export function readContent<T>(content: SqlValue, encoding?: ValueEncoding): T {
  if (typeof content !== 'string') return content as T;
  let value: unknown = JSON.parse(content);
  if (LONG_INTEGER.test(content)) value = parseWithNumbers(content, exactNumber);
  return (encoding === 'structured' ? fromTagged(value) : value) as T;
}

/** Whatever `JSON.stringify` wrote for a number is read as that number again, however large. */
function exactNumber(source: string): number | bigint {
  const number = Number(source);
  return INTEGER.test(source) && String(number) !== source ? BigInt(source) : number;
}

/** Like `JSON.stringify` for parsed JSON, but writes a bigint as its digits. `replace` may substitute each value first. */
export function exactJson(
  parsed: unknown,
  replace: (value: unknown) => unknown = (value) => value,
): string {
  const value = replace(parsed);
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map((item) => exactJson(item, replace)).join()}]`;
  const fields = Object.entries(value).map(
    ([name, field]) => `${JSON.stringify(name)}:${exactJson(field, replace)}`,
  );
  return `{${fields.join()}}`;
}
