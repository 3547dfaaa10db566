/**
 * Converts a row in SQLite's record format (https://sqlite.org/fileformat2.html#record_format) to
 * wire values, without calling SQLite. A record consists of the header length, a type per column,
 * and the columns' bytes.
 */
import type { ByteWriter } from '../../src/wire/bytes.ts';
import {
  TAG_BLOB,
  TAG_NEGATIVE,
  TAG_NULL,
  TAG_POSITIVE,
  TAG_REAL,
  TAG_TEXT,
} from '../../src/wire/value.ts';

/** Up to this size, copying byte by byte is faster. */
const SHORT = 32;
/**
 * Serial types. Those between `NULL` and `REAL` are integers. From `BYTES` on they encode a length,
 * and odd ones are strings.
 */
const NULL = 0;
const REAL = 7;
const ONE = 9;
const BYTES = 12;
/** Bytes of the values below `BYTES`. */
const WIDTHS = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0];

/** A column whose values are in the table's pages. */
export interface StoredColumn {
  /** Position among all columns. */
  readonly id: number;
  /** It has REAL affinity: SQLite stores its whole numbers as integers. */
  readonly isReal: boolean;
  readonly hasDefault: boolean;
}

/**
 * Appends the values of the record at `from`, with `rowid` for the column whose id is `alias`.
 * Returns false, possibly after a partial write, if the record has other columns or an unsafe
 * integer.
 */
export function writeRecord(
  out: ByteWriter,
  memory: Uint8Array,
  from: number,
  columns: readonly StoredColumn[],
  alias: number,
  rowid: number,
): boolean {
  let at = from + 1;
  let headerEnd = from + memory[from]!;
  // Two bytes are enough for the header of 2,000 columns.
  if (memory[from]! > 127) headerEnd = from + ((memory[from]! & 127) << 7) + memory[at++]!;
  for (let i = 0, value = headerEnd; i < columns.length; i++) {
    const { id, isReal } = columns[i]!;
    let type = 0;
    do type = (type << 7) | (memory[at]! & 127);
    while (memory[at++]! > 127);
    if (at > headerEnd) return false;
    const width = type < BYTES ? WIDTHS[type]! : (type - BYTES) >> 1;
    if (type >= BYTES) writeBytes(out, type & 1 ? TAG_TEXT : TAG_BLOB, memory, value, width);
    else if (type === REAL) {
      out.u8(TAG_REAL);
      for (let byte = width; byte-- > 0;) out.u8(memory[value + byte]!);
    } else if (type === NULL && id !== alias) out.u8(TAG_NULL);
    else {
      let number = width > 0 ? (memory[value]! << 24) >> 24 : Number(type === ONE);
      for (let byte = 1; byte < width; byte++) number = number * 256 + memory[value + byte]!;
      if (!writeInteger(out, id === alias ? rowid : number, isReal)) return false;
    }
    value += width;
  }
  return at === headerEnd;
}

/**
 * Appends an integer, as a REAL if `isReal`. Returns false without writing for an unsafe integer.
 */
export function writeInteger(out: ByteWriter, number: number, isReal: boolean): boolean {
  if (!Number.isSafeInteger(number)) return false;
  out.u8(isReal ? TAG_REAL : number < 0 ? TAG_NEGATIVE : TAG_POSITIVE);
  if (isReal) out.f64(number);
  else out.uint(Math.abs(number));
  return true;
}

/** Appends a string or a blob. */
export function writeBytes(
  out: ByteWriter,
  tag: number,
  memory: Uint8Array,
  from: number,
  count: number,
): void {
  out.u8(tag);
  out.uint(count);
  out.reserve(count);
  const { bytes, length } = out;
  if (count > SHORT) bytes.set(memory.subarray(from, from + count), length);
  else for (let i = 0; i < count; i++) bytes[length + i] = memory[from + i]!;
  out.length += count;
}
