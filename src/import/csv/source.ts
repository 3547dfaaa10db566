/** A CSV or TSV file as the source of an import. Worksheets use the same code once they are split into records. */

import { badRequest } from '../../wire/error.ts';
import type { ImportFile, ImportOptions } from '../contract.ts';
import type { Source, SourceRows, Target } from '../source.ts';
import { type Destination, destinationOf, tableSource } from '../table.ts';
import { type CsvColumn, columnWarnings, matchedColumns, newColumns } from './columns.ts';
import { detectEncoding } from './encoding.ts';
import { type Layout, readLayout } from './layout.ts';
import { quotesAll, survey } from './type-inference.ts';
import { affinityOf, fieldValue, type Notation } from './values.ts';

/** Reads the whole file, and maps its fields to columns. Throws `BAD_REQUEST`. */
export async function openCsv(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
): Promise<Source> {
  const destination = await destinationOf(file, options, target);
  const notes: string[] = [];
  const encoding = options.encoding ?? (await detectEncoding(file, notes));
  const layout = await readLayout(file, { ...options, encoding });
  const notation: Notation = {
    null: options.null ?? (options.escapes ? '\\N' : undefined),
    decimal: options.decimal,
    quotesAll: await quotesAll(layout),
  };
  return openLayout(layout, notation, destination, options, notes);
}

/** Infers the columns from all records. Adds to `notes`, and throws `BAD_REQUEST`. */
export async function openLayout(
  layout: Layout,
  notation: Notation,
  destination: Destination,
  options: ImportOptions,
  notes: string[],
): Promise<Source> {
  const found = await survey(layout, notation);
  notes.push(...layout.notes, ...found.notes);
  const columns =
    destination.existing === null
      ? newColumns(layout, found.columns, options, notes)
      : matchedColumns(layout, found.columns, destination, notes);
  if (columns.length === 0)
    throw badRequest(`${layout.file.name} has no column that can be written`);
  for (const column of columns) notes.push(...columnWarnings(layout, column, found, options));
  const notations = found.columns.map(({ decimalComma }) =>
    decimalComma ? ({ ...notation, decimal: ',' } as const) : notation,
  );
  return tableSource(
    destination,
    columns,
    () => rowsOf(layout, destination.table, columns, (field) => notations[field]!),
    notes,
  );
}

export async function* rowsOf(
  layout: Layout,
  table: string,
  columns: readonly CsvColumn[],
  notationOf: (field: number) => Notation,
): AsyncGenerator<SourceRows> {
  const names = columns.map(({ name }) => name);
  const affinities = columns.map(({ type }) => affinityOf(type));
  const notations = columns.map(({ field }) => notationOf(field));
  for await (const batch of layout.records()) {
    const rows = batch.map(({ fields }) =>
      columns.map(({ field }, i) =>
        field < fields.length ? fieldValue(fields[field]!, affinities[i]!, notations[i]!) : null,
      ),
    );
    const lines = batch.map(({ line }) => line);
    if (rows.length > 0) yield { kind: 'rows', table, columns: names, rows, lines };
  }
}
