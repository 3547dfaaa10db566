/**
 * Distinguishes the REAL 1.0 from the INTEGER 1 in a row, for protocols with typed values. The
 * marker is a private field on the row's array, so it is invisible to code that copies, compares or
 * prints rows.
 */
import type { ByteReader, ByteWriter } from './bytes.ts';
import { readValue, type SqlValue, TAG_REAL, writeValue } from './value.ts';

type Row = readonly SqlValue[];

class Passthrough {
  constructor(row: Row) {
    // biome-ignore lint/correctness/noConstructorReturn: the fields of a subclass are then put on the row
    return row;
  }
}

class MarkedRow extends Passthrough {
  readonly #columns: number[];

  constructor(row: Row, columns: readonly number[]) {
    super(row);
    this.#columns = columns as number[];
  }

  static of(row: object): number[] | undefined {
    return #columns in row ? row.#columns : undefined;
  }
}

/** Marks the columns of a new row that hold a REAL without a fraction, and returns the row. */
export function withWholeReals<T extends Row>(row: T, columns: readonly number[] | undefined): T {
  if (columns !== undefined) new MarkedRow(row, columns);
  return row;
}

export function isWholeReal(row: Row, column: number): boolean {
  return MarkedRow.of(row)?.includes(column) === true;
}

/** Writes a value of a row with its original SQL type. */
export function writeCell(out: ByteWriter, row: Row, column: number): void {
  const value = row[column]!;
  const isMarked = typeof value === 'number' && isWholeReal(row, column);
  writeValue(out, isMarked ? { $real: value } : value);
}

/** Reads a value into `row[column]`, and marks it if it is a whole REAL. */
export function readCell(input: ByteReader, row: SqlValue[], column: number): void {
  const isReal = input.bytes[input.at] === TAG_REAL;
  row[column] = readValue(input);
  if (!isReal || !Number.isSafeInteger(row[column])) return;
  const marked = MarkedRow.of(row);
  if (marked === undefined) new MarkedRow(row, [column]);
  else marked.push(column);
}
