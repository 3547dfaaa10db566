/** Shared by the formats that hold the rows of one table: CSV, TSV, JSON and Excel. */

import { didYouMean } from '../wire/did-you-mean.ts';
import { badRequest } from '../wire/error.ts';
import { foldCase, quotedName } from '../wire/sql-names.ts';
import type { BoundValue } from '../wire/value.ts';
import type { CsvOptions, ImportFile, ImportOptions, ImportPreview } from './contract.ts';
import { errorAt } from './csv/records.ts';
import type { Source, SourceRows, Target } from './source.ts';

const PREVIEW = { rows: 5, characters: 60 } as const;
const TYPES = ['TEXT', 'INTEGER', 'REAL', 'NUMERIC', 'BLOB'];

/** The name and declared type of a column. */
export type Column = ImportPreview['columns'][number];

/** The table that receives the rows. */
export interface Destination {
  readonly table: string;
  /** The writable columns of the table that the rows are appended to; null if the import creates it. */
  readonly existing: readonly Column[] | null;
  readonly generated: readonly string[];
}

/** Throws `BAD_REQUEST`. */
export async function destinationOf(
  file: ImportFile,
  options: ImportOptions,
  target: Target,
): Promise<Destination> {
  const table = options.table ?? /([^\\/]+)\.\w+$/.exec(file.name)?.[1];
  if (table === undefined)
    throw badRequest(`set \`table\` to the target table for the rows of ${file.name}`);
  const appends = (options.existing ?? 'append') === 'append';
  const existing = appends ? await target.columnsOf(table) : null;
  if (existing === null) return { table, existing, generated: [] };
  if (options.types !== undefined) {
    throw badRequest(
      `types apply only to a new table, but ${JSON.stringify(table)} already exists`,
    );
  }
  return { table, existing, generated: await target.generatedOf(table) };
}

/** The column of an existing table that has this name; null for a generated column. Throws `BAD_REQUEST`. */
export function existingColumn(
  { existing, generated }: Destination,
  name: string,
  place: { readonly file: string; readonly line: number; readonly hint: string },
): Column | null {
  const column = existing!.find((one) => foldCase(one.name) === foldCase(name));
  if (column !== undefined) return column;
  if (generated.some((one) => foldCase(one) === foldCase(name))) return null;
  const near = didYouMean(
    name,
    existing!.map((one) => one.name),
  );
  const what = `the table has no column ${JSON.stringify(name)}${near}`;
  throw errorAt(place.file, place.line, what, place.hint);
}

/** Appends `_2`, `_3`, … to repeated names, and adds a note for each. SQLite ignores case in names. */
export function uniqueNames(names: readonly string[], notes: string[]): string[] {
  const taken = new Set(names.map(foldCase));
  const counts = new Map<string, number>();
  return names.map((name) => {
    let count = (counts.get(foldCase(name)) ?? 0) + 1;
    while (count > 1 && taken.has(foldCase(`${name}_${count}`))) count++;
    counts.set(foldCase(name), count);
    if (count === 1) return name;
    const unique = `${name}_${count}`;
    notes.push(
      `the column name ${JSON.stringify(name)} is repeated, and becomes ${JSON.stringify(unique)}`,
    );
    return unique;
  });
}

/** The option `types`, by folded column name. Throws `BAD_REQUEST`. */
export function givenTypes(
  types: CsvOptions['types'],
  names: readonly string[],
): Map<string, string> {
  const pairs = typeof types === 'string' ? pairsOf(types, names) : Object.entries(types ?? {});
  const given = new Map<string, string>();
  for (const [name, written] of pairs) {
    const type = String(written).trim().toUpperCase();
    if (!TYPES.includes(type))
      throw badRequest(`types: ${JSON.stringify(written)} is not one of ${TYPES.join(', ')}`);
    if (!names.some((one) => foldCase(one) === foldCase(name))) {
      throw badRequest(
        `types: the file has no column ${JSON.stringify(name)}${didYouMean(name, names)}`,
      );
    }
    given.set(foldCase(name), type);
  }
  return given;
}

/** `zip=TEXT,age=INTEGER`, or types in the order of the columns. */
function pairsOf(types: string, names: readonly string[]): [name: string, type: string][] {
  return types.split(',').map((pair, i) => {
    const [, name = names[i] ?? `c${i + 1}`, type = pair] = /^(.*)[=:](.*)$/.exec(pair) ?? [];
    return [name.trim(), type];
  });
}

/** A source that creates the table if necessary, and then yields `rows`. */
export async function tableSource(
  { table, existing }: Destination,
  columns: readonly Column[],
  rows: () => AsyncGenerator<SourceRows>,
  notes: readonly string[],
): Promise<Source> {
  const list = columns.map(({ name, type }) => `${quotedName(name)} ${type}`.trim()).join(', ');
  return {
    notes,
    preview: await previewOf(columns, rows()),
    async *parts() {
      if (existing === null)
        yield { kind: 'statement', sql: `CREATE TABLE ${quotedName(table)} (${list})`, line: 1 };
      yield* rows();
    },
  };
}

async function previewOf(
  columns: readonly Column[],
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
