/**
 * Emulates libSQL's `ALTER TABLE t ALTER COLUMN a TO a TEXT NOT NULL`, which SQLite lacks and
 * drizzle-kit generates. The table is rebuilt, preserving its rowids, indexes, triggers and
 * AUTOINCREMENT counter.
 */

import { foldCase, quotedName } from '../../../sql/names.ts';
import { type Token, tokensOf, unquoted } from '../../../sql/tokenizer.ts';
import { refuseMore } from '../../../state-machine/database/pragmas.ts';
import type { SqlValue } from '../../../wire/value.ts';
import { hranaError } from './errors.ts';

/** Runs a statement in the open transaction. */
export type Run = (sql: string, ...params: SqlValue[]) => Promise<readonly (readonly SqlValue[])[]>;

interface Definition {
  readonly name: string;
  /** Tokens outside nested parentheses. */
  readonly words: readonly string[];
  readonly from: number;
  readonly to: number;
}

interface Rebuilt {
  readonly create: string;
  /** The columns to copy, quoted. */
  readonly columns: readonly string[];
  readonly counts: boolean;
}

const TABLE_CONSTRAINT = /^(?:CONSTRAINT|PRIMARY|UNIQUE|CHECK|FOREIGN)$/;
/** Keywords that a new definition may neither add nor remove. */
const FIXED = ['PRIMARY', 'AUTOINCREMENT', 'UNIQUE', 'AS'];
const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];
const TEMP_NAME = '__alter_column';
const OBJECTS = `SELECT name, sql FROM sqlite_schema
  WHERE tbl_name = ? COLLATE NOCASE AND sql NOT NULL ORDER BY type <> 'table', rowid`;

export async function alterColumn(sql: string, run: Run): Promise<void> {
  refuseMore(sql);
  const [, , ...tokens] = tokensOf(sql);
  const database = tokens[1]!.word === '.' ? nameOf(sql, tokens.splice(0, 2)[0]!) : 'main';
  if (foldCase(database) !== 'main') throw refused(`unknown database ${database}`);
  const [tableToken, , , columnToken, , ...rest] = tokens;
  if (rest.length === 0) throw refused('incomplete input');
  const named = nameOf(sql, tableToken!);
  const [table, ...others] = (await run(OBJECTS, named)) as [name: string, sql: string][];
  if (!table?.[1].startsWith('CREATE TABLE')) throw refused(`no such table: ${named}`);
  const rebuilt = redefine(table[1], nameOf(sql, columnToken!), sql, definitionOf(sql, rest));
  const enforced = (await run('PRAGMA foreign_keys'))[0]![0] === 1;
  await run('PRAGMA foreign_keys = OFF');
  await run(`SAVEPOINT ${TEMP_NAME}`);
  try {
    await rebuild(table[0], rebuilt, run);
    for (const [, create] of others) await run(create);
  } catch (error) {
    await run(`ROLLBACK TO ${TEMP_NAME}`);
    throw error;
  } finally {
    await run(`RELEASE ${TEMP_NAME}`);
    if (enforced) await run('PRAGMA foreign_keys = ON');
  }
}

/**
 * Copies the rows out and back. Renaming a new table would fail if a view refers to the old one.
 */
async function rebuild(
  name: string,
  { create, columns, counts }: Rebuilt,
  run: Run,
): Promise<void> {
  const table = quotedName(name);
  const [counter] = counts ? await run('SELECT seq FROM sqlite_sequence WHERE name = ?', name) : [];
  await run(`CREATE TABLE ${TEMP_NAME} (${columns.map((_, i) => `c${i}`)})`);
  await run(`INSERT INTO ${TEMP_NAME} SELECT ${columns} FROM ${table}`);
  await run(`DROP TABLE ${table}`);
  await run(create);
  if (counter) {
    // An insert advances the counter even if its row is ignored.
    await run(`INSERT OR IGNORE INTO ${table} (${columns[0]}) VALUES (?)`, counter[0]!);
    await run(`DELETE FROM ${table}`);
  }
  await run(`INSERT OR ABORT INTO ${table} (${columns}) SELECT * FROM ${TEMP_NAME}`);
  await run(`DROP TABLE ${TEMP_NAME}`);
}

/** Replaces the definition of column `name` in `create` with `next`, which is a range of `sql`. */
function redefine(create: string, name: string, sql: string, next: Definition): Rebuilt {
  const tokens = [...tokensOf(create)];
  const defined = columnsOf(create, tokens);
  const find = (wanted: string) => defined.find((one) => foldCase(one.name) === foldCase(wanted));
  const old = find(name);
  if (old === undefined) throw refused(`no such column: ${name}`);
  if (find(next.name) !== old || next.words.some((word) => word === ',')) {
    throw refused(
      `ALTER COLUMN requires exactly one definition of ${name}`,
      'to rename a column, use RENAME COLUMN',
    );
  }
  if (FIXED.some((word) => old.words.includes(word) !== next.words.includes(word))) {
    const message = `ALTER COLUMN cannot change whether ${name} is a primary key, unique or generated`;
    throw refused(message, 'repeat those constraints in the new definition, or rebuild the table');
  }
  const columns = defined
    .filter(({ words }) => !words.includes('AS'))
    .map((one) => quotedName(one.name));
  const rowid = ROWID_NAMES.find((one) => find(one) === undefined);
  const hasRowid = !tokens.some(({ word, depth }) => depth === 0 && word === 'WITHOUT');
  return {
    create: create.slice(0, old.from) + sql.slice(next.from, next.to) + create.slice(old.to),
    columns: hasRowid && rowid !== undefined ? [rowid, ...columns] : columns,
    counts: tokens.some(({ word }) => word === 'AUTOINCREMENT'),
  };
}

function columnsOf(create: string, tokens: readonly Token[]): Definition[] {
  const parts: Token[][] = [[]];
  for (const token of tokens) {
    if (token.depth === 1 && token.word === ',') parts.push([]);
    else if (token.depth > 0) parts.at(-1)!.push(token);
  }
  return parts
    .filter(([first]) => !TABLE_CONSTRAINT.test(first!.word))
    .map((part) => definitionOf(create, part));
}

function definitionOf(sql: string, tokens: readonly Token[]): Definition {
  const first = tokens[0]!;
  const words = tokens.filter(({ depth }) => depth === first.depth).map(({ word }) => word);
  return { name: nameOf(sql, first), words, from: first.from, to: tokens.at(-1)!.to };
}

function nameOf(sql: string, { from, to }: Token): string {
  return unquoted(sql.slice(from, to));
}

function refused(message: string, hint?: string): Error {
  return hranaError('SQLITE_ERROR', message, hint);
}
