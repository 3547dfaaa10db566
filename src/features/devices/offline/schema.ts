/** Cached facts about one version of the device's schema, and about the INSERT statements that run on it. */

import { foldCase } from '../../../sql/names.ts';
import { splitStatements } from '../../../sql/statements.ts';
import { type Token, tokensOf } from '../../../sql/tokenizer.ts';
import type { ReadableState } from '../../../state-machine/contract.ts';
import type { Access } from './access.ts';
import { type Insert, parseInsert } from './insert-syntax.ts';
import { readAll } from './replica-reads.ts';
import { targetOf } from './update-syntax.ts';

/** The cache of statements is emptied when they exceed this length. */
const CACHED_CHARS = 256 * 1024;

/** A primary key is the rowid exactly if it has no index. */
const COLUMNS = `SELECT name, pk, pk AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk'), dflt_value
  FROM pragma_table_xinfo(?1) WHERE NOT hidden`;
const KEYS = `SELECT i.name, c.name FROM pragma_index_list(?) AS i, pragma_index_info(i.name) AS c WHERE i."unique"`;
const UNIQUE = `SELECT min(c.name) FROM pragma_index_list(?) AS i, pragma_index_info(i.name) AS c
  WHERE i."unique" AND NOT i.partial GROUP BY i.name HAVING count(*) = 1`;
const REFERENCES = 'SELECT "from", "table", "to" FROM pragma_foreign_key_list(?)';
const MODULE = `SELECT sql FROM sqlite_schema WHERE type = 'table' AND rootpage = 0 AND name = ? COLLATE NOCASE`;
const RTREE = /\busing\W+rtree(_i32)?\b/;

/** All names are in lower case. */
export interface Table {
  /** The columns that an INSERT without a column list fills. */
  readonly columns: readonly string[];
  readonly primaryKey: readonly string[];
  /** The SQL of each column's default, or ''. */
  readonly defaults: ReadonlyMap<string, string>;
  /** The INTEGER PRIMARY KEY. */
  readonly id: string | undefined;
  /** The first column of an R-Tree, which SQLite also assigns if it is NULL. */
  readonly rtreeId: string | undefined;
  /** The stored columns of the primary key and of each unique index. */
  readonly keys: readonly (readonly string[])[];
  /** The names by which SQL can refer to the rowid. */
  readonly rowidNames: readonly string[];
  /** The columns that are unique on their own. */
  readonly unique: readonly string[];
  /** `to` is empty for the parent's primary key. */
  readonly references: readonly { from: string; parent: string; to: string }[];
}

/** A statement in the body of a trigger. */
export interface TriggerStep {
  readonly trigger: string;
  /** The table or view whose changes fire it. */
  readonly table: string;
  /** The table that it inserts into or updates, or ''. */
  readonly target: string;
  readonly sql: string;
}

type State = ReadableState & { accessOf(sql: string): Access };

export class Schema {
  readonly #state: State;
  readonly #tables = new Map<string, Table>();
  readonly #inserts = new Map<string, Insert | null>();
  readonly #triggerInserts = new Map<string, string[]>();
  readonly #accesses = new Map<string, Access>();
  #chars = 0;
  #types: ReadonlyMap<string, string> | undefined;
  #triggerSteps: readonly TriggerStep[] | undefined;

  constructor(state: State) {
    this.#state = state;
  }

  /** A missing table has no columns. */
  table(name: string): Table {
    const known = this.#tables.get(name);
    if (known !== undefined) return known;
    const rows = this.#names(COLUMNS, name);
    const columns = rows.map(([column]) => column);
    const ids = rows.flatMap(([column, , isId]) => (isId === '1' ? [column] : []));
    const primaryKey = rows.flatMap(([column, place]) => (place === '0' ? [] : [column]));
    const keys = new Map<string, string[]>();
    for (const [index, column] of this.#names(KEYS, name))
      if (columns.includes(column)) keys.set(index, [...(keys.get(index) ?? []), column]);
    const table = {
      columns,
      primaryKey,
      defaults: new Map(rows.map(([column, , , sql]) => [column, sql])),
      keys: [...ids.map((id) => [id]), ...keys.values()],
      id: ids[0],
      rtreeId: this.#names(MODULE, name).some(([sql]) => RTREE.test(sql)) ? columns[0] : undefined,
      rowidNames: [...ids, ...['rowid', '_rowid_', 'oid'].filter((one) => !columns.includes(one))],
      unique: [...ids, ...this.#names(UNIQUE, name).flat()],
      references: this.#names(REFERENCES, name).map(([from, parent, to]) => ({ from, parent, to })),
    };
    if (columns.length > 0) this.#tables.set(name, table);
    return table;
  }

  /** `table`, `virtual`, `view`, `trigger`, or undefined for any other name. */
  typeOf(name: string): string | undefined {
    const sql = `SELECT name, iif(type = 'table' AND rootpage = 0, 'virtual', type)
      FROM sqlite_schema WHERE type <> 'index' ORDER BY type <> 'trigger'`;
    this.#types ??= new Map(this.#names(sql).map(([found, type]) => [found, type]));
    return this.#types.get(name);
  }

  get #steps(): readonly TriggerStep[] {
    const query = "SELECT name, tbl_name, sql FROM sqlite_schema WHERE type = 'trigger'";
    this.#triggerSteps ??= (readAll(this.#state, query) as [string, string, string][]).flatMap(
      ([name, table, body]) => {
        const begin = [...tokensOf(body)].find(({ word }) => word === 'BEGIN');
        return splitStatements(body.slice(begin?.to)).statements.map((sql) => ({
          trigger: foldCase(name),
          table: foldCase(table),
          target: targetOf(sql, [...tokensOf(sql)]),
          sql,
        }));
      },
    );
    return this.#triggerSteps;
  }

