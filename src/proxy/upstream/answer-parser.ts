/** Where a node's answer in HTTP/1.1 ends (RFC 9112, section 6.3). It is strict: the next answer on a connection is another caller's. */

/** Names are in lower case. */
export type HeaderFields = { [name: string]: string | undefined };

/** What stands before the body. */
export interface AnswerHead {
  readonly status: number;
  readonly headers: HeaderFields;
}

/** Longest head, or line between chunks. */
const MAX_TEXT_BYTES = 64 * 1024;
const STATUS_LINE = /^HTTP\/1\.[01] ([2-5]\d\d)( |\r\n|$)/;
const HEADER_LINE = /^[\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*$/;

interface Field {
  readonly line: string;
  readonly name: string;
  readonly value: string;
}

/** Most lines of a head are those of the head before, and need no second look. */
const lastFields: Field[] = [];

type State = 'head' | 'body' | 'until close' | 'size' | 'chunk' | 'chunk end' | 'trailers' | 'done';

/** Reads one answer. */
export class AnswerParser {
  head: AnswerHead | null = null;
  state: State = 'head';
  readonly #method: string;
  /** The beginning of a head or a line. */
  #held: Buffer | null = null;
  /** Bytes left of the body or the chunk. */
  #left = 0;

  constructor(method: string) {
    this.#method = method;
  }

  /** Takes bytes; returns those of the body among them. Throws for what is malformed, or follows the answer. */
  push(more: Buffer): Buffer[] {
    const bytes = this.#held === null ? more : Buffer.concat([this.#held, more]);
    this.#held = null;
    const pieces: Buffer[] = [];
    for (let at = 0; at < bytes.length; ) {
      if (this.state === 'done') throw malformed('data after the end of the response');
      if (this.#left === 0) {
        at = this.#text(bytes, at);
        continue;
      }
      const piece = bytes.subarray(at, at + this.#left);
      pieces.push(piece);
      at += piece.length;
      this.#left -= piece.length;
      if (this.#left === 0) this.state = this.state === 'chunk' ? 'chunk end' : 'done';
    }
    return pieces;
  }

  /** Takes a head or a line; returns where it ends. */
  #text(bytes: Buffer, at: number): number {
    const mark = this.state === 'head' ? '\r\n\r\n' : '\r\n';
    const end = bytes.indexOf(mark, at, 'latin1');
    if (end < 0) {
      if (bytes.length - at > MAX_TEXT_BYTES) throw malformed('line too long');
      this.#held = bytes.subarray(at);
      return bytes.length;
    }
    const text = bytes.toString('latin1', at, end);
    this.state = this.state === 'head' ? this.#afterHead(text) : this.#afterLine(text);
    return end + mark.length;
  }

  #afterHead(text: string): State {
    this.head = parseHead(text);
    const { status, headers } = this.head;
    if (this.#method === 'HEAD' || status === 204 || status === 304) return 'done';
    const { 'transfer-encoding': coding, 'content-length': length } = headers;
    if (coding === 'chunked' && length === undefined) return 'size';
    if (coding !== undefined || !/^\d{1,15}$/.test(length ?? '0'))
      throw malformed('invalid or ambiguous body length');
    this.#left = Number(length ?? Number.POSITIVE_INFINITY);
    if (length === undefined) return 'until close';
    return this.#left === 0 ? 'done' : 'body';
  }

  #afterLine(line: string): State {
    if (this.state === 'trailers') return line === '' ? 'done' : 'trailers';
    if (this.state === 'chunk end' && line === '') return 'size';
    if (this.state !== 'size' || !/^[\da-f]{1,12}(;|$)/i.test(line))
      throw malformed('invalid chunk');
    this.#left = Number.parseInt(line, 16);
    return this.#left === 0 ? 'trailers' : 'chunk';
  }
}

function parseHead(text: string): AnswerHead {
  const status = STATUS_LINE.exec(text)?.[1];
  if (status === undefined) throw malformed('invalid status line');
  const headers: HeaderFields = {};
  for (let end = text.indexOf('\r\n'), place = 0; end >= 0; place++) {
    const start = end + 2;
    end = text.indexOf('\r\n', start);
    const { name, value } = fieldOf(end < 0 ? text.slice(start) : text.slice(start, end), place);
    const before = headers[name];
    headers[name] = typeof before === 'string' ? `${before}, ${value}` : value;
  }
  return { status: Number(status), headers };
}

function fieldOf(line: string, place: number): Field {
  const known = lastFields[place];
  if (known?.line === line) return known;
  if (!HEADER_LINE.test(line)) throw malformed('invalid header line');
  const colon = line.indexOf(':');
  const field = {
    line,
    name: line.slice(0, colon).toLowerCase(),
    value: line.slice(colon + 1).trim(),
  };
  lastFields[place] = field;
  return field;
}

function malformed(what: string): Error {
  return new Error(`malformed HTTP response: ${what}`);
}
