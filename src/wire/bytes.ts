/**
 * Binary encoding primitives for messages, the log and files. Everything is little-endian. Unsigned
 * integers up to 2^53 − 1 are LEB128 varints (`uint`) or eight bytes (`u53`). Only `int64` uses
 * BigInt.
 */
import { badRequest, type QuorliteError } from '../util/error.ts';

/** The subject of error messages about a statement's SQL. */
export const SQL_TEXT = 'the SQL text';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });
const bomDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const TWO_32 = 4294967296;
/**
 * Large varints are split here: 28 bits are four groups of seven, and the other 25 fit 32-bit
 * arithmetic.
 */
const TWO_28 = 268435456;
/**
 * Up to these lengths, copying ASCII in a loop is faster than `TextDecoder` and `TextEncoder`
 * respectively.
 */
const SHORT_TEXT = 48;
const SHORT_WRITTEN = 80;
/** Strings of at least this length take a separate path. */
const LONG_TEXT = 16 * 1024;
/**
 * Reusable arrays of char codes, by length. Concatenating characters would build a rope thirty
 * times the string's size.
 */
const CODES: number[][] = [];
let nativeUtf8: NativeUtf8 | null = null;

/** A runtime's faster alternative to `TextDecoder` for long strings. */
export interface NativeUtf8 {
  /**
   * Returns null to fall back to `TextDecoder`, for example for invalid UTF-8 or a byte-order mark.
   */
  decode(bytes: Uint8Array): string | null;
  isUtf8(bytes: Uint8Array): boolean;
}

export function useNativeUtf8(implementation: NativeUtf8): void {
  nativeUtf8 = implementation;
}

/** Strings that were encoded in advance, with their UTF-8 chunks. */
export type EncodedTexts = ReadonlyMap<string, readonly Uint8Array[]>;

/** Lets a statement omit its SQL if the previous statement in the batch has the same. See `BatchBuilder`. */
export interface SqlDeduplicator {
  /** Whether `sql` equals the previous SQL. If so, the current command refers to that. */
  repeats(sql: string): boolean;
  /** Records that `sql` was written to `[at, end)`, including its length prefix. */
  wrote(sql: string, at: number, end: number): void;
}

/**
 * Writes into a buffer that grows by doubling. Growing copies the buffer, so earlier views stay
 * valid.
 */
export class ByteWriter {
  bytes: Uint8Array;
  length = 0;
  /** Set only on the writer of a `BatchBuilder`. */
  deduplicator: SqlDeduplicator | null = null;
  encoded: EncodedTexts | null = null;
  /** Returns a value to write in place of a parameter that is an object, or undefined to keep it. */
  convert: ((value: unknown) => string | number | undefined) | null = null;
  /** Created lazily, because most writers never need it. */
  #view: DataView | null = null;

  /** `initial` is the initial capacity, or the buffer to use. */
  constructor(initial: number | Uint8Array = 256) {
    this.bytes = typeof initial === 'number' ? new Uint8Array(initial) : initial;
  }

  #dataView(): DataView {
    return (this.#view ??= new DataView(this.bytes.buffer, this.bytes.byteOffset));
  }

  reserve(count: number): void {
    const need = this.length + count;
    if (need <= this.bytes.length) return;
    const grown = new Uint8Array(Math.max(need, this.bytes.length * 2));
    grown.set(this.bytes.subarray(0, this.length));
    this.bytes = grown;
    this.#view = null;
  }

  u8(value: number): void {
    this.reserve(1);
    this.bytes[this.length++] = value;
  }

  u32(value: number): void {
    this.reserve(4);
    this.u32At(this.length, value);
    this.length += 4;
  }

  /** Overwrites four bytes written earlier. */
  u32At(position: number, value: number): void {
    const { bytes } = this;
    bytes[position] = value;
    bytes[position + 1] = value >>> 8;
    bytes[position + 2] = value >>> 16;
    bytes[position + 3] = value >>> 24;
  }

  /** An integer from 0 to 2^53 − 1 in eight bytes. */
  u53(value: number): void {
    this.reserve(8);
    this.u32At(this.length, value % TWO_32);
    this.u32At(this.length + 4, Math.floor(value / TWO_32));
    this.length += 8;
  }

  f64(value: number): void {
    this.reserve(8);
    this.#dataView().setFloat64(this.length, value, true);
    this.length += 8;
  }

  int64(value: bigint): void {
    this.reserve(8);
    this.#dataView().setBigInt64(this.length, value, true);
    this.length += 8;
  }

  /** LEB128 of an integer from 0 to 2^53 − 1. */
  uint(value: number): void {
    this.reserve(8);
    const { bytes } = this;
    let at = this.length;
    if (value > 0x7fffffff) {
      const high = Math.floor(value / TWO_28);
      const low = value - high * TWO_28;
      bytes[at] = (low & 127) | 128;
      bytes[at + 1] = ((low >>> 7) & 127) | 128;
      bytes[at + 2] = ((low >>> 14) & 127) | 128;
      bytes[at + 3] = (low >>> 21) | 128;
      at += 4;
      value = high;
    }
    while (value > 127) {
      bytes[at++] = (value & 127) | 128;
      value >>>= 7;
    }
    bytes[at] = value;
    this.length = at + 1;
  }

