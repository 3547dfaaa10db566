/** Results of reads and writes, and their encoding. */

import { ERROR_CODES, type ErrorCode, type Outcome, QuorliteError } from '../util/error.ts';
import { ByteReader, ByteWriter, malformed, readCounted, repeated } from './bytes.ts';
import { list, NAMED_NUMBERS, record, TEXT, UINT } from './layout.ts';
import { readValue, type SqlValue, writeValue } from './value.ts';
import { readCell, writeCell } from './whole-reals.ts';

/** A column of a result. */
export interface Column {
  /** The column name, or its `AS` alias. */
  readonly name: string;
  /** The type declared in the schema, or `null` for an expression. */
  readonly decltype: string | null;
}

/** Up to this many columns, pairwise comparison is faster than a set. */
const FEW_COLUMNS = 16;

/**
 * The first duplicate column name, or null. A row object would lose one of the columns, so every
 * API rejects such results.
 *
 * @example
 * repeatedColumn([{ name: 'id', decltype: null }, { name: 'id', decltype: null }]); // 'id'
 */
export function repeatedColumn(columns: readonly Column[]): string | null {
  if (columns.length > FEW_COLUMNS) {
    const seen = new Set<string>();
    for (const { name } of columns) {
      if (seen.size === seen.add(name).size) return name;
    }
    return null;
  }
  for (let i = 1; i < columns.length; i++) {
    const { name } = columns[i]!;
    for (let j = 0; j < i; j++) if (columns[j]!.name === name) return name;
  }
  return null;
}

/** The result of one statement. `columns` and `rows` are set if it returned rows. */
export interface StatementResult {
  readonly rowsAffected: number;
  readonly lastInsertRowid: number | bigint;
  readonly columns?: readonly Column[] | undefined;
  readonly rows?: readonly (readonly SqlValue[])[] | undefined;
}

/** A failed statement of a non-atomic batch. The other statements still took effect. */
export interface StatementFailure {
  readonly error: QuorliteError;
}

export type OperationResult =
  | { readonly type: 'statement'; readonly result: StatementResult }
  | {
      readonly type: 'statements';
      readonly results: readonly (StatementResult | StatementFailure)[];
    }
  | {
      readonly type: 'migrated';
      readonly applied: readonly { readonly id: number; readonly name: string }[];
      readonly current: number;
    }
  | { readonly type: 'settings'; readonly settings: { readonly [name: string]: number } }
  | { readonly type: 'done' };

/** The outcome of a command, with the index of the entry that first applied it. */
export type CommandOutcome =
  | {
      readonly ok: true;
      readonly index: number;
      readonly result: OperationResult;
      /** Only in a remote client: the size of the database afterwards, if the node has reported it. */
      readonly databaseBytes?: number;
    }
  | { readonly ok: false; readonly index: number; readonly error: QuorliteError };

/**
 * The error of a write, or of its first failed statement. Transaction steps and non-atomic batches
 * report `ok` even then.
 */
export function failureOf(outcome: CommandOutcome): QuorliteError | null {
  if (!outcome.ok) return outcome.error;
  if (outcome.result.type !== 'statements') return null;
  for (const result of outcome.result.results) if ('error' in result) return result.error;
  return null;
}

const OUTCOMES: readonly Outcome[] = ['not-applied', 'applied', 'unknown'];

/** Writes the fields of an error that clients may see, which excludes its cause. */
export function writeError(out: ByteWriter, error: QuorliteError): void {
  out.uint(ERROR_CODES.indexOf(error.code));
  out.text(error.message);
  out.u8(OUTCOMES.indexOf(error.outcome));
  out.u8(error.retryable ? 1 : 0);
  out.text(error.sqliteCode ?? '');
  out.uint((error.statement ?? -1) + 1);
  out.uint((error.offset ?? -1) + 1);
  out.text(error.leader ?? '');
  out.text(error.hint ?? '');
}

export function readError(input: ByteReader): QuorliteError {
  const code: ErrorCode = ERROR_CODES[input.uint()] ?? 'CORRUPT';
  const message = input.text();
  const outcome = OUTCOMES[input.u8()] ?? 'unknown';
  const retryable = input.u8() === 1;
  const sqliteCode = input.text();
  const statement = input.uint() - 1;
  const offset = input.uint() - 1;
  const leader = input.text();
  const hint = input.text();
  return new QuorliteError(code, message, {
    outcome,
    retryable,
    sqliteCode: sqliteCode || undefined,
    statement: statement < 0 ? undefined : statement,
    offset: offset < 0 ? undefined : offset,
    leader: leader || undefined,
    hint: hint || undefined,
  });
}

export function writeColumns(out: ByteWriter, columns: readonly Column[]): void {
  out.uint(columns.length);
  for (const { name, decltype } of columns) {
    out.text(name);
    out.u8(decltype === null ? 0 : 1);
    if (decltype !== null) out.text(decltype);
  }
}

export function readColumns(input: ByteReader): Column[] {
  return readCounted(input, () => {
    const name = input.wholeText();
    return { name, decltype: input.u8() === 1 ? input.text() : null };
  });
}

export function writeRows(out: ByteWriter, rows: readonly (readonly SqlValue[])[]): void {
  out.uint(rows.length);
  for (const row of rows) for (let i = 0; i < row.length; i++) writeCell(out, row, i);
}

/**
 * Reads a row count. Each row takes at least one byte, so a forged count cannot cause a large
 * allocation.
 */
