/** How the rows of a table are exported as CSV, TSV and JSON lines: NULL, empty texts, numbers in texts, blobs. */

import type { SqlValue, Statement } from '../../../wasm/engine.ts';
import { jsonOf } from '../../api/json/values.ts';
import { quotedField, withoutFormulas } from '../../wire/csv.ts';
import type { ExportForm } from '../../wire/export-form.ts';
import { quotedName } from '../../wire/sql-names.ts';
import type { SchemaObject } from '../schema.ts';
import type { Snapshot } from '../snapshot.ts';
import { sqlLiteral } from './literals.ts';

/** How a row becomes a line. */
export interface LineFormat {
  /** What stands before the value of each column. */
  readonly before: readonly string[];
  readonly end: string;
  value(value: SqlValue, isWholeReal: boolean, column: number): string;
}

/** Without quotes such a text would be cut, trimmed, or taken for NULL, a number or a blob. */
const NEEDS_QUOTES = /[",;|\t\r\n]|^\s|\s$|^[-+.\deE]*$|^(?:[xX]'|\\[xN]|sep=)/;

/** The lines of a file with these columns of `table`. */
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
    // Without the byte-order mark Excel does not read UTF-8.
    if (spreadsheet) yield '\ufeff';
    yield lineOf(columns, null, line);
  }
  const select = selectFrom(table.name, columns.map(quotedName));
  for (const statement of snapshot.scan(select, table.kind === 'virtual')) {
    yield lineOf(statement.row(), statement, line);
  }
}

/** Reads rows as they are stored, whichever index has the same columns. */
export function selectFrom(table: string, terms: readonly string[]): string {
  return `SELECT ${terms.join(',')} FROM ${quotedName(table)} NOT INDEXED`;
}

/** One line; `statement` stands on the row, and knows its types. */
export function lineOf(
  row: readonly SqlValue[],
  statement: Statement | null,
  { before, end, value }: LineFormat,
): string {
  const asks = statement?.wholeReals !== undefined;
  let line = '';
  for (let i = 0; i < row.length; i++) {
    const isWholeReal = asks && Number.isSafeInteger(row[i]) && statement.isReal(i);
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
