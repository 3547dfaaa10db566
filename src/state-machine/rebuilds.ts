/**
 * Recognises table rebuilds in SQL. A rebuild drops a table and later renames another table to its name. With foreign keys on,
 * SQLite would run the ON DELETE actions of the dropped table's children; from feature level 3 a rebuild keeps them.
 */
import { folded } from '../wire/sql-names.ts';
import { endOfToken, skipBlank } from './sql-text.ts';

/** A CREATE TABLE, DROP TABLE or ALTER TABLE statement. Names are unquoted and folded. */
export type TableChange =
  | { readonly verb: 'create' | 'drop' | 'addColumn'; readonly table: string }
  | { readonly verb: 'rename'; readonly table: string; readonly to: string };

/** The longest form is `ALTER TABLE schema . name RENAME TO name`. */
const TOKENS_MAX = 8;
const VERB = /create|drop|alter/iy;

/** Parses the statement of `sql` at `from`. Returns null for every other kind of statement. */
export function tableChangeAt(sql: string, from: number = 0): TableChange | null {
  const start = skipBlank(sql, from, true);
  VERB.lastIndex = start;
  if (!VERB.test(sql)) return null;
  const [verb, subject, ...rest] = foldedTokens(sql, start);
  if (subject !== 'table') return null;
  if (rest[0] === 'if' && rest[1] === 'exists') rest.splice(0, 2);
  else if (rest[0] === 'if' && rest[1] === 'not') rest.splice(0, 3);
  if (rest[1] === '.') rest.splice(0, 2);
  const [name, action, to, target] = rest;
  if (name === undefined) return null;
  const table = unquoted(name);
  if (verb === 'create' || verb === 'drop') return { verb, table };
  if (verb !== 'alter') return null;
  if (action === 'add') return { verb: 'addColumn', table };
  if (action !== 'rename' || to !== 'to' || target === undefined) return null;
  return { verb: 'rename', table, to: unquoted(target) };
}

function foldedTokens(sql: string, start: number): string[] {
  const tokens: string[] = [];
  for (let at = start; at < sql.length && sql[at] !== ';' && tokens.length < TOKENS_MAX; ) {
    const end = endOfToken(sql, at);
    tokens.push(folded(sql.slice(at, end)));
    at = skipBlank(sql, end);
  }
  return tokens;
}

function unquoted(name: string): string {
  const quote = name[0]!;
  if (quote === '[') return name.slice(1, -1);
  return '"\'`'.includes(quote) ? name.slice(1, -1).replaceAll(quote + quote, quote) : name;
}

/**
 * Pairs each DROP TABLE with the first later rename to that name, unless a CREATE TABLE takes the name first. The caller
 * chooses how statements are numbered.
 */
export class RebuildFinder {
  /** The position of the rename, by the position of the DROP TABLE. */
  readonly renames: Map<number, number> = new Map();
  /** The positions of the unpaired DROP TABLE statements, by table. */
  readonly #drops = new Map<string, number[]>();

  /** Whether a later statement could still complete a rebuild. */
  get isWaiting(): boolean {
    return this.#drops.size > 0;
  }

  /** Adds the next statement. Returns the positions of the DROP TABLE statements that it pairs with. */
  add(position: number, change: TableChange | null): readonly number[] {
    if (change?.verb === 'drop') {
      const drops = this.#drops.get(change.table);
      if (drops === undefined) this.#drops.set(change.table, [position]);
      else drops.push(position);
    }
    if (change?.verb === 'create') this.#drops.delete(change.table);
    if (change?.verb !== 'rename') return [];
    const drops = this.#drops.get(change.to) ?? [];
    this.#drops.delete(change.to);
    for (const drop of drops) this.renames.set(drop, position);
    return drops;
  }

  /** The last position of the rebuilds that overlap the one at `drop`, for consecutive positions. `drop` if it starts none. */
  endOf(drop: number): number {
    let end = drop;
    for (let at = drop; at <= end; at++) end = Math.max(end, this.renames.get(at) ?? at);
    return end;
  }
}

/**
 * The folded names that migration tools give to the new version of `table`: drizzle-kit, Prisma and SQLite's manual, MikroORM,
 * Alembic, GORM, Django and TypeORM.
 */
export function replacementNames(table: string): string[] {
  return [
    `__new_${table}`,
    `new_${table}`,
    `${table}__temp_alter`,
    `_alembic_tmp_${table}`,
    `${table}__temp`,
    `new__${table}`,
    `temporary_${table}`,
  ];
}

/** A query for the `child` and `parent` of every foreign key, or of those that refer to `parent`, a folded name. */
export function referencesQuery(parent?: string): string {
  // The text search avoids compiling a PRAGMA for every table. A name with quotes has several spellings.
  const word = parent === undefined || /["'`]/.test(parent) ? 'references' : parent;
  const filter = parent === undefined ? '' : `AND lower(k."table") = ${quotedText(parent)}`;
  return `SELECT DISTINCT s.name AS child, k."table" AS parent
    FROM sqlite_schema AS s CROSS JOIN pragma_foreign_key_list(s.name) AS k
    WHERE s.type = 'table' AND instr(lower(s.sql), ${quotedText(word)}) ${filter}`;
}

/** A string as a SQL literal. */
export function quotedText(text: string): string {
  return `'${text.replaceAll("'", "''")}'`;
}
