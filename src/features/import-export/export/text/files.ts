/** Produces the chunks of a text export: a dump, one table, or a directory of files. */
import { badRequest } from '../../../../util/error.ts';
import {
  type ExportForm,
  FILE_MARK,
  fileNameOf,
  SCHEMA_FILE,
} from '../../../../wire/export-format.ts';
import { columnsOf, readSchema, type SchemaObject } from '../schema.ts';
import type { RowSource, Snapshot } from '../snapshot.ts';
import { dumpLines } from './dump.ts';
import { tableLines } from './rows.ts';

/** Limits of a chunk. Time cannot be one: a Worker's clock is frozen while it computes. */
const CHUNK = { characters: 128 * 1024, lines: 1000 } as const;

const encoder = new TextEncoder();

/** Throws `BAD_REQUEST` if the selected table is a view. */
export function textChunks(
  snapshot: Snapshot,
  cleaned: RowSource,
  objects: readonly SchemaObject[],
  form: ExportForm,
  numberBinding: number,
): Generator<Uint8Array> {
  if (form.format === 'sql')
    return dumpChunks(dumpLines(snapshot, cleaned, objects, numberBinding));
  if (form.folder) return folderChunks(snapshot, cleaned, objects, form, numberBinding);
  // The shadow tables of a module that the engine lacks count as tables.
  const table =
    objects.find(({ kind }) => kind === 'virtual') ?? objects.find(({ kind }) => kind === 'table');
  if (table === undefined) {
    throw badRequest(
      `${JSON.stringify(form.tables?.[0])} is a view`,
      "export its rows with a query: quorlite sql --format csv -c 'SELECT …'",
    );
  }
  return inChunks(tableLines(snapshot, table, columnsOf(snapshot, table.name, []).shown, form));
}

/** The first chunk has no rows, as `CleanedCopy` requires. */
function* dumpChunks(lines: Generator<string>): Generator<Uint8Array> {
  yield encoder.encode(lines.next().value);
  yield* inChunks(lines);
}

function* folderChunks(
  snapshot: Snapshot,
  cleaned: RowSource,
  objects: readonly SchemaObject[],
  form: ExportForm,
  numberBinding: number,
): Generator<Uint8Array> {
  const tables = objects.filter(({ kind, name }) => kind === 'table' && !/^quorlite_/i.test(name));
  const isReimportable = form.format !== 'jsonl' && !form.spreadsheet;
  yield marked(SCHEMA_FILE);
  yield* inChunks(dumpLines(snapshot, cleaned, objects, numberBinding, new Set(tables)));
  const schema = readSchema(snapshot);
  for (const table of tables) {
    const { rowid, shown, stored } = columnsOf(snapshot, table.name, schema);
    yield marked(`${fileNameOf(table.name)}.${form.format}`);
    yield* inChunks(
      tableLines(snapshot, table, [...rowid, ...(isReimportable ? stored : shown)], form),
    );
  }
}

function marked(name: string): Uint8Array {
  return Uint8Array.of(FILE_MARK, ...encoder.encode(name), FILE_MARK);
}

function* inChunks(lines: Iterable<string>): Generator<Uint8Array> {
  let chunk = '';
  let count = 0;
  for (const line of lines) {
    chunk += line;
    if (++count < CHUNK.lines && chunk.length < CHUNK.characters) continue;
    yield encoder.encode(chunk);
    chunk = '';
    count = 0;
  }
  yield encoder.encode(chunk);
}
