/**
 * Incremental UTF-8 encoding and decoding of long strings, so that they do not block the event
 * loop.
 */
import { type ByteReader, decodeUtf8, refuseLoneSurrogates } from './bytes.ts';
import type { Steps } from './long-result.ts';

/** Strings of at least this many UTF-16 units are processed incrementally. */
export const LONG_TEXT_UNITS: number = 512 * 1024;
/** UTF-16 units or bytes per step. */
const STEP = 256 * 1024;

const encoder = new TextEncoder();

/** Encodes to UTF-8 chunks. Throws `BAD_REQUEST` as `ByteWriter.text` does. */
export function* encodeLongText(value: string, label: string): Steps<Uint8Array[]> {
  const pieces: Uint8Array[] = [];
  for (let at = 0; at < value.length;) {
    let end = Math.min(at + STEP, value.length);
    // Do not split a surrogate pair.
    if (end < value.length && (value.charCodeAt(end - 1) & 0xfc00) === 0xd800) end--;
    const piece = value.slice(at, end);
    if (!piece.isWellFormed()) refuseLoneSurrogates(value, label);
    pieces.push(encoder.encode(piece));
    at = end;
    yield;
  }
  return pieces;
}

/** `ByteReader.text` in steps. */
export function* readLongText(input: ByteReader): Steps<string> {
  const start = input.at;
  const bytes = input.blob();
  if (bytes.length < STEP) {
    input.at = start;
    return input.text();
  }
  const pieces: string[] = [];
  for (let at = 0; at < bytes.length;) {
    let end = Math.min(at + STEP, bytes.length);
    for (let back = 0; back < 3 && end < bytes.length && isContinuationByte(bytes[end]!); back++)
      end--;
    pieces.push(decodeUtf8(bytes.subarray(at, end), at > 0));
    at = end;
    yield;
  }
  return pieces.join('');
}

function isContinuationByte(byte: number): boolean {
  return (byte & 0xc0) === 0x80;
}
