/**
 * Encodes results as Hrana JSON. Integers are strings, a whole REAL stays a float, and long results
 * are streamed.
 */

import { toBase64 } from '@exodus/bytes/base64.js';
import type { ResultEncoding } from '../../../api/json/response-budget.ts';
import { base64Pieces, PIECE_BYTES, textPieces } from '../../../api/json/rows.ts';
import { inPieces, type JsonText, joined } from '../../../api/json/streaming.ts';
import { rowBytes, valueBytes } from '../../../state-machine/sessions/result-sizes.ts';
import { QuorliteError } from '../../../util/error.ts';
import { areLong } from '../../../wire/long-result.ts';
import type { Column, StatementResult } from '../../../wire/result.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { isWholeReal } from '../../../wire/whole-reals.ts';
import { errorJson } from './errors.ts';

/** Null if the step was skipped. */
export type StepOutcome = StatementResult | QuorliteError | null;

export const NO_RESULT: StatementResult = { rowsAffected: 0, lastInsertRowid: 0 };

/** Larger results, and longer lists of results, are streamed. */
const FEW_VALUES = 1000;
const FEW_RESULTS = 32;

const NO_COLUMNS: readonly Column[] = [];
const NO_ROWS: readonly SqlValue[][] = [];
const NO_RESULT_JSON = resultJson(NO_RESULT, 0);
/** Precomputed `step_errors` of short successful batches, by length. */
const NO_ERRORS = Array.from({ length: FEW_RESULTS }, (_, n) => JSON.stringify(Array(n)));
/** Results of one statement share their column array. */
const knownColumns = new WeakMap<readonly Column[], string>();

export function columnsJson(columns: readonly Column[] = NO_COLUMNS): string {
  let json = knownColumns.get(columns);
  if (json === undefined) knownColumns.set(columns, (json = `"cols":${JSON.stringify(columns)}`));
  return json;
}

export function changesJson({ rowsAffected, lastInsertRowid }: StatementResult): string {
  const rowid = lastInsertRowid === 0 && rowsAffected === 0 ? 'null' : `"${lastInsertRowid}"`;
  return `"affected_row_count":${rowsAffected},"last_insert_rowid":${rowid}`;
}

export function rowJson(row: readonly SqlValue[]): string {
  let json = '[';
  for (let i = 0; i < row.length; i++)
    json += i === 0 ? valueJson(row, i) : `,${valueJson(row, i)}`;
  return `${json}]`;
}

/** Like `rowJson`, in pieces if the row is long. */
function rowText(row: readonly SqlValue[]): JsonText {
  return rowBytes(row) < PIECE_BYTES ? rowJson(row) : longRow(row);
}

function* longRow(row: readonly SqlValue[]): Generator<string> {
  for (const [i, value] of row.entries()) {
    yield i === 0 ? '[' : ',';
    if (valueBytes(value) < PIECE_BYTES) {
      yield valueJson(row, i);
    } else if (typeof value === 'string') {
      yield* inPieces(['{"type":"text","value":', textPieces(value), '}']);
    } else {
      yield '{"type":"blob","base64":"';
      for (const piece of base64Pieces(value as Uint8Array)) yield piece.replaceAll('=', '');
      yield '"}';
    }
  }
  yield ']';
}

function rowsText(columns: readonly Column[], rows: readonly (readonly SqlValue[])[]): JsonText {
  const isLong = rows.length * columns.length > FEW_VALUES || areLong(rows);
  return listJson(rows, isLong ? rowText : rowJson, isLong);
}

export const HRANA_ENCODING: ResultEncoding = {
  repeatsNames: false,
  encode: ({ columns, rows }) => joined(columnsJson(columns), rowsText(columns, rows)),
};

/** For the pages of a cursor, which sends the columns only once. */
export const HRANA_ROWS: ResultEncoding = {
  repeatsNames: false,
  encode: ({ rows }) =>
    listJson(rows, (row) => joined('{"type":"row","row":', rowText(row), '}'), true),
};

function valueJson(row: readonly SqlValue[], column: number): string {
  const value = row[column] ?? null;
  if (typeof value === 'string') return `{"type":"text","value":${JSON.stringify(value)}}`;
  if (value === null) return '{"type":"null"}';
  if (value instanceof Uint8Array) {
    // Without padding, as libSQL's server writes it.
    const base64 = toBase64(value, { padding: false });
    return `{"type":"blob","base64":"${base64}"}`;
  }
  if (typeof value === 'bigint' || (Number.isSafeInteger(value) && !isWholeReal(row, column))) {
    return `{"type":"integer","value":"${value}"}`;
  }
  return `{"type":"float","value":${floatJson(value)}}`;
}

/**
 * Always has a point or an exponent, which some parsers need to recognise a float. Infinity is
 * written as an overflow.
 */
function floatJson(value: number): string {
  if (!Number.isFinite(value)) return value < 0 ? '-9e999' : '9e999';
  const digits = Object.is(value, -0) ? '-0' : String(value);
  return /[.e]/.test(digits) ? digits : `${digits}.0`;
}

/** A `StmtResult`. SQLite does not count scanned rows, but typed clients require `rows_read`. */
export function resultJson(result: StatementResult, ms: number): JsonText {
  return resultEnding(result, durationJson(ms));
}

function durationJson(ms: number): string {
  return `,"query_duration_ms":${Math.round(ms * 1000) / 1000}}`;
}

function resultEnding(result: StatementResult, duration: string): JsonText {
  const { columns = NO_COLUMNS, rows = NO_ROWS, rowsAffected } = result;
  const counts = `,${changesJson(result)},"rows_read":${rows.length},"rows_written":${rowsAffected}${duration}`;
  if (columns === NO_COLUMNS) return `{"cols":[],"rows":[]${counts}`;
  return joined(`{${columnsJson(columns)},"rows":`, rowsText(columns, rows), counts);
}

/** A `BatchResult`. Statements are not timed individually, so each gets an equal share of `ms`. */
export function batchJson(outcomes: readonly StepOutcome[], ms: number): JsonText {
  let [timed, failed] = [0, 0];
  for (const one of outcomes) {
    if (one instanceof QuorliteError) failed++;
    else if (one !== null && one !== NO_RESULT) timed++;
  }
  const duration = durationJson(ms / Math.max(timed, 1));
  const results = listJson(outcomes, (one) => {
    if (one === null || one instanceof QuorliteError) return 'null';
    return one === NO_RESULT ? NO_RESULT_JSON : resultEnding(one, duration);
  });
  const errors =
    (failed === 0 && NO_ERRORS[outcomes.length]) ||
    listJson(outcomes, (one) => (one instanceof QuorliteError ? errorJson(one) : 'null'));
  return joined('{"step_results":', results, ',"step_errors":', errors, '}');
}

/** A JSON array. A long one is generated while it is sent. */
export function listJson<T>(
  items: readonly T[],
  json: (item: T) => JsonText,
  isLong: boolean = items.length > FEW_RESULTS,
): JsonText {
  if (isLong) return inPieces(listPieces(items, json));
  let text: JsonText = '[';
  for (let i = 0; i < items.length; i++) {
    const comma = i === 0 ? '' : ',';
    const item = json(items[i]!);
    const areWhole: boolean = typeof text === 'string' && typeof item === 'string';
    text = areWhole ? text + comma + item : joined(text, comma, item);
  }
  return joined(text, ']');
}

function* listPieces<T>(items: readonly T[], json: (item: T) => JsonText): Generator<JsonText> {
  yield '[';
  for (let i = 0; i < items.length; i++) yield joined(i === 0 ? '' : ',', json(items[i]!));
  yield ']';
}
