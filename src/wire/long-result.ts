/**
 * Incremental encoding and decoding of large results, so that they do not block the event loop. The
 * format is that of `writeOutcome`.
 */
import type { ByteReader, ByteWriter } from './bytes.ts';
import {
  type CommandOutcome,
  type KnownColumns,
  readOutcome,
  readPart,
  readRowCount,
  type StatementFailure,
  type StatementResult,
  writeOutcome,
  writePart,
} from './result.ts';
import type { SqlValue } from './value.ts';
import { readCell, writeCell } from './whole-reals.ts';

/**
 * A result is processed incrementally from this many rows or statements, or this many bytes of
 * values.
 */
const MANY_ROWS = 2000;
const MANY_BYTES = 256 * 1024;
/** Limits of one step. */
const STEP_ITEMS = 64;
const STEP_BYTES = 64 * 1024;

/** Work that may pause after each step. */
export type Steps<T> = Generator<void, T, void>;
type Part = StatementResult | StatementFailure;
type Rows = readonly (readonly SqlValue[])[];

export function areLong(rows: Rows): boolean {
  if (rows.length >= MANY_ROWS) return true;
  let bytes = 0;
  for (const row of rows) {
    for (const value of row) {
      if (typeof value === 'string' || value instanceof Uint8Array) bytes += value.length;
    }
  }
  return bytes >= MANY_BYTES;
}

export function isLongOutcome(outcome: CommandOutcome): boolean {
  if (!outcome.ok) return false;
  const { result } = outcome;
  if (result.type === 'statement') return areLong(result.result.rows ?? []);
  if (result.type !== 'statements') return false;
  if (result.results.length >= MANY_ROWS) return true;
  let count = 0;
  for (const one of result.results) {
    if ('error' in one || one.rows === undefined) continue;
    count += one.rows.length;
    if (count >= MANY_ROWS || areLong(one.rows)) return true;
  }
  return false;
}

/** Decides when a step has reached its limits. */
class StepBudget {
  #items = 0;
  #from: number;

  /** `at` is the current byte offset. */
  constructor(at: number) {
    this.#from = at;
  }

  isFull(at: number): boolean {
    if (++this.#items < STEP_ITEMS && at - this.#from < STEP_BYTES) return false;
    this.#items = 0;
    this.#from = at;
    return true;
  }
}

/** `writeOutcome` in steps. */
export function* writeLongOutcome(out: ByteWriter, outcome: CommandOutcome): Steps<void> {
  let rest: Iterable<void> = [];
  const rows = (_: ByteWriter, list: Rows): void => {
    rest = writeLongRows(out, list);
  };
  function* writeParts(parts: readonly Part[]): Steps<void> {
    out.uint(parts.length);
    const budget = new StepBudget(out.length);
    for (const part of parts) {
      rest = [];
      writePart(out, part, rows);
      yield* rest;
      if (budget.isFull(out.length)) yield;
    }
  }
  writeOutcome(out, outcome, rows, (_, parts) => {
    rest = writeParts(parts);
  });
  yield* rest;
}

/** `writeRows` in steps. */
export function* writeLongRows(out: ByteWriter, rows: Rows): Steps<void> {
  out.uint(rows.length);
  const budget = new StepBudget(out.length);
  for (const row of rows) {
    for (let column = 0; column < row.length; column++) {
      writeCell(out, row, column);
      if (budget.isFull(out.length)) yield;
    }
  }
}

/**
 * `readOutcome` in steps. Rows and statements are filled in after the outcome object is created.
 */
export function* readLongOutcome(input: ByteReader): Steps<CommandOutcome> {
  let rest: Iterable<void> = [];
  const rows = (_: ByteReader, width: number): SqlValue[][] => {
    const list: SqlValue[][] = [];
    rest = readLongRows(input, width, list);
    return list;
  };
  function* readParts(known: KnownColumns, parts: Part[]): Steps<void> {
    const budget = new StepBudget(input.at);
    for (let left = input.uint(); left > 0; left--) {
      rest = [];
      parts.push(readPart(input, known, rows));
      yield* rest;
      if (budget.isFull(input.at)) yield;
    }
  }
  const outcome = readOutcome(input, rows, (_, known) => {
    const parts: Part[] = [];
    rest = readParts(known, parts);
    return parts;
  });
  yield* rest;
  return outcome;
}

function* readLongRows(input: ByteReader, width: number, rows: SqlValue[][]): Steps<void> {
  const budget = new StepBudget(input.at);
  for (let left = readRowCount(input, width); left > 0; left--) {
    const row: SqlValue[] = [];
    rows.push(row);
    for (let column = 0; column < width; column++) {
      readCell(input, row, column);
      if (budget.isFull(input.at)) yield;
    }
  }
}