  /** The INSERT and UPDATE statements of the triggers that a statement may fire, whatever the data. */
  stepsFiredBy(sql: string): TriggerStep[] {
    const { written, columns } = this.access(sql);
    return this.#steps.filter(({ trigger, table, target }) => {
      if (!written.includes(table) || !written.includes(target)) return false;
      // The statement's own table is written whether or not the trigger fires.
      return target !== written[0] || columns?.some(([, , within]) => within === trigger);
    });
  }

  /** The INSERT statements of all triggers that write to `table`. */
  triggerInserts(table: string): string[] {
    const known = this.#triggerInserts.get(table);
    if (known !== undefined) return known;
    const steps = this.#steps
      .map(({ sql }) => sql)
      .filter((sql) => this.insert(sql)?.table === table);
    this.#triggerInserts.set(table, steps);
    return steps;
  }

  insert(sql: string): Insert | null {
    return this.#cached(this.#inserts, sql, parseInsert);
  }

  access(sql: string): Access {
    return this.#cached(this.#accesses, sql, () => {
      const { written, columns } = this.#state.accessOf(sql);
      return {
        written,
        columns: columns?.map((names) => names.map(foldCase) as [string, string, string]) ?? null,
      };
    });
  }

  #cached<T>(cache: Map<string, T>, sql: string, compute: (sql: string) => T): T {
    let value = cache.get(sql);
    if (value !== undefined) return value;
    if (this.#chars > CACHED_CHARS) {
      this.#inserts.clear();
      this.#accesses.clear();
      this.#chars = 0;
    }
    value = compute(sql);
    cache.set(sql, value);
    this.#chars += sql.length;
    return value;
  }

  /** Whether a statement can select rows by a column. A trigger that merely follows the changed rows does not count. */
  selectsBy(sql: string, table: string, column: string): boolean {
    const { written, columns } = this.access(sql);
    if (columns === null) return true;
    const [target = ''] = written;
    const feedsTriggers =
      table !== target && (this.insert(sql) !== null || this.typeOf(target) === 'view');
    return columns.some(
      ([from, name, within]) =>
        from === table &&
        (name === column || (name === 'rowid' && column === this.table(table).rowidNames[0])) &&
        (feedsTriggers || this.typeOf(within) !== 'trigger'),
    );
  }

  /** The columns of `child` with a foreign key to a column of `table`. */
  referencesTo(child: string, table: string, column: string): string[] {
    const isPrimary = this.table(table).primaryKey.includes(column);
    return this.table(child).references.flatMap(({ from, parent, to }) =>
      parent === table && (to === '' ? isPrimary : to === column) ? [from] : [],
    );
  }

  /** The columns of each foreign key from `child` to a key of `table`, in the order of that key. */
  foreignKeysTo(child: string, table: string, key: readonly string[]): string[][] {
    const isPrimary = key.every((name) => this.table(table).primaryKey.includes(name));
    const references = this.table(child).references.filter(({ parent }) => parent === table);
    const found: string[][] = [];
    // The columns of one foreign key are adjacent. A match that spans two keys is possible, and only adds a check.
    for (let at = 0; at + key.length <= references.length; at++) {
      const adjacent = references.slice(at, at + key.length);
      const isImplied = isPrimary && adjacent.every(({ to }) => to === '');
      const matching = isImplied
        ? adjacent
        : key.flatMap((name) => adjacent.find(({ to }) => to === name) ?? []);
      if (matching.length === key.length) found.push(matching.map(({ from }) => from));
    }
    return found;
  }

  /** The position of the rowid among the values of an INSERT, or -1. */
  rowidPlace({ table, columns }: Insert): number {
    const { rowidNames, columns: all } = this.table(table);
    return (columns ?? all).findIndex((name) => rowidNames.includes(name));
  }

  /** What an INSERT stores in `column`: nothing for a default, and null if its outline does not tell. */
  expressions(insert: Insert, column: string): (readonly Token[])[] | null {
    const place = (insert.columns ?? this.table(insert.table).columns).indexOf(column);
    if (place < 0) return [];
    const found = insert.rows.map((row) => row[place] ?? []);
    const isCompound = insert.tokens.some(({ word, depth }) => depth === 0 && word === 'UNION');
    return !isCompound && found[0]?.length ? found : null;
  }

  #names(sql: string, ...params: string[]): [string, string, string, string][] {
    return readAll(this.#state, sql, params).map(
      (row) =>
        row.map((value) => foldCase(String(value ?? ''))) as [string, string, string, string],
    );
  }
}
