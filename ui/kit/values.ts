/** How console and demo show SQL values, how much of a long one stands in a cell, and how rows are written as CSV. */
import { csvField, withoutFormulas } from '../../src/wire/csv.ts';

/** A value as it came: JSON, with objects of one tag for what JSON does not have. */
export type JsonValue =
  | null
  | number
  | string
  | { readonly $int: string }
  | { readonly $real: string }
  | { readonly $blob: string };

/** What kind of value it is, in SQLite's words. */
export type ValueKind = 'null' | 'integer' | 'real' | 'text' | 'blob';

/** The kind of a value; JSON does not tell 1.0 from 1, so a whole REAL counts as an integer. */
export function kindOf(value: JsonValue): ValueKind {
  if (value === null) return 'null';
  if (typeof value === 'string') return 'text';
  if (typeof value === 'number') return Number.isInteger(value) ? 'integer' : 'real';
  if ('$int' in value) return 'integer';
  return '$real' in value ? 'real' : 'blob';
}

/** Longest text in a cell of a table, UTF-16 units. */
export const CELL_CHARS = 200;
/** Bytes of a blob that a cell shows. */
const CELL_BYTES = 16;

/** One line for a cell; `cut` when there is more. */
export function cellText(value: JsonValue): { readonly text: string; readonly cut: boolean } {
  if (value !== null && typeof value === 'object' && '$blob' in value) {
    const bytes = blobBytes(value.$blob);
    const cut = bytes.length > CELL_BYTES;
    const unit = bytes.length === 1 ? 'byte' : 'bytes';
    return {
      text: `x'${hex(bytes.subarray(0, CELL_BYTES))}${cut ? '…' : ''}' ${bytes.length} ${unit}`,
      cut,
    };
  }
  const whole = fullText(value);
  if (whole.length <= CELL_CHARS) return { text: whole, cut: false };
  return { text: `${whole.slice(0, CELL_CHARS)}…`, cut: true };
}

/** The whole value as text; a blob as an SQL literal. */
export function fullText(value: JsonValue): string {
  if (value === null) return 'NULL';
  if (typeof value !== 'object') return Object.is(value, -0) ? '-0.0' : String(value);
  if ('$int' in value) return value.$int;
  if ('$real' in value) return value.$real;
  return `x'${hex(blobBytes(value.$blob))}'`;
}

function blobBytes(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (char) => char.charCodeAt(0));
}

function hex(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/**
 * Rows as CSV (RFC 4180); NULL is nothing and an empty text `""`, a text that a spreadsheet would take for a formula gets an
 * apostrophe.
 */
export function toCsv(columns: readonly string[], rows: readonly (readonly JsonValue[])[]): string {
  const lines = [columns.map(csvValue), ...rows.map((row) => row.map(csvValue))];
  return lines
    .map((line) => line.join(','))
    .join('\r\n')
    .concat('\r\n');
}

function csvValue(value: JsonValue): string {
  if (value === null) return '';
  const text = fullText(value);
  return csvField(typeof value === 'string' ? withoutFormulas(text) : text);
}
