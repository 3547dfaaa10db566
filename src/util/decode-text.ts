/**
 * Decodes users' files. A byte-order mark decides the encoding, and the default is UTF-8. Invalid
 * input is rejected with its file name and line, and never replaced.
 */
import { getBOMEncoding, TextDecoder } from '@exodus/bytes/encoding-browser.js';
import { type ErrorCode, QuorliteError } from './error.ts';

export interface DecodingOptions {
  /** The encoding of a file without a byte-order mark. Default: UTF-8. */
  readonly encoding?: string | undefined;
  /** Whether values may contain NUL. In the first line, it still means that the file is not text. */
  readonly allowsNul?: boolean;
  /** The code and the hint of errors. */
  readonly code?: ErrorCode;
  readonly hint?: string;
}

type Decoder = InstanceType<typeof TextDecoder>;

const MARK_BYTES_MAX = 3;
/** Ctrl-Z, the DOS end-of-file marker. `copy a.sql+b.sql` still appends it. */
const END_OF_FILE = '\x1a';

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
  const text = new TextDecoding(name, { code }).push(bytes, true);
  // With CR-only line ends, a line comment would extend to the end of the file.
  return text.includes('\n') ? text : text.replaceAll('\r', '\n');
}

/** A streaming decoder. Chunks may be split at any byte. */
export class TextDecoding {
  readonly #name: string;
  readonly #options: DecodingOptions;
  /** `lagging` gets each chunk after `main`, so that it can repeat one that fails. */
  #decoders: { readonly main: Decoder; readonly lagging: Decoder } | null = null;
  /** The first bytes, while they are too few for a byte-order mark. */
  #head: number[] = [];
  /** A Ctrl-Z that may be the last character. */
  #tail = '';
  #line = 1;

  constructor(name: string, options: DecodingOptions = {}) {
    this.#name = name;
    this.#options = options;
  }

  /**
   * Returns the characters that are now complete. Set `last` for the final chunk. Throws for
   * invalid input.
   */
  push(chunk: Uint8Array, last: boolean = false): string {
    const bytes = this.#head.length > 0 ? Uint8Array.from([...this.#head, ...chunk]) : chunk;
    const isShort = this.#decoders === null && bytes.length < MARK_BYTES_MAX && !last;
    this.#head = isShort ? [...bytes] : [];
    if (isShort) return '';
    const text = this.#tail + this.#decode(bytes, last);
    this.#refuseNul(text);
    this.#line += countLineEnds(text);
    this.#tail = text.endsWith(END_OF_FILE) ? END_OF_FILE : '';
    return text.slice(0, text.length - this.#tail.length);
  }

  #decode(bytes: Uint8Array, last: boolean): string {
    this.#decoders ??= { main: this.#decoderFor(bytes), lagging: this.#decoderFor(bytes) };
    const { main, lagging } = this.#decoders;
    try {
      const text = main.decode(bytes, { stream: !last });
      if (!last) lagging.decode(bytes, { stream: true });
      return text;
    } catch {
      const problem = `the file is not valid ${main.encoding.toUpperCase()}`;
      throw this.#refusal(validLineEnds(lagging, bytes), problem);
    }
  }

  #decoderFor(head: Uint8Array): Decoder {
    const { encoding = 'utf-8', code = 'BAD_REQUEST' } = this.#options;
    try {
      return new TextDecoder(getBOMEncoding(head) ?? encoding, { fatal: true });
    } catch {
      const problem = `this runtime does not support the encoding ${JSON.stringify(encoding)}`;
      throw new QuorliteError(code, problem);
    }
  }

  #refuseNul(text: string): void {
    const at = text.indexOf('\0');
    if (at < 0) return;
    const isInFirstLine = this.#line === 1 && !/[\r\n]/.test(text.slice(0, at));
    if (this.#options.allowsNul && !isInFirstLine) return;
    const problem = 'this is not a text file, or it is UTF-16 without a byte-order mark';
    throw this.#refusal(countLineEnds(text, 0, at), problem);
  }

  /** `lineEnds` counts those of the current chunk that precede the problem. */
  #refusal(lineEnds: number, problem: string): QuorliteError {
    const { code = 'BAD_REQUEST', hint = 'save the file as UTF-8' } = this.#options;
    return new QuorliteError(code, `${this.#name}:${this.#line + lineEnds}: ${problem}`, { hint });
  }
}

export function countLineEnds(text: string, from: number = 0, to: number = text.length): number {
  let count = 0;
  for (let at = text.indexOf('\n', from); at >= 0 && at < to; at = text.indexOf('\n', at + 1)) {
    count++;
  }
  return count;
}

/** Counts the line ends before the first invalid byte, whose position a decoder does not report. */
function validLineEnds(decoder: Decoder, bytes: Uint8Array): number {
  let count = 0;
  try {
    for (const byte of bytes)
      count += countLineEnds(decoder.decode(Uint8Array.of(byte), { stream: true }));
  } catch {
    // This is the invalid byte.
  }
  return count;
}