  /** Writes bytes without a length prefix. */
  raw(value: Uint8Array): void {
    this.reserve(value.length);
    this.bytes.set(value, this.length);
    this.length += value.length;
  }

  /** Writes a length prefix, then the bytes. */
  blob(value: Uint8Array): void {
    this.uint(value.length);
    this.raw(value);
  }

  /**
   * Writes the byte length, then UTF-8. A lone surrogate becomes U+FFFD. For user input, pass
   * `label`: a lone surrogate is then a `BAD_REQUEST` whose message starts with it.
   */
  text(value: string, label?: string): void {
    const units = value.length;
    if (units <= SHORT_WRITTEN) {
      this.reserve(units + 1);
      const { bytes, length } = this;
      let i = 0;
      for (; i < units; i++) {
        const code = value.charCodeAt(i);
        if (code > 127) break;
        bytes[length + 1 + i] = code;
      }
      if (i === units) {
        bytes[length] = units;
        this.length = length + 1 + units;
        return;
      }
    }
    const pieces = this.encoded?.get(value);
    if (pieces !== undefined) {
      this.#pieces(pieces);
      return;
    }
    if (label) refuseLoneSurrogates(value, label);
    if (units >= LONG_TEXT) {
      this.#longText(value);
      return;
    }
    // Reserving the worst case first would copy a buffer that is large enough for most strings.
    if (!this.#textInPlace(value, units)) this.#textInPlace(value, 3 * units);
  }

  /** Reserves at least `capacity` bytes for the UTF-8. Returns false if it does not fit. */
  #textInPlace(value: string, capacity: number): boolean {
    this.reserve(capacity + 16);
    const from = this.length + uintBytes(value.length);
    // The length prefix may need one more byte.
    const { read, written } = encoder.encodeInto(value, this.bytes.subarray(from, -1));
    if (read < value.length) return false;
    const to = this.length + uintBytes(written);
    if (to > from) this.bytes.copyWithin(to, from, from + written);
    this.uint(written);
    this.length += written;
    return true;
  }

  #pieces(pieces: readonly Uint8Array[]): void {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    this.uint(bytes);
    this.reserve(bytes);
    for (const piece of pieces) this.raw(piece);
  }

  /**
   * Encodes in place, assuming ASCII for the length prefix, and corrects the prefix if that was
   * wrong.
   */
  #longText(value: string): void {
    const { length } = value;
    const start = this.length;
    this.uint(length);
    const from = this.length;
    this.reserve(length);
    const { read, written } = encoder.encodeInto(value, this.bytes.subarray(from, from + length));
    this.length += written;
    if (read === length) return;
    const rest = encoder.encode(value.slice(read));
    this.raw(rest);
    const bytes = this.length - from;
    const shift = uintBytes(bytes) - (from - start);
    if (shift > 0) {
      this.reserve(shift);
      this.bytes.copyWithin(from + shift, from, from + bytes);
    }
    this.length = start;
    this.uint(bytes);
    this.length += bytes;
  }

  /** The bytes written so far: a view, not a copy. */
  view(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  /** Returns a copy of the bytes written, and resets the writer. */
  take(): Uint8Array {
    const taken = this.bytes.slice(0, this.length);
    this.length = 0;
    return taken;
  }
}

function uintBytes(value: number): number {
  let bytes = 1;
  for (let left = value; left > 127; left = Math.floor(left / 128)) bytes++;
  return bytes;
}

/**
 * Throws `BAD_REQUEST` for a lone surrogate, which UTF-8 cannot represent. `label` starts the
 * message.
 */
export function refuseLoneSurrogates(value: string, label: string): void {
  // This takes constant time for one-byte strings.
  if (value.isWellFormed()) return;
  throw badRequest(`${label} has half a surrogate pair at ${value.search(/\p{Cs}/u)}`);
}

/** Reads what `ByteWriter` wrote. Malformed input is a `BAD_REQUEST`, never an out-of-range read. */
export class ByteReader {
  readonly bytes: Uint8Array;
  at: number;
  readonly end: number;
  #view: DataView | null = null;

  constructor(bytes: Uint8Array, start: number = 0, end: number = bytes.length) {
    this.bytes = bytes;
    this.at = start;
    this.end = end;
  }

  #dataView(): DataView {
    const { bytes } = this;
    return (this.#view ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  }

  get remaining(): number {
    return this.end - this.at;
  }

  #take(count: number): number {
    const at = this.at;
    if (count > this.end - at) throw truncated();
    this.at = at + count;
    return at;
  }

  u8(): number {
    if (this.at >= this.end) throw truncated();
    return this.bytes[this.at++]!;
  }

