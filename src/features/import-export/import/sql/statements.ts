/** Classifies the statements of a dump or script by their first tokens. */

import { foldCase } from '../../../../sql/names.ts';
import { isAboutTemp } from '../../../../sql/temp-statements.ts';
import { Tokens } from '../../../../sql/tokenizer.ts';
import { pragmaAt } from '../../../../state-machine/database/pragmas.ts';
import { utf8Length } from '../../../../util/utf8-length.ts';
import { CONFLICTS } from '../../../../wire/import-steps.ts';
import type { RowsHead } from '../blocks.ts';

const TYPES = ['table', 'index', 'view', 'trigger'] as const;
/** Statements that change neither rows nor schema. */
const IDLE = /^(SELECT|VALUES|EXPLAIN|VACUUM|REINDEX|ANALYZE|SAVEPOINT|RELEASE)$/;
const WRITES = /^(INSERT|REPLACE|UPDATE|WITH|ALTER)$/;
/** APSW writes this before each virtual table. */
const DELETED_SCHEMA_ROW =
  /^DELETE FROM sqlite_(?:schema|master) WHERE name=('(?:[^']|''){1,1000}') AND type='table';$/;

/** A table, index, view or trigger. */
export interface SchemaName {
  readonly type: string;
  readonly name: string;
  /** The table of an index or trigger; otherwise equal to `name`. */
  readonly table: string;
}

export type StatementInfo =
  | (SchemaName & {
      readonly verb: 'create';
      readonly module: string | null;
      readonly selects: boolean;
    })
  | (SchemaName & { readonly verb: 'drop' })
  /** Deletes all rows. */
  | { readonly verb: 'clear'; readonly table: string }
  | { readonly verb: 'pragma'; readonly name: string; readonly value: string | null }
  | { readonly verb: 'write'; readonly table: string | null }
  | { readonly verb: 'begin' | 'commit' | 'rollback' | 'idle' | 'unknown' };

export function classifyStatement(sql: string): StatementInfo {
  // A TEMP object is not part of the schema, and exists only in the final transaction.
  if (isAboutTemp(sql)) return { verb: 'write', table: null };
  const tokens = new Tokens(sql);
  const verb = tokens.next().toUpperCase();
  switch (verb) {
    case 'CREATE':
      return created(tokens);
    case 'DROP': {
      const object = objectAt(tokens);
      return object === null ? { verb: 'unknown' } : { verb: 'drop', ...object };
    }
    case 'DELETE': {
      tokens.take('FROM');
      const table = nameAt(tokens);
      return { verb: /^;?$/.test(tokens.token) ? 'clear' : 'write', table };
    }
    case 'PRAGMA': {
      // sqlite3's .recover quotes numbers together with their sign.
      const pragma = pragmaAt(sql.replace(/'(-\d+)'/, '$1'));
      return { verb: 'pragma', ...(pragma ?? { name: '', value: null }) };
    }
    case 'BEGIN':
      return { verb: 'begin' };
    case 'COMMIT':
    case 'END':
      return { verb: 'commit' };
    case 'ROLLBACK':
      return { verb: 'rollback' };
    default:
      if (WRITES.test(verb))
        return { verb: 'write', table: verb === 'WITH' ? null : writtenTable(tokens) };
      return { verb: IDLE.test(verb) ? 'idle' : 'unknown' };
  }
}