export function readRowCount(input: ByteReader, width: number): number {
  const count = input.uint();
  if (count > (width && input.remaining)) throw malformed('count');
  return count;
}

export function readRows(input: ByteReader, width: number): SqlValue[][] {
  return repeated(readRowCount(input, width), () => {
    const row: SqlValue[] = [];
    for (let i = 0; i < width; i++) readCell(input, row, i);
    return row;
  });
}

/** Writes a statement's result, using `rows` for its rows. */
export function writeStatement(
  out: ByteWriter,
  result: StatementResult,
  rows: typeof writeRows = writeRows,
): void {
  out.uint(result.rowsAffected);
  writeValue(out, result.lastInsertRowid);
  out.u8(result.columns ? 1 : 0);
  if (!result.columns) return;
  writeColumns(out, result.columns);
  rows(out, result.rows ?? []);
}

/**
 * The most recently decoded columns and their byte range. Later results with the same bytes reuse
 * them.
 */
export interface KnownColumns {
  start: number;
  end: number;
  columns: readonly Column[];
}

export function readStatement(
  input: ByteReader,
  known: KnownColumns,
  rows: typeof readRows = readRows,
): StatementResult {
  const rowsAffected = input.uint();
  const lastInsertRowid = readValue(input) as number | bigint;
  if (input.u8() === 0) return { rowsAffected, lastInsertRowid };
  const { start, end } = known;
  const { at } = input;
  if (start < end && isSame(input.bytes, start, end, at)) {
    input.skip(end - start);
  } else {
    known.columns = readColumns(input);
    known.start = at;
    known.end = input.at;
  }
  const { columns } = known;
  return { rowsAffected, lastInsertRowid, columns, rows: rows(input, columns.length) };
}

function isSame(bytes: Uint8Array, start: number, end: number, at: number): boolean {
  for (let i = 0; i < end - start; i++) if (bytes[start + i] !== bytes[at + i]) return false;
  return true;
}

const MIGRATED = /* @__PURE__ */ record({
  current: UINT,
  applied: /* @__PURE__ */ list(/* @__PURE__ */ record({ id: UINT, name: TEXT })),
});

/** Indexed by wire code. */
const RESULT_TYPES = ['statement', 'statements', 'migrated', 'settings', 'done'] as const;

/** Writes the result of one statement in a transaction or batch. */
export function writePart(
  out: ByteWriter,
  part: StatementResult | StatementFailure,
  rows?: typeof writeRows,
): void {
  const failed = 'error' in part;
  out.u8(failed ? 1 : 0);
  if (failed) writeError(out, part.error);
  else writeStatement(out, part, rows);
}

export function readPart(
  input: ByteReader,
  known: KnownColumns,
  rows?: typeof readRows,
): StatementResult | StatementFailure {
  return input.u8() === 1 ? { error: readError(input) } : readStatement(input, known, rows);
}

function writeParts(out: ByteWriter, parts: readonly (StatementResult | StatementFailure)[]): void {
  out.uint(parts.length);
  for (const part of parts) writePart(out, part);
}

function readParts(input: ByteReader, known: KnownColumns): (StatementResult | StatementFailure)[] {
  return readCounted(input, () => readPart(input, known));
}

/** The potentially large part comes last, so that `rows` and `parts` can write it incrementally. */
export function writeOutcome(
  out: ByteWriter,
  outcome: CommandOutcome,
  rows?: typeof writeRows,
  parts: typeof writeParts = writeParts,
): void {
  out.u8(outcome.ok ? 1 : 0);
  out.uint(outcome.index);
  if (!outcome.ok) {
    writeError(out, outcome.error);
    return;
  }
  const { result } = outcome;
  out.u8(RESULT_TYPES.indexOf(result.type));
  switch (result.type) {
    case 'statement':
      writeStatement(out, result.result, rows);
      return;
    case 'statements':
      parts(out, result.results);
      return;
    case 'migrated':
      MIGRATED.write(out, result);
      return;
    case 'settings':
      NAMED_NUMBERS.write(out, result.settings);
  }
}

export function readOutcome(
  input: ByteReader,
  rows?: typeof readRows,
  parts: typeof readParts = readParts,
): CommandOutcome {
  const ok = input.u8() === 1;
  const index = input.uint();
  if (!ok) return { ok, index, error: readError(input) };
  return { ok, index, result: readResult(input, rows, parts) };
}

function readResult(
  input: ByteReader,
  rows: typeof readRows | undefined,
  parts: typeof readParts,
): OperationResult {
  const type = RESULT_TYPES[input.u8()];
  const known: KnownColumns = { start: 0, end: 0, columns: [] };
  switch (type) {
    case 'statement':
      return { type, result: readStatement(input, known, rows) };
    case 'statements':
      return { type, results: parts(input, known) };
    case 'migrated':
      return { type, ...MIGRATED.read(input) };
    case 'settings':
      return { type, settings: NAMED_NUMBERS.read(input) };
    case 'done':
      return { type };
    default:
      throw malformed('result type');
  }
}

/** Encodes an outcome as sessions store it in checkpoints. */
export function encodeOutcome(outcome: CommandOutcome): Uint8Array {
  const out = new ByteWriter(64);
  writeOutcome(out, outcome);
  return out.take();
}

export function decodeOutcome(bytes: Uint8Array): CommandOutcome {
  return readOutcome(new ByteReader(bytes));
}
