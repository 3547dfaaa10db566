/**
 * Recognises a table rebuild whose statements arrive one at a time, outside any transaction or script. The rename cannot be
 * known when the DROP TABLE arrives, but the schema shows whether a copy of the table is waiting for it.
 */

import { foldCase, quotedName, quotedText } from '../../sql/names.ts';
import { referencesQuery, replacementNames } from '../../sql/rebuilds.ts';
import { QuorliteError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';

/** How many of the newest tables, and how many rows of each, are compared with the dropped table. */
const CANDIDATES_MAX = 8;
const SAMPLE_ROWS = 100;

/** Runs a query that sees every earlier write, and returns its rows. */
export type Read = (sql: string) => Promise<readonly (readonly SqlValue[])[]>;

/** The folded names of the tables that refer to `table`, a folded name. Null if the caller's token may not read the schema. */
export async function childrenOf(table: string, read: Read): Promise<string[] | null> {
  try {
    return (await read(referencesQuery(table))).map(([child]) => foldCase(child as string));
  } catch (error) {
    if ((error as QuorliteError).code === 'FORBIDDEN') return null;
    throw error;
  }
}

/**
 * Whether a lone DROP TABLE must run with foreign keys off, because a migration tool's replacement for `table` exists. Throws
 * `SQL_NOT_ALLOWED` if the drop would affect child rows and a table with another name appears to be a replacement.
 */
export async function isStepOfRebuild(table: string, read: Read): Promise<boolean> {
  const children = await childrenOf(table, read);
  if (children === null || children.length === 0) return false;
  const all = await read(
    "SELECT name FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 ORDER BY rowid",
  );
  const names = all.map(([name]) => foldCase(name as string));
  if (!names.includes(table)) return false;
  // A replacement is newer than the table and its children. That of a table that refers to itself is one of the children.
  const toolNames = replacementNames(table);
  const older = new Set(children.includes(table) ? [table] : [table, ...children]);
  const last = names.findLastIndex((name) => older.has(name) && !toolNames.includes(name));
  const newer = names.slice(last + 1);
  if (newer.some((name) => toolNames.includes(name))) return true;
  for (const name of newer.slice(-CANDIDATES_MAX)) {
    if ((await isCopy(name, table, read)) && (await hasRows(children, read)))
      throw unsafeDrop(table, name);
  }
  return false;
}

/** Whether two tables have the same primary key, similar columns, the same number of rows, and at least one equal row. */
async function isCopy(copy: string, table: string, read: Read): Promise<boolean> {
  const [ours, theirs] = [await columnsOf(table, read), await columnsOf(copy, read)];
  const shared = ours.names.filter((name) => theirs.names.includes(name));
  const isSimilar = shared.length === theirs.names.length || shared.length * 2 >= ours.names.length;
  if (!isSimilar || ours.key !== theirs.key) return false;
  const values = shared.map((name) => `CAST(${quotedName(name)} AS TEXT)`);
  const [from, to] = [quotedName(table), quotedName(copy)];
  const found = await read(
    `SELECT 1 WHERE (SELECT count(*) FROM ${from}) = (SELECT count(*) FROM ${to}) AND EXISTS (
      SELECT * FROM (SELECT ${values} FROM ${from} LIMIT ${SAMPLE_ROWS})
      INTERSECT SELECT * FROM (SELECT ${values} FROM ${to} LIMIT ${SAMPLE_ROWS}))`,
  );
  return found.length > 0;
}

async function columnsOf(table: string, read: Read): Promise<{ names: string[]; key: string }> {
  const rows = await read(
    `SELECT lower(name), pk FROM pragma_table_info(${quotedText(table)}) ORDER BY pk`,
  );
  const key = rows.filter(([, position]) => Number(position) > 0).map(([name]) => name);
  return { names: rows.map(([name]) => name as string), key: key.join() };
}

async function hasRows(tables: readonly string[], read: Read): Promise<boolean> {
  for (const table of tables)
    if ((await read(`SELECT 1 FROM ${quotedName(table)} LIMIT 1`)).length > 0) return true;
  return false;
}

function unsafeDrop(table: string, copy: string): QuorliteError {
  return new QuorliteError(
    'SQL_NOT_ALLOWED',
    `DROP TABLE ${table} was not applied: ${copy} appears to be its replacement, and on its own this statement would run the ON DELETE actions of child tables`,
    {
      sqliteCode: 'SQLITE_AUTH',
      hint: `send DROP TABLE and ALTER TABLE … RENAME in one transaction or script (with @libsql/client: batch(), migrate() or executeMultiple()), or name the copy new_${table}; to drop the table for good, send CREATE TABLE ${quotedName(`${table}_saved`)} AS SELECT * FROM ${quotedName(table)} and DROP TABLE in one transaction`,
    },
  );
}