  u32(): number {
    const at = this.#take(4);
    const { bytes } = this;
    const high = (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
    return (bytes[at]! | (bytes[at + 1]! << 8) | high) >>> 0;
  }

  u53(): number {
    const low = this.u32();
    const high = this.u32();
    if (high > 0x1fffff) throw malformed('an integer exceeds 2^53 - 1');
    return high * TWO_32 + low;
  }

  f64(): number {
    return this.#dataView().getFloat64(this.#take(8), true);
  }

  int64(): bigint {
    return this.#dataView().getBigInt64(this.#take(8), true);
  }

  uint(): number {
    let value = 0;
    for (let shift = 0; shift < 28; shift += 7) {
      const byte = this.u8();
      value |= (byte & 127) << shift;
      if (byte < 128) return value;
    }
    for (let scale = TWO_28; ; scale *= 128) {
      const byte = this.u8();
      value += (byte & 127) * scale;
      if (!Number.isSafeInteger(value)) throw malformed('an integer exceeds 2^53 - 1');
      if (byte < 128) return value;
    }
  }

  skip(count: number): void {
    this.#take(count);
  }

  /** `count` bytes as a view into the input. */
  raw(count: number): Uint8Array {
    const at = this.#take(count);
    return this.bytes.subarray(at, at + count);
  }

  /** Length-prefixed bytes as a view into the input. */
  blob(): Uint8Array {
    return this.raw(this.uint());
  }

  /**
   * Reads a string and strips a leading byte-order mark. `label` is the one passed to
   * `ByteWriter.text`; subclasses use it to recognise SQL.
   */
  text(_label?: string): string {
    return this.#text(false);
  }

  /** Reads a string and preserves a leading byte-order mark, as values require. */
  wholeText(): string {
    return this.#text(true);
  }

  #text(keepBom: boolean): string {
    const length = this.uint();
    const at = this.#take(length);
    if (length <= SHORT_TEXT) {
      const codes = (CODES[length] ??= []);
      let bits = 0;
      for (let i = 0; i < length; i++) bits |= codes[i] = this.bytes[at + i]!;
      if (bits < 128) return String.fromCharCode(...codes);
    }
    return decodeUtf8(this.bytes.subarray(at, at + length), keepBom);
  }

  /** Throws unless everything was read. */
  finish(): void {
    if (this.at !== this.end) throw malformed(`${this.end - this.at} bytes too many`);
  }
}

/** Strips a leading byte-order mark unless `keepBom` is set. Throws `BAD_REQUEST`. */
export function decodeUtf8(bytes: Uint8Array, keepBom: boolean = false): string {
  const text = bytes.length >= LONG_TEXT && nativeUtf8 !== null ? nativeUtf8.decode(bytes) : null;
  if (text !== null) return text;
  try {
    return (keepBom ? bomDecoder : decoder).decode(bytes);
  } catch {
    throw malformed('text is not valid UTF-8');
  }
}

/** Throws `BAD_REQUEST` where `decodeUtf8` would. */
export function refuseInvalidUtf8(bytes: Uint8Array): void {
  if (nativeUtf8 === null || !nativeUtf8.isUtf8(bytes)) decodeUtf8(bytes);
}

/** Calls `read` `count` times. This is several times faster than `Array.from` with a length. */
export function repeated<T>(count: number, read: () => T): T[] {
  const items: T[] = [];
  for (let i = 0; i < count; i++) items.push(read());
  return items;
}

function truncated(): QuorliteError {
  return malformed('the message ends too early');
}

export function malformed(what: string): QuorliteError {
  return badRequest(`malformed bytes: ${what}`);
}

/**
 * Reads a count and that many items. The count is checked against the remaining bytes before any
 * allocation.
 */
export function readCounted<T>(input: ByteReader, read: () => T): T[] {
  const count = input.uint();
  if (count > input.remaining) throw malformed('count');
  return repeated(count, read);
}

/** Writes a safe integer as eight little-endian bytes, without BigInt. */
export function setU53(view: DataView, at: number, value: number): void {
  view.setUint32(at, value % TWO_32, true);
  view.setUint32(at + 4, Math.floor(value / TWO_32), true);
}

export function getU53(view: DataView, at: number): number {
  return view.getUint32(at + 4, true) * TWO_32 + view.getUint32(at, true);
}

const SLAB_BYTES = 32 * 1024;

/**
 * Allocates small buffers from shared slabs, at a fifth of the cost of separate ones. Space is never reused. Retaining
 * one buffer retains its whole slab, so use an instance for buffers of similar lifetime.
 */
export class Slabs {
  #slab = new Uint8Array(0);
  #used = 0;

  /** Returns `length` zero bytes. */
  take(length: number): Uint8Array {
    if (length > SLAB_BYTES / 8) return new Uint8Array(length);
    if (this.#used + length > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#used = 0;
    }
    return this.#slab.subarray(this.#used, (this.#used += length));
  }
}
