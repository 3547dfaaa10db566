/**
 * A SQLite file as the source of an import: its schema as statements, then the rows of each table.
 * Indexes are rebuilt, not read.
 */

import type { ImportFile } from '../../../../client/import-contract.ts';
import { foldCase } from '../../../../sql/names.ts';
import { ByteReader, ByteWriter, repeated } from '../../../../wire/bytes.ts';
import {
  readValue,
  type SqlValue,
  TAG_BLOB,
  TAG_INT64,
  TAG_NULL,
  TAG_REAL,
  TAG_TEXT,
  writeValue,
} from '../../../../wire/value.ts';
import { BlockBuilder, type Part, type RowsHead } from '../blocks.ts';
import type { Source } from '../source.ts';
import { libsqlShadowTables } from '../vector-indexes.ts';
import { Btrees, type Cell } from './btree.ts';
import { damaged, Pages } from './pages.ts';
import { Varints } from './varints.ts';

/** Offsets in the file header. */
const HEADER = { journalMode: 18, encoding: 56, user_version: 60, application_id: 68 } as const;
const WAL_MODE = 2;

/** Sizes of the serial types below those of BLOB and TEXT. Two are reserved. */
const SIZES: readonly number[] = [0, 1, 2, 3, 4, 6, 8, 8, 0, 0, Infinity, Infinity];
const TYPE = { null: 0, int64: 6, real: 7, zero: 8, blob: 12 } as const;

/** Text encodings in the file header. */
const UTF_16LE = 2;
const UTF_16BE = 3;

/** Up to this size, copying byte by byte is faster. */
const SHORT = 32;

/** Tables in `skip` are not read, so they may be corrupt. Throws `BAD_REQUEST`. */
export async function openSqlite(
  file: ImportFile,
  wal: ImportFile | undefined,
  skip: readonly string[] = [],
): Promise<Source<Part>> {
  const pages = await Pages.open(file, wal);
  const notes: string[] = [];
  if (pages.log !== null) notes.push(`${wal!.name} has committed changes, which are included`);
  else if (wal?.size) notes.push(`${wal.name} has no valid commit, and is ignored`);
  else if (wal === undefined && pages.header.getUint8(HEADER.journalMode) === WAL_MODE) {
    notes.push(
      `${file.name} is in WAL mode: commits that are still in its -wal file are not imported`,
    );
  }
  return { notes, parts: () => partsOf(pages, skip.map(foldCase)) };
}

async function* partsOf(pages: Pages, skip: readonly string[]): AsyncGenerator<Part> {
  const trees = new Btrees(pages);
  const schema = await schemaOf(pages, trees);
  for (const name of ['user_version', 'application_id'] as const) {
    yield {
      kind: 'statement',
      sql: `PRAGMA ${name} = ${pages.header.getInt32(HEADER[name])}`,
      line: 0,
    };
  }
  for (const [, , , , sql] of schema)
    if (sql !== null) yield { kind: 'statement', sql: sql as string, line: 0 };
  const objects = schema.map(([, name, , , sql]) => ({ name: `${name}`, sql: `${sql}` }));
  // The plan skips libSQL's shadow tables, which are often most of the file.
  const unread = [...skip, ...libsqlShadowTables(objects)];
  for (const [type, name, , root] of schema as [string, string, string, number][]) {
    if (type === 'table' && root > 0 && !unread.includes(foldCase(name)))
      yield* rowsOf(pages, name, trees.rows(name, root));
  }
}

/** The rows of `sqlite_schema`. Throws `BAD_REQUEST`. */
export async function schemaOf(
  pages: Pages,
  trees: Btrees = new Btrees(pages),
): Promise<SqlValue[][]> {
  const schema: SqlValue[][] = [];
  for await (const cells of trees.rows('sqlite_schema', 1))
    schema.push(...cells.map((cell) => schemaRow(pages, cell)));
  return schema;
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
  const blocks = new BlockBuilder();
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

/** Whether the values that a record declares fill it exactly. */
export function isSoundRecord({ bytes, start, end }: Cell): boolean {
  const types = new Varints(bytes, start);
  const body = start + types.size();
  let at = body;
  while (types.at < body && at <= end) at += sizeOfType(types.size());
  return at === end && types.at === body;
}

/** The number of values in a record. */
export function widthOf({ bytes, start, end }: Cell): number {
  const types = new Varints(bytes, start);
  const body = Math.min(end, start + types.size());
  let width = 0;
  for (; types.at < body; width++) types.size();
  return width;
}

function sizeOfType(type: number): number {
  return type < TYPE.blob ? SIZES[type]! : Math.floor((type - TYPE.blob) / 2);
}

let utf16: TextDecoder | undefined;

/**
 * Appends the values of a SQLite record in the wire encoding, and returns their count; -1 if the
 * record is malformed. UTF-8 is copied byte for byte, even if it is invalid.
 */
function copyRecord(out: ByteWriter, { bytes, start, end }: Cell, encoding: number): number {
  const types = new Varints(bytes, start);
  const body = start + types.size();
  let at = body;
  let count = 0;
  for (; types.at < body; count++) {
    const type = types.size();
    const size = sizeOfType(type);
    if (at + size > end) return -1;
    if (type < TYPE.blob) copyNumber(out, type, bytes, at);
    else if (type % 2 === 0) copyBytes(out, TAG_BLOB, bytes, at, size);
    else if (encoding < UTF_16LE) copyBytes(out, TAG_TEXT, bytes, at, size);
    else writeValue(out, textOfUtf16(bytes.subarray(at, at + (size & ~1)), encoding));
    at += size;
  }
  return at === end && types.at === body ? count : -1;
}

function copyNumber(out: ByteWriter, type: number, bytes: Uint8Array, at: number): void {
  if (type === TYPE.null) out.u8(TAG_NULL);
  else if (type >= TYPE.zero) writeValue(out, type - TYPE.zero);
  else if (type >= TYPE.int64) {
    out.u8(type === TYPE.real ? TAG_REAL : TAG_INT64);
    for (let i = 7; i >= 0; i--) out.u8(bytes[at + i]!);
  } else {
    let value = (bytes[at]! << 24) >> 24;
    for (let i = 1; i < SIZES[type]!; i++) value = value * 256 + bytes[at + i]!;
    writeValue(out, value);
  }
}

function copyBytes(
  out: ByteWriter,
  tag: number,
  bytes: Uint8Array,
  at: number,
  size: number,
): void {
  out.u8(tag);
  out.uint(size);
  if (size > SHORT) out.raw(bytes.subarray(at, at + size));
  else for (let i = 0; i < size; i++) out.u8(bytes[at + i]!);
}

function textOfUtf16(bytes: Uint8Array, encoding: number): string {
  utf16 ??= new TextDecoder('utf-16le', { ignoreBOM: true });
  return utf16.decode(encoding === UTF_16BE ? bytes.map((_, at) => bytes[at ^ 1]!) : bytes);
}
