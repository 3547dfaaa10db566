/**
 * Encodes SQL values as rqlite JSON. Like rqlite's driver, it converts to booleans, times and
 * strings by the declared column type.
 */

import { toBase64 } from '@exodus/bytes/base64.js';
import { textPieces } from '../../../../api/json/rows.ts';
import type { JsonText } from '../../../../api/json/streaming.ts';
import type { SqlValue } from '../../../../wire/value.ts';

/** Longer values are encoded in pieces. A multiple of three, for Base64. */
const PIECE = 48 * 1024;
const TEXT_TYPE = /^(?:text$|json$|n?varchar|nchar|clob|(?:varying|native) character)/;
const TIME = /^(\d{4}-\d\d-\d\d)(?:[ T](\d\d:\d\d)(?:(:\d\d)(\.\d{1,9})?([+-]\d\d:\d\d)?)?)?Z?$/;
/** Larger integers are Unix milliseconds, and others Unix seconds. */
const MAX_SECONDS = 1e12;
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** `declared` is in lower case, '' for an expression. */
export function valueJson(value: SqlValue, declared: string, blobsAsArrays: boolean): JsonText {
  if (value === null) return 'null';
  if (typeof value === 'object') return blobJson(value, declared, blobsAsArrays);
  if (declared === 'date' || declared === 'datetime' || declared === 'timestamp') {
    const time = timeOf(value);
    if (time !== null) return `"${time}"`;
  }
  if (typeof value === 'string')
    return value.length > PIECE ? textPieces(value) : JSON.stringify(value);
  if (declared === 'boolean' && typeOf(value) === 'integer') return String(value > 0);
  // SQLite's spelling, which parsers read as infinity.
  return String(value).replace('Infinity', '9e999');
}

/** The type that rqlite reports for an expression with this value. */
export function typeOf(value: SqlValue): string {
  if (typeof value === 'object') return value === null ? '' : 'blob';
  if (typeof value === 'string') return 'text';
  return typeof value === 'bigint' || Number.isSafeInteger(value) ? 'integer' : 'real';
}

function blobJson(bytes: Uint8Array, declared: string, asArray: boolean): JsonText {
  try {
    if (TEXT_TYPE.test(declared)) return valueJson(decoder.decode(bytes), '', false);
  } catch {
    // Invalid UTF-8 is encoded as a blob.
  }
  const pieces = blobPieces(bytes, asArray);
  return bytes.length > PIECE ? pieces : [...pieces].join('');
}

function* blobPieces(bytes: Uint8Array, asArray: boolean): Generator<string> {
  yield asArray ? '[' : '"';
  for (let at = 0; at < bytes.length; at += PIECE) {
    const piece = bytes.subarray(at, at + PIECE);
    yield asArray ? (at > 0 ? ',' : '') + piece.join() : toBase64(piece);
  }
  yield asArray ? ']' : '"';
}

function timeOf(value: string | number | bigint): string | null {
  if (typeof value !== 'string') {
    if (typeof value === 'bigint' || !Number.isInteger(value)) return null;
    return timeOf(new Date(Math.abs(value) > MAX_SECONDS ? value : value * 1000).toJSON() ?? '');
  }
  const [, day, minute = '00:00', second = ':00', fraction = '', zone = 'Z'] =
    TIME.exec(value) ?? [];
  if (day === undefined) return null;
  return `${day}T${minute}${second}${fraction.replace(/\.?0*$/, '')}${zone.replace(/^.00:00/, 'Z')}`;
}
