/**
 * The ids of pending rows that may differ in the cluster: hidden rowids, ids from triggers, and ids that are
 * computed from other rows. Nearly every INSERT makes one, and that is harmless until a later write passes it back.
 * That later write is refused.
 */

import type { TracedStatement } from '../../state-machine/capture/row-trace.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Statement } from '../../wire/operation.ts';
import { tokensOf } from '../../wire/sql-tokenizer.ts';
import { nameOf, readsTable, stringsIn } from '../insert-syntax.ts';
import type { Schema, Table } from '../schema.ts';
import { paramsOf } from '../write-forms.ts';
import { computedKeys } from './computed-keys.ts';

/** Stands for all ids of a table, on an engine that does not report rows. */
const ANY = '*';
/** An integer that is not part of a word, a UUID or a numbered parameter. */
const INTEGER = /(?<![\w?$.-])-?\d+(?![\w-])/g;

/** Stands for the rowid in place of a column name. */
const ROWID = '';

export type RowId = readonly [table: string, id: string, column?: string];

/** The provisional ids that a statement has assigned. */
export function assignedIds(schema: Schema, statement: TracedStatement): RowId[] {
  const { sql, written, changes } = statement;
  const rows =
    changes?.filter(({ after }) => after) ??
    written.map((table) => ({ table, before: undefined, after: undefined }));
  const keys = rows.flatMap(({ table, before, after }) =>
    computedKeys(schema, table, sql)
      .filter((column) => !before || before.get(column) !== after!.get(column))
      .map((column): RowId => [table, after ? `${after.get(column)}` : ANY, column]),
  );
  return [...assignedRowids(schema, statement), ...keys];
}

export function assignedRowids(
  schema: Schema,
  { sql, written, changes }: TracedStatement,
): RowId[] {
  const target = tableWithGivenIds(schema, sql);
  const isProvisional = (table: string, isIndirect: boolean): boolean => {
    if (table === target && !isIndirect) return false;
    // An id that is also a foreign key is its parent's.
    const { id, references } = schema.table(table);
    return !references.some(({ from }) => from === id);
  };
  if (changes === null) {
    const inserted = [schema.insert(sql)?.table ?? []].flat();
    inserted.push(...written.slice(1).filter((one) => schema.triggerInserts(one).length > 0));
    return inserted.filter((table) => isProvisional(table, false)).map((table) => [table, ANY]);
  }
  return changes.flatMap(({ table, kind, isIndirect, rowid }): RowId[] =>
    kind === 'insert' && rowid !== null && isProvisional(table, isIndirect)
      ? [[table, `${rowid}`]]
      : [],
  );
}

