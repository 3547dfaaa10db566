/** Formats values as SQL literals that read back with the same type and bits. */

import { toHex } from '@exodus/bytes/hex.js';
import { quotedText } from '../../../../sql/names.ts';
import type { SqlValue } from '../../../../wire/value.ts';

const encoder = new TextEncoder();

/** `isWholeReal` marks a REAL with an integer value. */
export function sqlLiteral(value: SqlValue, isWholeReal: boolean): string {
  if (typeof value === 'string') return textLiteral(value);
  if (typeof value === 'object') return value === null ? 'NULL' : blobLiteral(value);
  if (typeof value === 'bigint' || (Number.isSafeInteger(value) && !isWholeReal)) return `${value}`;
  return realLiteral(value);
}

/**
 * Like `sqlLiteral`, but writes most reals with 17 digits, because older SQLite versions may
 * otherwise parse the last bit wrongly.
 */
export function dumpLiteral(value: SqlValue, isWholeReal: boolean): string {
  const text = sqlLiteral(value, isWholeReal);
  if (typeof value !== 'number' || Number.isSafeInteger(value) || !Number.isFinite(value))
    return text;
  if (/^-?\d{1,11}\.\d{1,4}$/.test(text)) return text;
  return Number.isInteger(value) ? value.toExponential(16) : value.toPrecision(17);
}

/** A TEXT value given as bytes, which need not be valid UTF-8. */
export function rawTextLiteral(bytes: Uint8Array): string {
  return `CAST(${blobLiteral(bytes)} AS TEXT)`;
}

function textLiteral(text: string): string {
  if (!/['\0\r]/.test(text)) return `'${text}'`;
  if (!/[\0\r]/.test(text)) return quotedText(text);
  // SQL ends at a NUL, and shells drop a carriage return at the end of a line.
  if (/\0|\\r/.test(text)) return rawTextLiteral(encoder.encode(text));
  return `replace(${quotedText(text.replaceAll('\r', '\\r'))},'\\r',char(13))`;
}

function realLiteral(value: number): string {
  if (!Number.isFinite(value)) return value > 0 ? '9e999' : '-9e999';
  if (Object.is(value, -0)) return '-0.0';
  const text = String(value);
  return /[.e]/.test(text) ? text : `${text}.0`;
}

function blobLiteral(bytes: Uint8Array): string {
  return `X'${toHex(bytes)}'`;
}
