/**
 * Table layouts for the change feed: columns and primary key. The feed omits internal tables of
 * SQLite and Quorlite, virtual tables and their shadow tables, and generated columns that are not
 * stored.
 */

import type { StoredColumn } from '../../../wasm/sqlite/record.ts';
import type { RowSource } from '../../../wasm/sqlite/row-source.ts';
import { foldCase, quotedText } from '../../sql/names.ts';
import { ByteWriter } from '../../wire/bytes.ts';
import type { TableLayout } from '../../wire/modules/changes/format.ts';
import type { SqlValue } from '../../wire/value.ts';
import { firstTokens } from '../database/sql-text.ts';

/**
 * Every block repeats the column names, so the rows of a table with a longer layout are not
 * captured.
 */
const MAX_LAYOUT_LENGTH = 64 * 1024;
/** The `hidden` value in `PRAGMA table_xinfo` of a generated column that is not stored. */
const VIRTUAL = 2;
const SHADOW = /^(.*)_(?:(node|rowid|parent)|data|idx|content|docsize|config)$/is;

/** A table, as items of the feed refer to it. */
export interface FeedTable {
  readonly name: string;
  readonly folded: string;
  /** The `TableLayout` as JSON, and as encoded in a block. */
  readonly layout: string;
  readonly bytes: Uint8Array;
  /** Empty if the rows cannot be captured. */
  readonly columns: readonly StoredColumn[];
  readonly hasKey: boolean;
  readonly hasRowid: boolean;
}

/** A table's row in `sqlite_schema`. */
export interface Definition {
  readonly rowid: number;
  readonly name: string;
  readonly sql: string;
}

type ColumnRow = [
  id: number,
  name: string,
  type: string,
  notNull: number,
  preset: SqlValue,
  inKey: number,
  hidden: number,
];

export function feedTable(
  described: TableLayout,
  columns: readonly StoredColumn[] = [],
): FeedTable {
  const [name, , key = [], hasRowid = false] = described;
  const layout = JSON.stringify(described);
  const out = new ByteWriter();
  out.text(layout);
  const hasKey = key.length > 0;
  return { name, folded: foldCase(name), layout, bytes: out.take(), columns, hasKey, hasRowid };
}

/**
 * Reads the layout of a non-virtual table from the schema. Null if the table is not in the feed.
 */
export function describeTable(hook: RowSource, name: string): FeedTable | null {
  if (isInternal(hook, name)) return null;
  const { schema = 'main' } = hook;
  const all = rowsOf<ColumnRow>(hook, `PRAGMA ${schema}.table_xinfo(${quotedText(name)})`);
  const stored = all.filter(([, , , , , , hidden]) => hidden !== VIRTUAL);
  const key: number[] = [];
  stored.forEach(([, , , , , inKey], position) => {
    if (inKey > 0) key[inKey - 1] = position;
  });
  // A table WITHOUT ROWID is its own index.
  const hasRowid = rowsOf(hook, `PRAGMA ${schema}.index_info(${quotedText(name)})`).length === 0;
  const table = feedTable(
    // A key that names a column twice leaves holes.
    [name, stored.map(([, column]) => column), key.flat(), hasRowid],
    stored.map(([id, , type, , preset]) => ({
      id,
      isReal: hasRealAffinity(type),
      hasDefault: preset !== null,
    })),
  );
  return table.layout.length > MAX_LAYOUT_LENGTH ? feedTable([name]) : table;
}

/** The tables of the feed whose row in `sqlite_schema` meets a condition. */
export function definitions(hook: RowSource, condition: string = 'true'): Definition[] {
  const found = schemaRows(hook, `rootpage > 0 AND ${condition}`);
  return found.filter(({ name }) => !isInternal(hook, name));
}

/** A SQL condition that matches the table `name`. */
export function named(name: string): string {
  return `name = ${quotedText(name)} COLLATE NOCASE`;
}

export function schemaTable({ schema }: RowSource): string {
  return schema === undefined ? 'sqlite_schema' : `${schema}.sqlite_schema`;
}

function isInternal(hook: RowSource, name: string): boolean {
  if (/^(sqlite|quorlite)_/i.test(name)) return true;
  const [, owner, ofRtree] = SHADOW.exec(name) ?? [];
  if (owner === undefined) return false;
  const using = ofRtree ? ' USING RTREE ' : ' USING FTS5 ';
  return schemaRows(hook, `rootpage = 0 AND ${named(owner)}`).some(({ sql }) =>
    firstTokens(sql, 0, Infinity).join(' ').includes(using),
  );
}

function schemaRows(hook: RowSource, condition: string): Definition[] {
  const query = `SELECT rowid, name, sql FROM ${schemaTable(hook)} WHERE type = 'table' AND ${condition}`;
  const rows = rowsOf<[number, string, string]>(hook, query);
  return rows.map(([rowid, name, sql]) => ({ rowid, name, sql }));
}

function rowsOf<T extends SqlValue[]>(hook: RowSource, sql: string): T[] {
  const rows: T[] = [];
  return hook.query(sql, (statement) => rows.push(statement.row() as T)) ? rows : [];
}

function hasRealAffinity(type: string): boolean {
  return /REAL|FLOA|DOUB/i.test(type) && !/INT|CHAR|CLOB|TEXT|BLOB/i.test(type);
}
