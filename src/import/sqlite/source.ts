/**
 * A SQLite file as the source of an import: its schema as statements, then the rows of each table.
 * Indexes are rebuilt, not read.
 */
import { ByteReader, ByteWriter, repeated } from '../../wire/bytes.ts';
import { folded } from '../../wire/sql-names.ts';
import { readValue, type SqlValue, writeValue } from '../../wire/value.ts';
import { Blocks, type Part, type RowsHead } from '../blocks.ts';
import type { ImportFile } from '../contract.ts';
import type { Source } from '../source.ts';
import { Btrees, type Cell } from './btree.ts';
import { damaged, Pages } from './pages.ts';
import { copyRecord } from './record.ts';

/** Offsets in the file header. */
const HEADER = { journalMode: 18, encoding: 56, user_version: 60, application_id: 68 } as const;
const WAL_MODE = 2;

/** Tables in `skip` are not read, so they may be corrupt. Throws `BAD_REQUEST`. */
export async function openSqlite(
  file: ImportFile,
  wal: ImportFile | undefined,
  skip: readonly string[] = [],
): Promise<Source<Part>> {
  const pages = await Pages.open(file, wal);
  const notes: string[] = [];
  if (pages.log !== null) notes.push(`${wal!.name} has committed changes, which are included`);
  else if (wal === undefined && pages.header.getUint8(HEADER.journalMode) === WAL_MODE) {
    notes.push(
      `${file.name} is in WAL mode: commits that are still in its -wal file are not imported`,
    );
  }
  return { notes, parts: () => partsOf(pages, skip.map(folded)) };
}

async function* partsOf(pages: Pages, skip: readonly string[]): AsyncGenerator<Part> {
  const trees = new Btrees(pages);
  const schema: SqlValue[][] = [];
  for await (const cells of trees.rows('sqlite_schema', 1))
    schema.push(...cells.map((cell) => schemaRow(pages, cell)));
  for (const name of ['user_version', 'application_id'] as const) {
    yield {
      kind: 'statement',
      sql: `PRAGMA ${name} = ${pages.header.getInt32(HEADER[name])}`,
      line: 0,
    };
  }
  for (const [, , , , sql] of schema)
    if (sql !== null) yield { kind: 'statement', sql: sql as string, line: 0 };
  for (const [type, name, , root] of schema as [string, string, string, number][]) {
    if (type === 'table' && root > 0 && !skip.includes(folded(name)))
      yield* rowsOf(pages, name, trees.rows(name, root));
  }
}

/** The file is untrusted: any SQL in its schema other than a definition must never run. */
function schemaRow(pages: Pages, cell: Cell): SqlValue[] {
  const out = new ByteWriter();
  const width = copyRecord(out, cell, pages.header.getUint32(HEADER.encoding));
  const input = new ByteReader(out.view());
  try {
    const row = repeated(width, () => readValue(input));
    const [type, name, , root, sql] = row;
    const definition = new RegExp(
      `^CREATE (UNIQUE |VIRTUAL )?${/^(table|index|view|trigger)$/.exec(String(type))![0]}\\b`,
      'i',
    );
    const isDefined = sql === null ? type === 'index' : definition.test(String(sql));
    if (isDefined && typeof name === 'string' && Number.isInteger(root ?? 0)) return row;
  } catch {
    // Reported below.
  }
  throw damaged(pages.name, `row ${cell.rowid} of its schema is not a valid definition`);
}

/** Row numbers, from 1, serve as line numbers. */
async function* rowsOf(
  pages: Pages,
  table: string,
  rows: AsyncIterable<Cell[]>,
): AsyncGenerator<Part> {
  const encoding = pages.header.getUint32(HEADER.encoding);
  const head: RowsHead = { table, columns: 'stored', conflict: 0 };
  const blocks = new Blocks();
  let row = 0;
  for await (const cells of rows) {
    for (const cell of cells) {
      blocks.beginRow(++row);
      if (cell.rowid !== null) writeValue(blocks.out, cell.rowid);
      const width = copyRecord(blocks.out, cell, encoding);
      if (width < 0) throw damaged(pages.name, `row ${row} of table ${table} is malformed`);
      blocks.endRow(head, cell.rowid === null ? width : width + 1);
    }
    if (blocks.hasReady) yield* blocks.take();
  }
  yield* blocks.finish();
}
