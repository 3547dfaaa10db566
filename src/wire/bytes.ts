/**
 * How integers, texts and bytes are written in messages, the log and files, and what is refused as malformed:
 * little-endian, over one growable buffer. Unsigned integers up to 2^53 − 1 are written as LEB128 varints (`uint`) or
 * as fixed eight bytes (`u53`); nothing here uses BigInt except `int64`.
 */
import { badRequest, type QuorliteError } from './error.ts';

/** How messages begin about what is wrong with a statement's text. */
export const SQL_TEXT = 'the SQL text';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true });
const wholeDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const TWO_32 = 4294967296;
/** Integers are split here: 28 bits are four groups of seven, and 53 − 28 fit into 32-bit arithmetic. */
const TWO_28 = 268435456;
/** Up to this many UTF-16 units, copying ASCII by hand beats `TextDecoder`, and `TextEncoder`. */
const SHORT_TEXT = 48;
const SHORT_WRITTEN = 80;
/** Texts of so many bytes are worth a closer look. */
const LONG_TEXT = 16 * 1024;
/** Units of short texts, by length. A text that is joined unit by unit stays a chain of pieces, thirty times its size. */
const CODES: number[][] = [];
let quick: QuickText | null = null;

/** What a runtime does with long texts faster than `TextDecoder`. */
export interface QuickText {
  /** The text of bytes; null leaves them to `TextDecoder`, as for all that is no UTF-8 or has a byte-order mark. */
  decode(bytes: Uint8Array): string | null;
  isUtf8(bytes: Uint8Array): boolean;
}

/** Has long texts decoded and looked at by `faster` where it can. */
export function speedUpTexts(faster: QuickText): void {
  quick = faster;
}

/** Texts whose bytes are there already, in pieces. */
export type EncodedTexts = ReadonlyMap<string, readonly Uint8Array[]>;

/** Lets a statement omit its SQL if the previous statement in the batch has the same. See `BatchBuilder`. */
export interface SqlDeduplicator {
  /** Whether `sql` equals the previous SQL. If so, the current command refers to that. */
  repeats(sql: string): boolean;
  /** Records that `sql` was written to `[at, end)`, including its length prefix. */
  wrote(sql: string, at: number, end: number): void;
}

/** Writes into a buffer that grows by doubling. Views handed out stay valid: growing copies, never moves. */
export class ByteWriter {
  bytes: Uint8Array;
  length = 0;
  /** In the writer of a batch: the text that its next statement need not repeat. */
  above: SqlDeduplicator | null = null;
  /** Long texts that need not be encoded. */
  encoded: EncodedTexts | null = null;
  /** Made when first needed: most writers never need one. */
  #view: DataView | null = null;

  /** `room`: how many bytes it has at first, or those bytes. */
  constructor(room: number | Uint8Array = 256) {
    this.bytes = typeof room === 'number' ? new Uint8Array(room) : room;
  }

  #floats(): DataView {
    return (this.#view ??= new DataView(this.bytes.buffer, this.bytes.byteOffset));
  }

  /** Makes room for `count` more bytes. */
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
    this.#floats().setFloat64(this.length, value, true);
    this.length += 8;
  }

  int64(value: bigint): void {
    this.reserve(8);
    this.#floats().setBigInt64(this.length, value, true);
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

  /** Raw bytes, no length. */
  raw(value: Uint8Array): void {
    this.reserve(value.length);
    this.bytes.set(value, this.length);
    this.length += value.length;
  }

  /** Length, then bytes. */
  blob(value: Uint8Array): void {
    this.uint(value.length);
    this.raw(value);
  }

  /**
   * Length in bytes, then UTF-8. Half a surrogate pair becomes U+FFFD, as everywhere on the web; in what users send, which
   * `given` names at the beginning of a message, it is a `BAD_REQUEST`.
   */
  text(value: string, given?: string): void {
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
    if (given) refuseHalfPairs(value, given);
    if (units >= LONG_TEXT) {
      this.#longText(value);
      return;
    }
    // With room for the worst case nothing is allocated.
    const from = this.length + uintBytes(units);
    this.reserve(3 * units + 16);
    const { written } = encoder.encodeInto(value, this.bytes.subarray(from));
    const to = this.length + uintBytes(written);
    if (to > from) this.bytes.copyWithin(to, from, from + written);
    this.uint(written);
    this.length += written;
  }

  #pieces(pieces: readonly Uint8Array[]): void {
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    this.uint(bytes);
    this.reserve(bytes);
    for (const piece of pieces) this.raw(piece);
  }

  /** Encoded in its place: most have as many bytes as units, so that their length stands before them at once. */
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

  /** The bytes written so far, as a buffer of their own; the writer starts again from nothing. */
  take(): Uint8Array {
    const taken = this.bytes.slice(0, this.length);
    this.length = 0;
    return taken;
  }
}