/** The table of an INSERT whose ids do not depend on the database. */
function tableWithGivenIds(schema: Schema, sql: string): string | null {
  const insert = schema.insert(sql);
  const place = insert === null ? -1 : schema.rowidPlace(insert);
  if (insert === null || place < 0) return null;
  const words = insert.rows.flatMap((row) => row[place] ?? []).map(({ word }) => word);
  if (words.includes('NULL') || words.includes('LAST_INSERT_ROWID')) return null;
  const isConstant =
    words.length > 0 && words.every((word) => /^([^A-Z_"`[]|(ABS|RANDOM)$)/.test(word));
  return isConstant || !readsTable(insert) ? insert.table : null;
}

export class ProvisionalIds {
  /** For each table, column and id: it is provisional until the write with this id is settled. */
  readonly #tables = new Map<string, Map<string, Map<string, number>>>();

  add(ids: readonly RowId[], write: number): void {
    for (const [table, id, column = ROWID] of ids) {
      const columns = this.#tables.get(table) ?? new Map<string, Map<string, number>>();
      const known = columns.get(column) ?? new Map<string, number>();
      known.set(id, Math.max(write, known.get(id) ?? 0));
      this.#tables.set(table, columns.set(column, known));
    }
  }

  /** Forgets the ids of earlier writes. Those of other writes stay although a rebase changes them, as in the application. */
  forgetBefore(write: number): void {
    for (const [table, columns] of this.#tables) {
      for (const [column, ids] of columns) {
        for (const [id, until] of ids) if (until < write) ids.delete(id);
        if (ids.size === 0) columns.delete(column);
      }
      if (columns.size === 0) this.#tables.delete(table);
    }
  }

  /** Whether the rows that `sql` changes in `table` can hold a provisional id other than their rowid. */
  wantsValues(schema: Schema, table: string, sql: string): boolean {
    return (
      this.#columnsOf(table).some((column) => column !== ROWID) ||
      this.#referencesOf(schema, table).length > 0 ||
      computedKeys(schema, table, sql).length > 0
    );
  }

  #columnsOf(table: string): string[] {
    return [...(this.#tables.get(table)?.keys() ?? [])];
  }

  /** The foreign keys of `table` that can hold a provisional id. */
  #referencesOf(schema: Schema, table: string): Table['references'] {
    return schema.table(table).references.flatMap(({ from, parent, to }) =>
      this.#columnsOf(parent).flatMap((column) => {
        const { id, primaryKey } = schema.table(parent);
        const isTarget = (to === '' ? primaryKey : [to]).some((name) => name === (column || id));
        return isTarget ? [{ from, parent, to: column }] : [];
      }),
    );
  }

  /**
   * Returns a check for each statement of `write`. It throws `NOT_SUPPORTED` if the statement used an id that the write
   * contains, and that a write from `since` on has assigned.
   */
  guard(
    schema: Schema,
    write: readonly Statement[],
    since: number,
  ): (ran: TracedStatement) => void {
    let values: ReadonlySet<string> | undefined;
    const passed = (): ReadonlySet<string> => (values ??= valuesIn(write));
    const has = (table: string, column: string, id: string): boolean =>
      (this.#tables.get(table)?.get(column)?.get(id) ?? -1) >= since;
    const isPassed = (table: string, column: string, id: unknown): boolean =>
      has(table, column, `${id}`) && passed().has(`${id}`);
    const aliases = (table: string, column: string): readonly string[] =>
      column === ROWID ? schema.table(table).rowidNames : [column];
    let last = { sql: '', names: [] as string[] };
    return ({ sql, written: [target = ''], changes }) => {
      if (this.#tables.size === 0) return;
      const isRepeated = sql === last.sql;
      if (!isRepeated) last = { sql, names: namesIn(sql) };
      const { names } = last;
      const namesId = (table: string, column: string): boolean => {
        const insert = schema.insert(sql);
        if (insert === null) return usesId(names, table, aliases(table, column));
        return column === ROWID
          ? schema.rowidPlace(insert) >= 0
          : (insert.columns?.includes(column) ?? true);
      };
      const isView = (): boolean => schema.typeOf(target) === 'view';
      for (const { table, kind, isIndirect, rowid, before, after } of changes ?? []) {
        const isAddressed = (column: string): boolean =>
          isPassed(table, column, column === ROWID ? rowid : before?.get(column)) &&
          (isView() || (!isIndirect && namesId(table, column)));
        if (kind !== 'insert' && this.#columnsOf(table).some(isAddressed)) throw provisional(table);
        for (const { from, parent, to } of after ? this.#referencesOf(schema, table) : []) {
          const id = after!.get(from);
          if (id !== before?.get(from) && isPassed(parent, to, id)) throw provisional(parent);
        }
      }
      if (isRepeated) return;
      // The hook does not report the rows that a statement only reads.
      for (const table of this.#tables.keys()) {
        const first = names.indexOf(table);
        const at = changes !== null && table === target ? names.indexOf(table, first + 1) : first;
        const isRead = (column: string): boolean =>
          comparesId(names.slice(at), aliases(table, column)) &&
          [ANY, ...passed()].some((id) => has(table, column, id));
        if (at >= 0 && this.#columnsOf(table).some(isRead)) throw provisional(table);
      }
    };
  }
}

/** The tokens of a statement in lower case, up to its RETURNING. */
function namesIn(sql: string): string[] {
  const names: string[] = [];
  for (const token of tokensOf(sql)) {
    if (token.word === 'RETURNING') break;
    names.push(token.word[0] === "'" ? "''" : nameOf(sql, token));
  }
  return names;
}

/** Whether a statement names the id other than to sort by it, or to look it up as in `id IN (SELECT id FROM table …)`. */
function usesId(names: readonly string[], table: string, idNames: readonly string[]): boolean {
  const outline = names
    .filter((name, at) => name !== '.' && names[at + 1] !== '.')
    .map((name) => (idNames.includes(name) ? 'ID' : name === table ? 'TABLE' : name))
    .join(' ');
  const lookup = /ID (not in|in|is|=( ?=)?) \( select (ID|(min|max) \( ID \)) from TABLE/g;
  const order = /(order by|,) ID (asc|desc|limit) /g;
  // A further SELECT can add any value to those that are looked up.
  return (names.includes('union') ? outline : outline.replace(lookup, ''))
    .replace(order, '')
    .includes('ID');
}

/** Whether the query that continues with `names` compares the rowid with a parameter or a number. */
function comparesId(names: readonly string[], rowidNames: readonly string[]): boolean {
  let depth = 0;
  for (const [at, name] of names.entries()) {
    depth += Number(name === '(') - Number(name === ')');
    if (depth < 0) break;
    const next = rowidNames.includes(name) ? names.slice(at + 1, at + 4).join('') : '';
    if (/^(=+|is|in\()[?:@$\d]/.test(next)) return true;
  }
  return false;
}

/** The strings and integers in the SQL and the parameters of a write, including integers in JSON. */
function valuesIn(write: readonly Statement[]): Set<string> {
  const texts = paramsOf(write).map((value) =>
    typeof value === 'object' ? `${(value as { $real?: number } | null)?.$real}` : `${value}`,
  );
  const all = [...write.map(({ sql }) => sql), ...texts];
  const strings = write.flatMap(({ sql }) => stringsIn(sql));
  return new Set([...texts, ...strings, ...all.flatMap((text) => text.match(INTEGER) ?? [])]);
}

function provisional(table: string): QuorliteError {
  return new QuorliteError(
    'NOT_SUPPORTED',
    `the write was not queued: it uses the integer id of a pending row of ${table}, which may name another row in the cluster`,
    {
      hint: 'select the row by another key, or read its id again once its write is confirmed; node.online returns final ids',
    },
  );
}
