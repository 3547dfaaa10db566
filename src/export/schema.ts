/** Reads the schema of an export: tables, indexes, triggers, shadow tables and counters. */

import { withoutColumnOption } from '../../wasm/vector/index-sql.ts';
import { didYouMean } from '../wire/did-you-mean.ts';
import { QuorliteError } from '../wire/error.ts';
import { contentTableOf, fullTextOption } from '../wire/full-text.ts';
import { foldCase, quotedName } from '../wire/sql-names.ts';
import { UPLOADS_TABLE } from '../wire/upload.ts';
import { definitionIn, isVectorIndex, placeholderOf } from '../wire/vector-index.ts';
import type { Snapshot } from './snapshot.ts';
import { quotedText } from './text/literals.ts';

/** A row of `sqlite_schema`. A virtual table stores its data in shadow tables. */
export interface SchemaObject {
  readonly kind: 'table' | 'virtual' | 'shadow' | 'view' | 'index' | 'trigger';
  readonly name: string;
  /** The table or view that the object belongs to. A table or view owns itself. */
  readonly owner: string;
  /** Root page; 0 if the object has no pages. */
  readonly root: number;
  /** Null for the index of a constraint. */
  readonly sql: string | null;
}

type SchemaRow = [SchemaObject['kind'], string, string, number, string | null];

/**
 * Returns the objects of `tables`, or all, in creation order. Omits SQLite's internal tables and
 * those of an unfinished import and of offline devices. Throws `NOT_FOUND`.
 */
export function readSchema(snapshot: Snapshot, tables?: readonly string[]): SchemaObject[] {
  const rows = snapshot.all<SchemaRow>(
    `SELECT type, name, tbl_name, rootpage, sql FROM sqlite_schema
     WHERE tbl_name NOT LIKE 'sqlite\\_%' ESCAPE '\\' AND tbl_name NOT GLOB 'quorlite_import*'
       AND tbl_name <> '${UPLOADS_TABLE}'
     ORDER BY rowid`,
  );
  const special = rows.some(([type, , , root]) => type === 'table' && root === 0)
    ? snapshot.all<[string, SchemaObject['kind']]>('SELECT name, type FROM pragma_table_list')
    : [];
  const kinds = new Map(special);
  const objects = rows.map(([type, name, table, root, sql]): SchemaObject => {
    const owner = kinds.get(table) === 'shadow' ? table.slice(0, table.lastIndexOf('_')) : table;
    return { kind: type === 'table' ? (kinds.get(name) ?? type) : type, name, owner, root, sql };
  });
  return tables === undefined ? objects : chosen(objects, tables);
}

function chosen(objects: readonly SchemaObject[], tables: readonly string[]): SchemaObject[] {
  const owners = objects.map(({ owner }) => owner);
  const known = new Set(owners.map(foldCase));
  const missing = tables.find((table) => !known.has(foldCase(table)));
  if (missing !== undefined) {
    const message = `there is no table ${JSON.stringify(missing)}${didYouMean(missing, owners)}`;
    throw new QuorliteError('NOT_FOUND', message, {
      hint: 'list the tables with .tables in quorlite sql',
    });
  }
  const wanted = new Set(tables.map(foldCase));
  return objects.filter(({ owner }) => wanted.has(foldCase(owner)));
}

/** Replaces each vector index with its placeholder, so that other programs can write to its table. */
export function withPlaceholders(objects: readonly SchemaObject[]): SchemaObject[] {
  const indexes = objects.filter(({ sql }) => isVectorIndex(sql ?? ''));
  const outdated = new Set(indexes.map(({ name }) => `${name}_definition`));
  // A dump that was run as a script, not imported, has left its placeholders behind.
  const kept = objects.filter(
    ({ name, sql }) => !outdated.has(name) || definitionIn(sql ?? '') === null,
  );
  const taken = new Set(kept.map(({ name }) => foldCase(name)));
  return kept.map((object) => {
    if (!indexes.includes(object)) return object;
    let name = `${object.name}_definition`;
    while (taken.has(foldCase(name))) name += '_';
    return {
      kind: 'view',
      name,
      owner: name,
      root: 0,
      sql: placeholderOf(name, withoutColumnOption(object.sql!)),
    };
  });
}

export interface Columns {
  /** The columns of `SELECT *`. */
  readonly shown: readonly string[];
  /** Excludes generated columns. */
  readonly stored: readonly string[];
  /** `['rowid']` if an exported full-text index or trigger uses a rowid that no column aliases. */
  readonly rowid: readonly string[];
}

/** `objects` are those exported along with `table`. */
export function columnsOf(
  snapshot: Snapshot,
  table: string,
  objects: readonly SchemaObject[],
): Columns {
  const columns = snapshot.all<[name: string, hidden: number]>(
    `SELECT name, hidden FROM pragma_table_xinfo(${quotedText(table)}) WHERE hidden != 1`,
  );
  const shown = columns.map(([name]) => name);
  const stored = columns.filter(([, hidden]) => hidden === 0).map(([name]) => name);
  const keepsRowid =
    objects.some((object) => usesRowid(object, table)) &&
    // A WITHOUT ROWID table is its own index.
    snapshot.all(`SELECT 1 FROM pragma_index_info(${quotedText(table)})`).length === 0;
  if (!keepsRowid) return { shown, stored, rowid: [] };
  // SQLite reports the rowid under the name of its alias column, if there is one.
  for (const row of snapshot.scan(`SELECT rowid FROM ${quotedName(table)} LIMIT 1`)) {
    return { shown, stored, rowid: row.columnNames().filter((name) => !shown.includes(name)) };
  }
  return { shown, stored, rowid: [] };
}

/** Whether a trigger or an external-content virtual table uses the rowids of `table`. */
function usesRowid({ kind, owner, sql }: SchemaObject, table: string): boolean {
  if (kind === 'trigger')
    return (
      foldCase(owner) === foldCase(table) && /\b(?:new|old)\W+(?:rowid|_rowid_|oid)\b/i.test(sql!)
    );
  if (kind !== 'virtual') return false;
  const key = fullTextOption(sql!, 'content_rowid') ?? 'rowid';
  return /^(?:rowid|_rowid_|oid)$/i.test(key) && contentTableOf(sql!) === foldCase(table);
}

/** Users can store any value in this table. SQLite converts it in the same way. */
const COUNTERS = 'SELECT name, ifnull(CAST(seq AS INTEGER), 0) FROM sqlite_sequence';

/** Returns statements that restore AUTOINCREMENT counters, `user_version` and `application_id`. */
export function counterStatements(snapshot: Snapshot, objects: readonly SchemaObject[]): string[] {
  const tables = new Set(objects.filter(({ kind }) => kind === 'table').map(({ name }) => name));
  const counts = snapshot.all("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").length;
  const statements = (counts ? snapshot.all<[string, number]>(COUNTERS) : [])
    .filter(([name]) => tables.has(name))
    .map(([name, value]) => `INSERT INTO sqlite_sequence VALUES(${quotedText(name)},${value})`);
  if (statements.length > 0) statements.unshift('DELETE FROM sqlite_sequence');
  for (const pragma of ['user_version', 'application_id']) {
    const value = snapshot.all<[number]>(`PRAGMA ${pragma}`)[0]![0];
    if (value !== 0) statements.push(`PRAGMA ${pragma}=${value}`);
  }
  return statements;
}
