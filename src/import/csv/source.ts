/** A CSV or TSV file as the source of an import: the name of its table, what is said of it, and how many rows the preview has. */

import { badRequest } from '../../wire/error.ts';
import { quotedName } from '../../wire/sql-names.ts';
import type { BoundValue } from '../../wire/value.ts';
import type { ImportFile, ImportOptions, ImportPreview } from '../contract.ts';
import type { Source, SourceRows, Target } from '../source.ts';
import { type CsvColumn, doubtsOf, matchedColumns, newColumns } from './columns.ts';
import { type Layout, readLayout } from './layout.ts';
import { quotesAll, survey } from './survey.ts';
import { affinityOf, fieldValue, type Notation } from './values.ts';

const PREVIEW = { rows: 5, characters: 60 } as const;

/** Reads the file through, and finds out where its fields go. Throws `BAD_REQUEST`. */
export async function openCsv(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
): Promise<Source> {
  const table = options.table ?? tableOf(file.name);
  const appends = (options.existing ?? 'append') === 'append';
  const existing = appends ? await target.columnsOf(table) : null;
  if (existing !== null && options.types !== undefined) {
    throw badRequest(
      `types apply only to a new table, but ${JSON.stringify(table)} already exists`,
    );
  }
  const layout = await readLayout(file, options);
  const notation: Notation = {
    null: options.null,
    decimal: options.decimal,
    quotesAll: await quotesAll(layout),
  };
  const { columns: seen, notes } = await survey(layout, notation);
  const columns =
    existing === null
      ? newColumns(layout, seen, options)
      : matchedColumns(layout, seen, existing, await target.generatedOf(table));
  if (columns.length === 0) throw badRequest(`${file.name} has no column that can be written`);
  const rows = (): AsyncGenerator<SourceRows> => rowsOf(layout, table, columns, notation);
  return {
    notes: [
      ...notes,
      ...columns.flatMap((one) => doubtsOf(layout, one, seen[one.field]!, options)),
    ],
    preview: await previewOf(columns, rows()),
    async *parts() {
      if (existing === null) yield { kind: 'statement', sql: createTable(table, columns), line: 1 };
      yield* rows();
    },
  };
}

/** The rows of a file, for these columns of a table. */
export async function* rowsOf(
  layout: Layout,
  table: string,
  columns: readonly CsvColumn[],
  notation: Notation,
): AsyncGenerator<SourceRows> {
  const names = columns.map(({ name }) => name);
  const affinities = columns.map(({ type }) => affinityOf(type));
  for await (const batch of layout.records()) {
    const rows = batch.map(({ fields }) =>
      columns.map(({ field }, i) => fieldValue(fields[field]!, affinities[i]!, notation)),
    );
    const lines = batch.map(({ line }) => line);
    if (rows.length > 0) yield { kind: 'rows', table, columns: names, rows, lines };
  }
}

function tableOf(path: string): string {
  const stem = /([^\\/]+)\.\w+$/.exec(path)?.[1];
  if (stem !== undefined) return stem;
  throw badRequest(`set \`table\` to the target table for the rows of ${path}`);
}

function createTable(table: string, columns: readonly CsvColumn[]): string {
  const list = columns.map(({ name, type }) => `${quotedName(name)} ${type}`).join(', ');
  return `CREATE TABLE ${quotedName(table)} (${list})`;
}

async function previewOf(
  columns: readonly CsvColumn[],
  parts: AsyncIterable<SourceRows>,
): Promise<ImportPreview> {
  const rows: (string | null)[][] = [];
  for await (const part of parts) {
    rows.push(...part.rows.slice(0, PREVIEW.rows - rows.length).map((row) => row.map(shown)));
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
