/**
 * How a row tells the REAL 1.0 from the INTEGER 1, which are one number in JavaScript. Protocols with typed values ask. The
 * note is a private field of the row's array, so nobody who copies, compares or prints rows sees it.
 */
import type { ByteReader, ByteWriter } from './bytes.ts';
import { readValue, type SqlValue, TAG_REAL, writeValue } from './value.ts';

type Row = readonly SqlValue[];

class Itself {
  constructor(row: Row) {
    // biome-ignore lint/correctness/noConstructorReturn: the fields of a subclass are then put on the row
    return row;
  }
}

class Noted extends Itself {
  readonly #columns: number[];

  constructor(row: Row, columns: readonly number[]) {
    super(row);
    this.#columns = columns as number[];
  }

  static of(row: object): number[] | undefined {
    return #columns in row ? row.#columns : undefined;
  }
}

/** Notes the columns of a new row that hold a REAL without a fraction; returns the row. */
export function withWholeReals<T extends Row>(row: T, columns: readonly number[] | undefined): T {
  if (columns !== undefined) new Noted(row, columns);
  return row;
}

/** Whether a value of a row is a REAL, though it has no fraction. */
export function isWholeReal(row: Row, column: number): boolean {
  return Noted.of(row)?.includes(column) === true;
}

/** Appends a value of a row with the type that it had in SQL. */
export function writeCell(out: ByteWriter, row: Row, column: number): void {
  const value = row[column]!;
  const isNoted = typeof value === 'number' && isWholeReal(row, column);
  writeValue(out, isNoted ? { $real: value } : value);
}

/** The opposite of `writeCell`: fills a column of `row`. */
export function readCell(input: ByteReader, row: SqlValue[], column: number): void {
  const isReal = input.bytes[input.at] === TAG_REAL;
  row[column] = readValue(input);
  if (!isReal || !Number.isSafeInteger(row[column])) return;
  const noted = Noted.of(row);
  if (noted === undefined) new Noted(row, [column]);
  else noted.push(column);
}
