/** Exports table rows as CSV, TSV or JSON Lines. */

import type { SqlValue, Statement } from '../../../../../wasm/engine.ts';
import { quotedName } from '../../../../sql/names.ts';
import { quotedField, withoutFormulas } from '../../../../util/csv.ts';
import { badRequest } from '../../../../util/error.ts';
import type { ExportForm } from '../../../../wire/export-format.ts';
import { jsonOf } from '../../../../wire/json/values.ts';
import type { SchemaObject } from '../schema.ts';
import type { RowSource, Snapshot } from '../snapshot.ts';
import { sqlLiteral } from './literals.ts';

export interface LineFormat {
  /** The prefix of each column's value. */
  readonly before: readonly string[];
  readonly end: string;
  value(value: SqlValue, isWholeReal: boolean, column: number): string;
}

/** Unquoted, such a string would be split, trimmed, or read as NULL, a number or a blob. */
const NEEDS_QUOTES = /[",;|\t\r\n]|^\s|\s$|^[-+.\deE]*$|^(?:[xX]'|\\[xN]|sep=)/;

const STRICT_UTF8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true });

/** Throws `BAD_REQUEST` at a string that is not valid UTF-8. */
export function* tableLines(
  snapshot: Snapshot,
  table: SchemaObject,
  columns: readonly string[],
  { format, spreadsheet }: ExportForm,
): Generator<string> {
  let line: LineFormat;
  if (format === 'jsonl') line = jsonFormat(columns);
  else {
    line = csvFormat(columns, format === 'tsv' ? '\t' : ',', spreadsheet === true);
    // Excel needs the byte-order mark to read UTF-8.
    if (spreadsheet) yield '\ufeff';
    yield lineOf(columns, null, line);
  }
  function checked(bytes: Uint8Array, text: string, column: number): string {
    try {
      STRICT_UTF8.decode(bytes);
    } catch {
      throw badRequest(
        `column ${JSON.stringify(columns[column])} of table ${JSON.stringify(table.name)} has invalid UTF-8, which CSV, TSV and JSON Lines cannot hold`,
        'export a SQLite file or a SQL dump, which keep the bytes, or convert the value with CAST(… AS BLOB)',
      );
    }
    return line.value(text, false, column);
  }
  const names = columns.map(quotedName);
  yield* scanLines(snapshot, table.name, names, table.kind === 'virtual', line, checked);
}

/** Yields a line for each row, and empty strings as pauses. `fromBytes` formats a string that may be invalid UTF-8. */
export function* scanLines(
  snapshot: RowSource,
  table: string,
  names: readonly string[],
  isVirtual: boolean,
  format: LineFormat,
  fromBytes: (bytes: Uint8Array, text: string, column: number) => string,
): Generator<string> {
  // Invalid UTF-8 is rare, so the second scan for raw bytes advances only when a row needs it.
  const casts = names.map((name) => `CAST(${name} AS BLOB)`);
  const raw = snapshot.scan(selectFrom(table, casts), isVirtual);
  let behind = 0;
  try {
    for (const statement of snapshot.scan(selectFrom(table, names), isVirtual)) {
      const row = statement.row();
      if (!row.some(mayBeMangled)) {
        behind++;
        yield lineOf(row, statement, format);
        continue;
      }
      for (; behind > 0; behind--) {
        raw.next();
        yield '';
      }
      const bytes = raw.next().value!.row() as Uint8Array[];
      const value: LineFormat['value'] = (found, isWholeReal, i) =>
        mayBeMangled(found) ? fromBytes(bytes[i]!, found, i) : format.value(found, isWholeReal, i);
      yield lineOf(row, statement, { ...format, value });
    }
  } finally {
    raw.return();
  }
}

function mayBeMangled(value: SqlValue): value is string {
  return typeof value === 'string' && value.includes('\ufffd');
}

/** NOT INDEXED reads rows in table order, even if a covering index exists. */
function selectFrom(table: string, terms: readonly string[]): string {
  return `SELECT ${terms.join(',')} FROM ${quotedName(table)} NOT INDEXED`;
}

/** `statement` must be positioned on the row. It supplies the value types. */
function lineOf(
  row: readonly SqlValue[],
  statement: Statement | null,
  { before, end, value }: LineFormat,
): string {
  const tracksReals = statement?.wholeReals !== undefined;
  let line = '';
  for (let i = 0; i < row.length; i++) {
    const isWholeReal = tracksReals && Number.isSafeInteger(row[i]) && statement.isReal(i);
    line += before[i] + value(row[i]!, isWholeReal, i);
  }
  return line + end;
}

function csvFormat(
  columns: readonly string[],
  delimiter: string,
  spreadsheet: boolean,
): LineFormat {
  return {
    before: columns.map((_, i) => (i === 0 ? '' : delimiter)),
    end: spreadsheet ? '\r\n' : '\n',
    value(value, isWholeReal) {
      if (typeof value !== 'string') return value === null ? '' : sqlLiteral(value, isWholeReal);
      if (spreadsheet) return quotedField(withoutFormulas(value));
      return NEEDS_QUOTES.test(value) ? quotedField(value) : value;
    },
  };
}

function jsonFormat(columns: readonly string[]): LineFormat {
  return {
    before: columns.map((name, i) => `${i === 0 ? '{' : ','}${JSON.stringify(name)}:`),
    end: '}\n',
    value: (value, isWholeReal) => (isWholeReal ? sqlLiteral(value, true) : jsonOf(value)),
  };
}
