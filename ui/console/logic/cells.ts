/**
 * Converts between SQL values and form fields. A field has an explicit type, so that NULL, '', 7,
 * 7.0 and '7' remain distinct.
 */
import { decodeBase64, encodeBase64 } from '../../../src/wire/base64.ts';
import { hexOf } from '../../../src/wire/hex.ts';
import { fullText, type JsonValue, type ValueKind } from '../../kit/values.ts';

/** The longest string or blob that is loaded into a form and compared in full. */
export const MAX_CELL_BYTES = 65_536;

/** A value as typed, with blobs in hex. `default` omits the column from a new row. */
export interface Cell {
  readonly kind: ValueKind | 'default';
  readonly text: string;
  /** The bytes of a stored string that is not valid UTF-8. */
  readonly raw?: JsonValue;
  /** The length of a stored value that was too long to fetch. */
  readonly longBytes?: number;
}

const INTEGER = /^[+-]?\d+$/;
const REAL = /^[+-]?((\d+(\.\d*)?|\.\d+)([eE][+-]?\d+)?|Infinity)$/;

/** The column's type by SQLite's affinity rules, or null if it has no clear preference. */
export function preferredKind(declared: string): ValueKind | null {
  if (/int/i.test(declared)) return 'integer';
  if (/char|clob|text/i.test(declared)) return 'text';
  if (/blob/i.test(declared)) return 'blob';
  return /real|floa|doub/i.test(declared) ? 'real' : null;
}

/** Decodes a stored value. A string arrives as bytes, and an oversized value as its length. */
export function storedCell(kind: ValueKind, value: JsonValue): Cell {
  if (value === null) return { kind, text: '' };
  if (kind === 'integer' || kind === 'real') return { kind, text: fullText(value) };
  if (typeof value === 'number') return { kind, text: '', longBytes: value };
  const bytes = decodeBase64((value as { $blob: string }).$blob)!;
  if (kind === 'blob') return { kind, text: hexOf(bytes) };
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  return text.includes('\ufffd') ? { kind, text, raw: value } : { kind, text };
}

/** Returns the validation error, or ''. */
export function validationError({ kind, text }: Cell): string {
  const bare = text.trim();
  if (kind === 'integer') {
    if (!INTEGER.test(bare)) return 'Enter an integer, or choose another type.';
    return BigInt.asIntN(64, BigInt(bare)) === BigInt(bare) ? '' : 'The integer exceeds 64 bits.';
  }
  if (kind === 'real' && !REAL.test(bare)) return 'Enter a number such as 1.5 or 2e10.';
  if (kind === 'blob' && bare.replace(/[\da-f]{2}|\s/gi, '') !== '') {
    return 'Enter two hexadecimal digits for each byte.';
  }
  return '';
}

/** The cell must be valid. */
export function parameterOf({ kind, text }: Cell): JsonValue {
  if (kind === 'text') return text;
  if (kind === 'integer') return { $int: String(BigInt(text)) };
  if (kind === 'real') return { $real: fullText(Number(text)) };
  if (kind !== 'blob') return null;
  const bytes = Uint8Array.from(text.match(/\S\S/g) ?? [], (pair) => Number.parseInt(pair, 16));
  return { $blob: encodeBase64(bytes) };
}

export function isSameCell(one: Cell, other: Cell): boolean {
  return one.kind === other.kind && one.text === other.text && one.longBytes === other.longBytes;
}

/**
 * Whether a stored cell matches the displayed value. Oversized and non-UTF-8 values always match.
 */
export function looksLike(cell: Cell, shown: JsonValue): boolean {
  if (cell.longBytes || cell.raw) return true;
  const isNumber = cell.kind === 'integer' || cell.kind === 'real';
  return fullText(shown) === (isNumber ? cell.text : fullText(parameterOf(cell)));
}

/**
 * Browser fields normalize line endings to LF. Restores CRLF if the stored value used it
 * throughout.
 */
export function withLineEndsOf(stored: string, typed: string): string {
  const isCrLf = stored.includes('\r\n') && !/(^|[^\r])\n/.test(stored);
  return isCrLf ? typed.replaceAll('\n', '\r\n') : typed;
}