/** Parses `INSERT INTO t (…) VALUES`, or returns null. `end` is where the rows start. */
export function insertHead(sql: string, from: number): { head: RowsHead; end: number } | null {
  const tokens = new Tokens(sql, from);
  let clause = 'OR REPLACE';
  if (tokens.take('INSERT')) clause = tokens.take('OR') ? `OR ${tokens.next().toUpperCase()}` : '';
  else if (!tokens.take('REPLACE')) return null;
  if (!tokens.take('INTO')) return null;
  if (!isName(tokens)) return null;
  let table = tokens.name();
  if (foldCase(table) === 'main' && tokens.take('.')) {
    if (!isName(tokens)) return null;
    table = tokens.name();
  }
  const columns: string[] = [];
  if (tokens.take('(')) {
    do {
      if (!isName(tokens)) return null;
      columns.push(tokens.name());
    } while (tokens.take(','));
    if (!tokens.take(')')) return null;
  }
  const conflict = CONFLICTS.indexOf(clause.replace(/FAIL|ROLLBACK/, 'ABORT'));
  const end = tokens.at + 'VALUES'.length;
  const isRows = tokens.take('VALUES') && conflict >= 0 && !/^sqlite_(schema|master)$/i.test(table);
  return isRows ? { head: { table, columns, conflict }, end } : null;
}

/** Converts a dump's write of a virtual table's `sqlite_schema` row to a CREATE or DROP statement. */
export function withoutSchemaRow(sql: string): string {
  const deleted = DELETED_SCHEMA_ROW.exec(sql)?.[1];
  if (deleted !== undefined) return `DROP TABLE IF EXISTS ${deleted};`;
  const text =
    /^INSERT\s+INTO\s+"?sqlite_(?:schema|master)\b.{0,2000}?'(CREATE VIRTUAL TABLE.*)'\s*\)\s*;?$/is.exec(
      sql,
    )?.[1];
  if (text === undefined) return sql;
  // Some libSQL releases do not double the inner quotes.
  const parts = text.split("''");
  const hasEmptyOption = parts.length % 2 === 0 && /=\s*''\s*[,)]/.test(text);
  return hasEmptyOption || parts.some((part) => part.includes("'")) ? text : parts.join("'");
}

/** Returns the case-folded identifiers and keywords of a statement. */
export function namesIn(sql: string): Set<string> {
  const names = new Set<string>();
  for (const tokens = new Tokens(sql); tokens.token !== '';) {
    if (tokens.kind === 'string' || tokens.kind === 'blob') tokens.next();
    else names.add(foldCase(tokens.name()));
  }
  return names;
}

/** Returns the size of the longest string literal after LIKE or GLOB. */
export function patternBytes(sql: string): number {
  let most = 0;
  if (!/like|glob/i.test(sql)) return most;
  for (const tokens = new Tokens(sql); tokens.token !== '';) {
    if (!/^(like|glob)$/i.test(tokens.next())) continue;
    tokens.take('(');
    if (tokens.token[0] === "'") most = Math.max(most, utf8Length(tokens.name()));
  }
  return most;
}

function created(tokens: Tokens): StatementInfo {
  const isVirtual = tokens.take('VIRTUAL');
  tokens.take('UNIQUE');
  const object = objectAt(tokens);
  if (object === null) return { verb: 'unknown' };
  const { type, name } = object;
  const table =
    (type === 'index' || type === 'trigger') && tokens.pass('ON') ? nameAt(tokens) : name;
  const module = isVirtual && tokens.take('USING') ? foldCase(tokens.name()) : null;
  return {
    verb: 'create',
    type,
    name,
    table,
    module,
    selects: type === 'table' && tokens.take('AS'),
  };
}

function objectAt(tokens: Tokens): SchemaName | null {
  const type = TYPES.find((word) => tokens.take(word.toUpperCase()));
  if (type === undefined) return null;
  if (!tokens.take('IF', 'NOT', 'EXISTS')) tokens.take('IF', 'EXISTS');
  const name = nameAt(tokens);
  return { type, name, table: name };
}

function writtenTable(tokens: Tokens): string {
  if (tokens.take('OR')) tokens.next();
  if (!tokens.take('INTO')) tokens.take('TABLE');
  return nameAt(tokens);
}

/** SQLite also accepts a string as a name. */
function isName({ kind }: Tokens): boolean {
  return kind === 'word' || kind === 'name' || kind === 'string';
}

/** Strips a `main.` prefix. */
function nameAt(tokens: Tokens): string {
  const name = tokens.name();
  return foldCase(name) === 'main' && tokens.take('.') ? tokens.name() : name;
}
