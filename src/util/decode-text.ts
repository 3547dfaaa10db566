/**
 * Decodes SQL and configuration files: UTF-8, or UTF-16 with a byte-order mark. Anything else is
 * rejected with file name, line and byte, because guessing the encoding could store wrong
 * characters.
 */
import { type ErrorCode, QuorliteError } from './error.ts';

interface Encoding {
  readonly name: 'UTF-8' | 'UTF-16';
  readonly markBytes: number;
  readonly bigEndian: boolean;
}

const NOTHING = new Uint8Array(0);
/** Ctrl-Z, the DOS end-of-file marker. `copy a.sql+b.sql` still appends it. */
const END_OF_FILE = 0x1a;

/**
 * Decodes a whole file, without its byte-order mark and a trailing Ctrl-Z. Lines end in LF or CRLF.
 * Errors have the code `code` and call the file `name`.
 *
 * @example
 * decodeText(Uint8Array.of(0xff, 0xfe, 0x41, 0x00), 'a.txt'); // 'A'
 */
export function decodeText(
  bytes: Uint8Array,
  name: string,
  code: ErrorCode = 'BAD_REQUEST',
): string {
  const text = new TextDecoding(name, code).push(bytes, true);
  // With CR-only line ends, a line comment would extend to the end of the file.
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}

/** A streaming decoder. Chunks may be split at any byte. */
export class TextDecoding {
  readonly #name: string;
  readonly #code: ErrorCode;
  #encoding: Encoding | null = null;
  /** An incomplete byte-order mark or character. */
  #held: Uint8Array = NOTHING;
  /** Bytes and line ends before `#held`. */
  #bytes = 0;
  #lineEnds = 0;

  constructor(name: string, code: ErrorCode = 'BAD_REQUEST') {
    this.#name = name;
    this.#code = code;
  }

  /**
   * Returns the characters that are now complete. Set `last` for the final chunk. Throws for
   * invalid input.
   */
  push(bytes: Uint8Array, last: boolean = false): string {
    let piece = join(this.#held, bytes);
    if (this.#encoding === null) {
      // Three bytes identify any byte-order mark.
      if (piece.length < 3 && !last) {
        this.#held = new Uint8Array(piece);
        return '';
      }
      this.#encoding = encodingOf(piece);
      this.#bytes = this.#encoding.markBytes;
      piece = piece.subarray(this.#bytes);
    }
    const encoding = this.#encoding;
    const ordered = encoding.bigEndian ? swapPairs(piece) : piece;
    const end = last ? piece.length : endOfCharacters(ordered, encoding);
    // Copy, because a stream may reuse its buffer.
    this.#held = new Uint8Array(piece.subarray(end));
    const text = this.#decode(ordered.subarray(0, end), encoding);
    return last && text.charCodeAt(text.length - 1) === END_OF_FILE ? text.slice(0, -1) : text;
  }

  #decode(bytes: Uint8Array, encoding: Encoding): string {
    let text: string;
    try {
      text = decoderOf(encoding).decode(bytes);
    } catch {
      throw this.#refusal(bytes, firstWrong(bytes, encoding), `is not ${encoding.name}`);
    }
    if (text.includes('\0')) {
      const why = 'is zero: the file is binary, or UTF-16 without a byte-order mark';
      throw this.#refusal(bytes, firstZero(bytes, encoding), why);
    }
    this.#bytes += bytes.length;
    this.#lineEnds += countLineEnds(text);
    return text;
  }

  #refusal(bytes: Uint8Array, at: number, why: string): QuorliteError {
    const before = decoderOf(this.#encoding!).decode(bytes.subarray(0, at));
    const line = this.#lineEnds + countLineEnds(before) + 1;
    const place = `${this.#name}:${line}: byte ${this.#bytes + at + 1} of the file`;
    return new QuorliteError(this.#code, `${place} ${why}`, { hint: 'save the file as UTF-8' });
  }
}

export function countLineEnds(text: string, from: number = 0, to: number = text.length): number {
  let count = 0;
  for (let at = text.indexOf('\n', from); at >= 0 && at < to; at = text.indexOf('\n', at + 1)) {
    count++;
  }
  return count;
}

function encodingOf([first, second, third]: Uint8Array): Encoding {
  if (first === 0xff && second === 0xfe) return { name: 'UTF-16', markBytes: 2, bigEndian: false };
  if (first === 0xfe && second === 0xff) return { name: 'UTF-16', markBytes: 2, bigEndian: true };
  const marked = first === 0xef && second === 0xbb && third === 0xbf;
  return { name: 'UTF-8', markBytes: marked ? 3 : 0, bigEndian: false };
}

/** The byte-order mark was already removed, so another one is content. */
function decoderOf({ name }: Encoding): TextDecoder {
  const label = name === 'UTF-8' ? 'utf-8' : 'utf-16le';
  return new TextDecoder(label, { fatal: true, ignoreBOM: true });
}

/** The end of the last complete character, excluding a trailing Ctrl-Z. */
function endOfCharacters(bytes: Uint8Array, encoding: Encoding): number {
  const { length } = bytes;
  if (encoding.name === 'UTF-16') {
    const end = length - (length % 2);
    const isEnd = bytes[end - 2] === END_OF_FILE && bytes[end - 1] === 0;
    return end > 0 && (isEnd || isHighSurrogate(bytes, end - 2)) ? end - 2 : end;
  }
  if (bytes[length - 1] === END_OF_FILE) return length - 1;
  for (let back = 1; back <= 3 && back <= length; back++) {
    const isFirst = (bytes[length - back]! & 0xc0) !== 0x80;
    if (isFirst)
      return characterBytes(bytes, length - back, encoding) > back ? length - back : length;
  }
  return length;
}

/** The expected length of the character at `at`; 1 for an invalid lead byte. */
function characterBytes(bytes: Uint8Array, at: number, encoding: Encoding): number {
  if (encoding.name === 'UTF-16') return isHighSurrogate(bytes, at) ? 4 : 2;
  const first = bytes[at]!;
  if (first < 0xc2 || first > 0xf4) return 1;
  return first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
}

function isHighSurrogate(bytes: Uint8Array, at: number): boolean {
  return (bytes[at + 1]! & 0xfc) === 0xd8;
}

/** Offset of the first invalid character. */
function firstWrong(bytes: Uint8Array, encoding: Encoding): number {
  const decoder = decoderOf(encoding);
  for (let at = 0; at < bytes.length; ) {
    const end = at + characterBytes(bytes, at, encoding);
    try {
      if (end > at + 1 || bytes[at]! >= 0x80) decoder.decode(bytes.subarray(at, end));
    } catch {
      return at;
    }
    at = end;
  }
  return bytes.length;
}

function firstZero(bytes: Uint8Array, { name }: Encoding): number {
  if (name === 'UTF-8') return bytes.indexOf(0);
  let at = 0;
  while (bytes[at] !== 0 || bytes[at + 1] !== 0) at += 2;
  return at;
}

function swapPairs(bytes: Uint8Array): Uint8Array {
  const swapped = new Uint8Array(bytes);
  for (let i = 0; i + 1 < bytes.length; i += 2) {
    swapped[i] = bytes[i + 1]!;
    swapped[i + 1] = bytes[i]!;
  }
  return swapped;
}

function join(first: Uint8Array, second: Uint8Array): Uint8Array {
  if (first.length === 0) return second;
  const both = new Uint8Array(first.length + second.length);
  both.set(first);
  both.set(second, first.length);
  return both;
}
