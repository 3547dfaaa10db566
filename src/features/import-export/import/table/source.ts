/**
 * The step that CSV, TSV, JSON and Excel files share: it checks the header, maps fields to the columns of the target
 * table, converts the values for those columns, and writes the notes.
 */

import type {
  ImportFile,
  ImportOptions,
  ImportPreview,
} from '../../../../client/import-contract.ts';
import { foldCase, quotedName } from '../../../../sql/names.ts';
import { badRequest } from '../../../../util/error.ts';
import type { BoundValue } from '../../../../wire/value.ts';
import type { Source, SourceRows, Target, TargetColumn } from '../source.ts';
import { type Destination, type MappedColumn, mapColumns } from './columns.ts';
import { errorAt, type Grid } from './grid.ts';
import { checkHeader } from './header.ts';
import { columnNotes, isNumberWithComma } from './notes.ts';
import { convertRows } from './rows.ts';
import { type Survey, survey } from './survey.ts';
import { affinityOf, type Notation } from './values.ts';

const PREVIEW = { rows: 5, characters: 60 } as const;

/** Throws `BAD_REQUEST`. */
export async function destinationOf(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
): Promise<Destination> {
  const table = options.table ?? /([^\\/]+)\.\w+$/.exec(file.name)?.[1];
  if (table === undefined)
    throw badRequest(`set \`table\` to the target table for the rows of ${file.name}`);
  const existing = options.existing === 'refuse' ? null : await target.columnsOf(table);
  if (existing === null) return { table, existing, generated: [] };
  return { table, existing, generated: await target.generatedOf(table) };
}

/** Reads all rows, and returns a source that creates the table if necessary. Adds to `notes`, and throws `BAD_REQUEST`. */
export async function openGrid(
  grid: Grid,
  destination: Destination,
  options: ImportOptions,
  notes: string[],
): Promise<Source> {
  const { table, existing } = destination;
  const notation: Notation = {
    null: options.null,
    decimal: options.decimal,
    quotesAll: grid.quotesAll ?? false,
  };
  if (options.header === undefined) notes.push(...checkHeader(grid, existing ?? []));
  const found = await survey(grid, notation);
  notes.push(...grid.notes);
  const end = endOfData(grid, found, destination, notation, notes);
  notes.push(...found.notes);
  const columns = mapColumns(grid, found.columns, destination, options, notes);
  if (notation.decimal === undefined) {
    refuseAmbiguousPoints(grid, columns);
    refuseUnreadCommas(grid, columns);
  }
  notes.push(...columns.flatMap((column) => columnNotes(column, notation)));
  const conversions = columns.map(({ name, type, fields, seen }) => ({
    name,
    fields,
    affinity: affinityOf(type),
    notation: seen.decimalComma ? ({ ...notation, decimal: ',' } as const) : notation,
  }));
  const usesDefaults = existing !== null && grid.keys !== undefined;
  async function* rows(): AsyncGenerator<SourceRows> {
    for await (const batch of grid.rows()) {
      const data = batch.filter(({ line }) => line < end);
      yield* convertRows(grid.fileName, table, data, conversions, usesDefaults);
    }
  }
  const list = columns.map(({ name, type }) => `${quotedName(name)} ${type}`.trim()).join(', ');
  const isReplacing = existing !== null && options.existing === 'replace';
  const filledColumns = new Set<string>();
  return {
    notes,
    preview: await previewOf(columns, rows()),
    replacedRows: isReplacing ? table : undefined,
    filledColumns,
    async *parts() {
      if (existing === null)
        yield { kind: 'statement', sql: `CREATE TABLE ${quotedName(table)} (${list})`, line: 1 };
      for await (const part of rows()) {
        if (isReplacing)
          for (const column of existing) if (isFilled(column, part)) filledColumns.add(column.name);
        yield part;
      }
    },
  };
}

/** SQLite fills a column that a row omits, and an integer primary key that is NULL. */
function isFilled({ name, isRequired }: TargetColumn, { columns, rows }: SourceRows): boolean {
  const at = columns!.findIndex((column) => foldCase(column) === foldCase(name));
  return at < 0 || (isRequired === true && rows.some((row) => row[at] === null));
}

/**
 * The first line that is not imported. Spreadsheets end a CSV file with rows of only delimiters. An export writes a row
 * of NULLs in the same way, so those rows are kept for a table that the file may have been exported from.
 */
function endOfData(
  grid: Grid,
  { empty, columns }: Survey,
  { existing }: Destination,
  notation: Notation,
  notes: string[],
): number {
  const holdsEmptyRows = existing?.every(({ isRequired }) => !isRequired) || notation.null === '';
  const skips = grid.delimiter !== undefined && columns.length > 1 && !holdsEmptyRows;
  const end = skips ? empty.trailing : undefined;
  if (empty.first !== undefined && empty.first !== end)
    notes.push(
      `rows with only empty fields are also imported; the first is in line ${empty.first}`,
    );
  if (end !== undefined)
    notes.push(
      `the rows from line ${end} on have only empty fields, and are skipped; to import them, set \`null\` to an empty string`,
    );
  return end ?? Infinity;
}

/** Semicolons and decimal commas come from countries where a point groups thousands. */
function refuseAmbiguousPoints(grid: Grid, columns: readonly MappedColumn[]): void {
  if (grid.delimiter !== ';' && !columns.some(({ seen }) => seen.decimalComma)) return;
  for (const { name, type, seen } of columns) {
    const { grouped, real, whole, decimalComma } = seen;
    if (!grouped || real || whole || decimalComma || affinityOf(type) === 'text') continue;
    const what = `${grouped.shown} in column ${JSON.stringify(name)} is ambiguous: the point may be a decimal or a thousands separator`;
    throw errorAt(grid.fileName, grouped.line, what, "set `decimal: '.'` or `decimal: ','`");
  }
}

/** As text in a column of numbers, `1,234.5` would count as 1. Only a JSON value has a type of its own. */
function refuseUnreadCommas(grid: Grid, columns: readonly MappedColumn[]): void {
  if (grid.keys !== undefined) return;
  for (const { name, type, seen } of columns) {
    const text = [seen.formatted, seen.text].find((one) => one && isNumberWithComma(one));
    if (text === undefined || affinityOf(type) !== 'number') continue;
    const what = `${text.shown} in column ${JSON.stringify(name)} (${type}) is ambiguous: the comma may be a decimal or a thousands separator`;
    throw errorAt(grid.fileName, text.line, what, "set `decimal: '.'` or `decimal: ','`");
  }
}

async function previewOf(
  columns: readonly MappedColumn[],
  parts: AsyncIterable<SourceRows>,
): Promise<ImportPreview> {
  const rows: (string | null)[][] = [];
  for await (const part of parts) {
    const positions = columns.map(({ name }) => part.columns!.indexOf(name));
    for (const row of part.rows.slice(0, PREVIEW.rows - rows.length))
      rows.push(positions.map((at) => (at < 0 ? '(default)' : shown(row[at]!))));
    if (rows.length === PREVIEW.rows) break;
  }
  return { columns: columns.map(({ name, type }) => ({ name, type })), rows };
}

function shown(value: BoundValue): string | null {
  if (value === null) return null;
  if (value instanceof Uint8Array) return `(${value.length} bytes)`;
  const text = String(typeof value === 'object' ? value.$real : value);
  return text.length > PREVIEW.characters ? `${text.slice(0, PREVIEW.characters)}…` : text;
}
