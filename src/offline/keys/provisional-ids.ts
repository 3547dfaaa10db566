/**
 * The integer ids of pending rows that may differ in the cluster: hidden rowids, ids from triggers, and ids that are
 * computed from other rows. Nearly every INSERT makes one, and that is harmless until a later write passes it back.
 * That later write is refused.
 */

import type { TracedStatement } from '../../state-machine/capture/row-trace.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Statement } from '../../wire/operation.ts';
import { tokensOf } from '../../wire/sql-tokenizer.ts';
import { nameOf } from '../insert-syntax.ts';
import type { Schema } from '../schema.ts';
import { paramsOf } from '../write-forms.ts';

/** Stands for all ids of a table, on an engine that does not report rows. */
const ANY = '*';
/** An integer that is not part of a word, a UUID or a numbered parameter. */
const INTEGER = /(?<![\w?$.-])-?\d+(?![\w-])/g;

export type RowId = readonly [table: string, id: string];

/** The provisional ids that a statement has assigned. */
export function assignedIds(schema: Schema, { sql, written, changes }: TracedStatement): RowId[] {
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
  const readsTable = (): boolean =>
    insert.tokens.some(
      ({ word }, at) =>
        /^(FROM|JOIN)$/.test(word) &&
        !/^(\(|JSON|GENERATE_)/.test(insert.tokens[at + 1]?.word ?? ''),
    );
  return isConstant || !readsTable() ? insert.table : null;
}

export class ProvisionalIds {
  /** For each table and id: it is provisional until the write with this id is settled. */
  readonly #tables = new Map<string, Map<string, number>>();

  add(ids: readonly RowId[], write: number): void {
    for (const [table, id] of ids) {
      const known = this.#tables.get(table) ?? new Map<string, number>();
      this.#tables.set(table, known.set(id, Math.max(write, known.get(id) ?? 0)));
    }
  }

  /** Forgets the ids of earlier writes. Those of other writes stay although a rebase changes them, as in the application. */
  forgetBefore(write: number): void {
    for (const [table, ids] of this.#tables) {
      for (const [id, until] of ids) if (until < write) ids.delete(id);
      if (ids.size === 0) this.#tables.delete(table);
    }
  }

  /** The foreign keys of `table` that can hold a provisional id. */
  referencesOf(schema: Schema, table: string): ReturnType<Schema['table']>['references'] {
    return schema.table(table).references.filter(({ parent, to }) => {
      const id = this.#tables.has(parent) ? schema.table(parent).id : undefined;
      return id !== undefined && (to === '' || to === id);
    });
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
    let integers: ReadonlySet<string> | undefined;
    const passed = (): ReadonlySet<string> => (integers ??= integersIn(write));
    const has = (table: string, id: string): boolean =>
      (this.#tables.get(table)?.get(id) ?? -1) >= since;
    const isPassed = (table: string, id: string): boolean => has(table, id) && passed().has(id);
    let last = { sql: '', names: [] as string[] };
    return ({ sql, written: [target = ''], changes }) => {
      if (this.#tables.size === 0) return;
      const isRepeated = sql === last.sql;
      if (!isRepeated) last = { sql, names: namesIn(sql) };
      const { names } = last;
      const namesId = (table: string): boolean => {
        const insert = schema.insert(sql);
        if (insert !== null) return schema.rowidPlace(insert) >= 0;
        return schema.table(table).rowidNames.some((name) => names.includes(name));
      };
      for (const { table, kind, isIndirect, rowid, before, after } of changes ?? []) {
        const isAddressed = kind !== 'insert' && isPassed(table, `${rowid}`);
        if (isAddressed && (schema.typeOf(target) === 'view' || (!isIndirect && namesId(table))))
          throw provisional(table);
        for (const { from, parent } of after ? this.referencesOf(schema, table) : []) {
          const id = after!.get(from);
          if (id !== before?.get(from) && isPassed(parent, `${id}`)) throw provisional(parent);
        }
      }
      if (isRepeated) return;
      // The hook does not report the rows that a statement only reads.
      for (const table of this.#tables.keys()) {
        const first = names.indexOf(table);
        const at = changes !== null && table === target ? names.indexOf(table, first + 1) : first;
        if (at < 0 || !comparesId(names.slice(at), schema.table(table).rowidNames)) continue;
        if (has(table, ANY) || [...passed()].some((id) => has(table, id))) throw provisional(table);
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

/** The integers in the SQL and the parameters of a write, including those in JSON. */
function integersIn(write: readonly Statement[]): Set<string> {
  const texts = paramsOf(write).map((value) =>
    typeof value === 'object' ? `${(value as { $real?: number } | null)?.$real}` : `${value}`,
  );
  const all = [...write.map(({ sql }) => sql), ...texts];
  return new Set(all.flatMap((text) => text.match(INTEGER) ?? []));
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
