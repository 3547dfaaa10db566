/**
 * Cache values in their wire encoding. The value of a `set` is copied from the log to the store
 * without being decoded.
 */
import { ByteReader, ByteWriter, malformed, refuseInvalidUtf8 } from '../../../wire/bytes.ts';
import {
  type BoundValue,
  PARAMS_POSITIONAL,
  readValue,
  TAG_BLOB,
  TAG_NULL,
  TAG_TEXT,
  writeValue,
} from '../../../wire/value.ts';

/** Up to this size, a loop is faster than a call to the UTF-8 validator. */
const SHORT_BYTES = 256;
/** The argument count of `SET`, which is the highest. */
export const MAX_ARGUMENTS = 7;

/** A string or blob in `bytes[start, end)`, as encoded by `writeValue`. */
export class EncodedContent {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** Excludes the tag and the length prefix. */
  readonly length: number;

  /** Consumes the next value of `input`. Throws `BAD_REQUEST`. */
  constructor(input: ByteReader) {
    this.bytes = input.bytes;
    this.start = input.at;
    this.length = skipContent(input);
    this.end = input.at;
  }

  static of(value: string | Uint8Array): EncodedContent {
    const out = new ByteWriter(value.length + 9);
    writeValue(out, value);
    return new EncodedContent(new ByteReader(out.bytes));
  }

  get isReservation(): boolean {
    return this.bytes[this.start] === TAG_NULL;
  }

  /** Null for a reservation. */
  decode(): string | Uint8Array | null {
    const input = new ByteReader(this.bytes, this.start, this.end);
    return readValue(input) as string | Uint8Array | null;
  }
}

/** The content of a reserved key: a tag that no value has, and the length 0. */
export const RESERVATION: EncodedContent = new EncodedContent(
  new ByteReader(Uint8Array.of(TAG_NULL, 0)),
);

/** Whether a cache can store a value with this tag. */
export function isContent(tag: number | undefined): boolean {
  return tag === TAG_TEXT || tag === TAG_BLOB;
}

/** Skips a string or blob and returns its length. Throws `BAD_REQUEST`. */
export function skipContent(input: ByteReader): number {
  const isText = input.u8() === TAG_TEXT;
  const length = input.uint();
  const { bytes, at } = input;
  input.skip(length);
  if (isText && !isShortAscii(bytes, at, input.at)) refuseInvalidUtf8(bytes.subarray(at, input.at));
  return length;
}

/** Also false above `SHORT_BYTES`. */
export function isShortAscii(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start > SHORT_BYTES) return false;
  let bits = 0;
  for (let i = start; i < end; i++) bits |= bytes[i]!;
  return bits < 128;
}

/** The last cache name. Reusing the string saves decoding and hashing it again. */
let lastName = '';

/** Reads the cache name, which is the first argument. Throws `BAD_REQUEST`. */
export function readName(input: ByteReader): BoundValue {
  const { bytes, at } = input;
  const { length } = lastName;
  if (bytes[at] === TAG_TEXT && bytes[at + 1] === length) {
    let same = 0;
    while (same < length && bytes[at + 2 + same] === lastName.charCodeAt(same)) same++;
    if (same === length) {
      input.skip(2 + length);
      return lastName;
    }
  }
  const name = readValue(input);
  // Only a short ASCII name can be compared with its bytes directly.
  if (typeof name === 'string' && input.at - at === 2 + name.length) lastName = name;
  return name;
}

/**
 * Reads the arguments of a cache write. With `isValue`, the third stays an `EncodedContent`. Throws
 * `BAD_REQUEST`.
 */
export function readArguments(input: ByteReader, isValue: boolean): BoundValue[] {
  const count = input.u8() === PARAMS_POSITIONAL ? input.uint() : 0;
  if (count === 0 || count > MAX_ARGUMENTS) throw malformed('arguments of a write to a cache');
  const args: unknown[] = [readName(input), null, null, null, null, null, null];
  for (let i = 1; i < count; i++) {
    const staysEncoded = isValue && i === 2 && isContent(input.bytes[input.at]);
    args[i] = staysEncoded ? new EncodedContent(input) : readValue(input);
  }
  input.finish();
  return args as BoundValue[];
}
