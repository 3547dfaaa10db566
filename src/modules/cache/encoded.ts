/** How the value of a `set` gets from the log into a cache: as the bytes that it came in, without becoming a text on the way. */
import { ByteReader, ByteWriter, malformed, refuseNoUtf8 } from '../../wire/bytes.ts';
import {
  type BoundValue,
  PARAMS_POSITIONAL,
  readValue,
  TAG_BLOB,
  TAG_NULL,
  TAG_TEXT,
  writeValue,
} from '../../wire/value.ts';

/** Up to so many bytes a look at each is quicker than a call that checks UTF-8. */
const SHORT_BYTES = 256;
/** As many as `SET` takes, which has most. */
export const MOST_ARGUMENTS = 7;

/** A text or bytes as `writeValue` wrote them to `bytes[start, end)`. */
export class EncodedContent {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** Without tag and length. */
  readonly length: number;

  /** Takes the next value of `input`. Throws `BAD_REQUEST`. */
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

  /** Whether this is `RESERVATION`. */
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

/** Whether a value with this tag can stand in a cache. */
export function isContent(tag: number | undefined): boolean {
  return tag === TAG_TEXT || tag === TAG_BLOB;
}

/** Goes past a text or bytes, and returns their length. Throws `BAD_REQUEST`. */
export function skipContent(input: ByteReader): number {
  const isText = input.u8() === TAG_TEXT;
  const length = input.uint();
  const { bytes, at } = input;
  input.skip(length);
  if (isText && !isShortAscii(bytes, at, input.at)) refuseNoUtf8(bytes.subarray(at, input.at));
  return length;
}

/** False also for what is too long to be looked at byte by byte. */
export function isShortAscii(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start > SHORT_BYTES) return false;
  let bits = 0;
  for (let i = start; i < end; i++) bits |= bytes[i]!;
  return bits < 128;
}

/** The cache that was named last: a text that is decoded anew is hashed anew. */
let named = '';

/** The first argument. Throws `BAD_REQUEST`. */
export function readName(input: ByteReader): BoundValue {
  const { bytes, at } = input;
  const { length } = named;
  if (bytes[at] === TAG_TEXT && bytes[at + 1] === length) {
    let same = 0;
    while (same < length && bytes[at + 2 + same] === named.charCodeAt(same)) same++;
    if (same === length) {
      input.skip(2 + length);
      return named;
    }
  }
  const name = readValue(input);
  // Only a short one of ASCII is its own bytes.
  if (typeof name === 'string' && input.at - at === 2 + name.length) named = name;
  return name;
}

/** Reads the arguments of a write to a cache; the third one stays an `EncodedContent` if it `isValue`. Throws `BAD_REQUEST`. */
export function readArguments(input: ByteReader, isValue: boolean): BoundValue[] {
  const count = input.u8() === PARAMS_POSITIONAL ? input.uint() : 0;
  if (count === 0 || count > MOST_ARGUMENTS) throw malformed('arguments of a write to a cache');
  const args: unknown[] = [readName(input), null, null, null, null, null, null];
  for (let i = 1; i < count; i++) {
    const stays = isValue && i === 2 && isContent(input.bytes[input.at]);
    args[i] = stays ? new EncodedContent(input) : readValue(input);
  }
  input.finish();
  return args as BoundValue[];
}