/** Bytes that `uint` takes. */
function uintBytes(value: number): number {
  let bytes = 1;
  for (let left = value; left > 127; left = Math.floor(left / 128)) bytes++;
  return bytes;
}

/** Throws `BAD_REQUEST` for half a surrogate pair, which no UTF-8 can hold; `given` begins the message. */
export function refuseHalfPairs(value: string, given: string): void {
  // Texts of Latin letters are not looked through for this.
  if (value.isWellFormed()) return;
  throw badRequest(`${given} has half a surrogate pair at ${value.search(/\p{Cs}/u)}`);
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

  #floats(): DataView {
    const { bytes } = this;
    return (this.#view ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  }

  get remaining(): number {
    return this.end - this.at;
  }

  #take(count: number): number {
    const at = this.at;
    if (count > this.end - at) throw malformed('the message ends too early');
    this.at = at + count;
    return at;
  }

  u8(): number {
    return this.bytes[this.#take(1)]!;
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
    return this.#floats().getFloat64(this.#take(8), true);
  }

  int64(): bigint {
    return this.#floats().getBigInt64(this.#take(8), true);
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

  /** Goes past `count` bytes. */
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
   * A text without the byte-order mark that may begin it. `given` is what `ByteWriter` called it: readers of other kinds tell
   * texts apart by it.
   */
  text(_given?: string): string {
    return this.#text(false);
  }

  /** A text of which every character counts, as in values. */
  wholeText(): string {
    return this.#text(true);
  }

  #text(isWhole: boolean): string {
    const length = this.uint();
    const at = this.#take(length);
    if (length <= SHORT_TEXT) {
      const codes = (CODES[length] ??= []);
      let bits = 0;
      for (let i = 0; i < length; i++) bits |= codes[i] = this.bytes[at + i]!;
      if (bits < 128) return String.fromCharCode(...codes);
    }
    return decodeUtf8(this.bytes.subarray(at, at + length), isWhole);
  }

  /** Throws unless everything was read. */
  finish(): void {
    if (this.at !== this.end) throw malformed(`${this.end - this.at} bytes too many`);
  }
}

/** The text of bytes, without a byte-order mark at its begin unless `isWhole`. Throws `BAD_REQUEST`. */
export function decodeUtf8(bytes: Uint8Array, isWhole: boolean = false): string {
  const text = bytes.length >= LONG_TEXT && quick !== null ? quick.decode(bytes) : null;
  if (text !== null) return text;
  try {
    return (isWhole ? wholeDecoder : decoder).decode(bytes);
  } catch {
    throw malformed('text is not valid UTF-8');
  }
}

/** Throws `BAD_REQUEST` where `decodeUtf8` would. */
export function refuseNoUtf8(bytes: Uint8Array): void {
  if (quick === null || !quick.isUtf8(bytes)) decodeUtf8(bytes);
}

/** What `read` gives `count` times. (`Array.from` with a length takes several times as long.) */
export function repeated<T>(count: number, read: () => T): T[] {
  const items: T[] = [];
  for (let i = 0; i < count; i++) items.push(read());
  return items;
}

/** The `BAD_REQUEST` for bytes that make no sense. */
export function malformed(what: string): QuorliteError {
  return badRequest(`malformed bytes: ${what}`);
}

/** Reads a list behind its length, which no list of bytes can lie about for long. */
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

  /** So many zeros. */
  take(length: number): Uint8Array {
    if (length > SLAB_BYTES / 8) return new Uint8Array(length);
    if (this.#used + length > this.#slab.length) {
      this.#slab = new Uint8Array(SLAB_BYTES);
      this.#used = 0;
    }
    return this.#slab.subarray(this.#used, (this.#used += length));
  }
}
