/** The schema as it is now: tables, views, their columns and indexes. Read from this node, so it is there without a quorum. */

import { computed, effect, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import type { Problem, QueryAnswer } from '../logic/api-types.ts';
import { type PagedTable, rowidName } from '../logic/keyset.ts';
import { isOffered, mayUse } from './rights.ts';
import { route, type View } from './route.ts';
import { problemIn, send, signedIn } from './session.ts';

/** A column of a table. */
export interface SchemaColumn {
  readonly name: string;
  /** As declared, '' without. */
  readonly type: string;
  readonly required: boolean;
  /** The default, as SQL; null for none. */
  readonly fallback: string | null;
  /** Place in the primary key, from 1; 0 outside. */
  readonly key: number;
  readonly generated: boolean;
}

/** A table or a view. */
export interface SchemaTable {
  readonly name: string;
  readonly kind: 'table' | 'view' | 'virtual';
  readonly sql: string;
  readonly withoutRowid: boolean;
  readonly columns: readonly SchemaColumn[];
  readonly indexes: readonly { readonly name: string; readonly sql: string }[];
  readonly triggers: readonly { readonly name: string; readonly sql: string }[];
}

const everyTable: Signal<readonly SchemaTable[]> = signal([]);

/** The tables that the token may read, by name, and all views: only the node knows what a view reaches. */
export const tables: ReadonlySignal<readonly SchemaTable[]> = computed(() =>
  everyTable.value.filter(({ name, kind }) => kind === 'view' || mayUse(name, 'read')),
);

/** Why the schema could not be read; null. */
export const schemaProblem: Signal<Problem | null> = signal(null);

/** Whether it was read. */
export const schemaKnown: Signal<boolean> = signal(false);

/** For completion: columns by table. */
export const completion: ReadonlySignal<Record<string, string[]>> = computed(() =>
  Object.fromEntries(
    tables.value.map(({ name, columns }) => [name, columns.map((one) => one.name)]),
  ),
);

const SHOW_TABLES: ReadonlySet<View> = new Set(['sql', 'tables', 'changes', 'backup']);

const LIST = `SELECT json_array(l.type, l.wr, m.name, iif(x.cid, '', m.sql), x.name, x.type, x."notnull", x.dflt_value, x.pk, x.hidden) AS line
FROM pragma_table_list l JOIN sqlite_schema m ON m.name = l.name
LEFT JOIN pragma_table_xinfo(l.name) x
WHERE l.schema = 'main' AND l.type IN ('table', 'view', 'virtual') AND l.name NOT LIKE 'sqlite\\_%' ESCAPE '\\'
ORDER BY l.name COLLATE NOCASE, x.cid`;

const BELONGING = `SELECT json_array(type, tbl_name, name, sql) AS line FROM sqlite_schema
WHERE type IN ('index', 'trigger') AND sql IS NOT NULL ORDER BY name`;

/** In one row, since a token may be limited to few. */
async function ask(lines: string): Promise<Row[]> {
  const sql = `SELECT json_group_array(json(line)) FROM (${lines})`;
  const { rows } = await send<QueryAnswer>('v1/query', { sql, consistency: 'stale' });
  return JSON.parse(rows[0]![0] as string);
}

/** Reads the schema again. */
export async function refreshSchema(): Promise<void> {
  try {
    const [list, belonging] = await Promise.all([ask(LIST), ask(BELONGING)]);
    everyTable.value = readTables(list, belonging);
    schemaProblem.value = null;
    schemaKnown.value = true;
  } catch (error) {
    schemaProblem.value = problemIn(error);
  }
}

type Row = readonly (string | number | null)[];

function readTables(list: readonly Row[], belonging: readonly Row[]): SchemaTable[] {
  const found = new Map<string, SchemaTable & { readonly columns: SchemaColumn[] }>();
  for (const [
    kind,
    withoutRowid,
    name,
    sql,
    column,
    type,
    required,
    fallback,
    key,
    hidden,
  ] of list) {
    const known = String(name);
    let table = found.get(known);
    if (table === undefined) {
      const of = (wanted: string): { name: string; sql: string }[] =>
        belonging
          .filter(([one, owner]) => one === wanted && owner === name)
          .map(([, , own, text]) => ({ name: String(own), sql: String(text) }));
      table = {
        name: known,
        kind: kind as SchemaTable['kind'],
        sql: String(sql),
        withoutRowid: withoutRowid === 1,
        columns: [],
        indexes: of('index'),
        triggers: of('trigger'),
      };
      found.set(known, table);
    }
    // 1 is a hidden column of a virtual table; 2 and 3 are generated ones.
    if (column === null || hidden === 1) continue;
    table.columns.push({
      name: String(column),
      type: String(type ?? ''),
      required: required === 1,
      fallback: fallback === null ? null : String(fallback),
      key: Number(key),
      generated: hidden === 2 || hidden === 3,
    });
  }
  return [...found.values()];
}

/** How a table is paged. */
export function pagedTable({ name, kind, columns, withoutRowid }: SchemaTable): PagedTable {
  const names = columns.map((column) => column.name);
  if (kind === 'view') return { name, columns: names, key: [], rowid: null };
  if (withoutRowid) {
    const key = columns.filter((column) => column.key > 0).sort((a, b) => a.key - b.key);
    return { name, columns: names, key: key.map((column) => column.name), rowid: null };
  }
  const rowid = rowidName(names);
  return { name, columns: names, key: rowid === null ? [] : [rowid], rowid };
}

effect(() => {
  // Others change it too: whoever comes to look at tables sees those of now.
  if (isOffered('tables') && SHOW_TABLES.has(route.value.view)) void refreshSchema();
});
signedIn.subscribe((yes) => {
  if (yes) return;
  everyTable.value = [];
  schemaKnown.value = false;
  schemaProblem.value = null;
});
