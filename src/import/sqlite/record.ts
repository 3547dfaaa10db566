import type { ByteWriter } from '../../wire/bytes.ts';
import { TAG_BLOB, TAG_INT64, TAG_NULL, TAG_REAL, TAG_TEXT, writeValue } from '../../wire/value.ts';
import type { Cell } from './btree.ts';
import { Varints } from './view.ts';

/** Sizes of the serial types below those of BLOB and TEXT. Two are reserved. */
const SIZES: readonly number[] = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, Infinity, Infinity];
const TYPE = { null: 0, int64: 6, real: 7, zero: 8, blob: 12 } as const;
/** Text encodings in the file header. */
const UTF_16LE = 2;
const UTF_16BE = 3;
/** Up to this size, copying byte by byte is faster. */
const SHORT = 32;

let utf16: TextDecoder | undefined;

/**
 * Appends the values of a SQLite record in the wire encoding, and returns their count; -1 if the
 * record is malformed. UTF-8 is copied byte for byte, even if it is invalid.
 */
export function copyRecord(out: ByteWriter, { bytes, start, end }: Cell, encoding: number): number {
  const types = new Varints(bytes, start);
  const body = start + types.size();
  let at = body;
  let count = 0;
  for (; types.at < body; count++) {
    const type = types.size();
    const size = type < TYPE.blob ? SIZES[type]! : Math.floor((type - TYPE.blob) / 2);
    if (at + size > end) return -1;
    if (type < TYPE.blob) copyNumber(out, type, bytes, at);
    else if (type % 2 === 0) copyBytes(out, TAG_BLOB, bytes, at, size);
    else if (encoding < UTF_16LE) copyBytes(out, TAG_TEXT, bytes, at, size);
    else writeValue(out, textOfUtf16(bytes.subarray(at, at + (size & ~1)), encoding));
    at += size;
  }
  return at === end && types.at === body ? count : -1;
}

function copyNumber(out: ByteWriter, type: number, bytes: Uint8Array, at: number): void {
  if (type === TYPE.null) out.u8(TAG_NULL);
  else if (type >= TYPE.zero) writeValue(out, type - TYPE.zero);
  else if (type >= TYPE.int64) {
    out.u8(type === TYPE.real ? TAG_REAL : TAG_INT64);
    for (let i = 7; i >= 0; i--) out.u8(bytes[at + i]!);
  } else {
    let value = (bytes[at]! << 24) >> 24;
    for (let i = 1; i < SIZES[type]!; i++) value = value * 256 + bytes[at + i]!;
    writeValue(out, value);
  }
}

function copyBytes(
  out: ByteWriter,
  tag: number,
  bytes: Uint8Array,
  at: number,
  size: number,
): void {
  out.u8(tag);
  out.uint(size);
  if (size > SHORT) out.raw(bytes.subarray(at, at + size));
  else for (let i = 0; i < size; i++) out.u8(bytes[at + i]!);
}

function textOfUtf16(bytes: Uint8Array, encoding: number): string {
  utf16 ??= new TextDecoder('utf-16le', { ignoreBOM: true });
  return utf16.decode(encoding === UTF_16BE ? bytes.map((_, at) => bytes[at ^ 1]!) : bytes);
}
