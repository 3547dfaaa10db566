/** The database schema. It uses stale reads, so it is available without a quorum. */

import { computed, effect, type ReadonlySignal, type Signal, signal } from '@preact/signals';
import type { Problem, QueryResponse } from '../logic/api-types.ts';
import { type PagedTable, rowidName } from '../logic/keyset.ts';
import { isOffered, mayUse } from './rights.ts';
import { route, type View } from './route.ts';
import { problemIn, send, signedIn } from './session.ts';

export interface SchemaColumn {
  readonly name: string;
  /** The declared type, or ''. */
  readonly type: string;
  readonly required: boolean;
  /** The default value, as SQL. */
  readonly fallback: string | null;
  /** The 1-based position in the primary key, or 0. */
  readonly key: number;
  readonly generated: boolean;
}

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

/**
 * The tables that the token may read, and all views: only the node knows which tables a view reads.
 */
export const tables: ReadonlySignal<readonly SchemaTable[]> = computed(() =>
  everyTable.value.filter(({ name, kind }) => kind === 'view' || mayUse(name, 'read')),
);

export const schemaProblem: Signal<Problem | null> = signal(null);

export const schemaKnown: Signal<boolean> = signal(false);

/** Column names by table. */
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

const INDEXES_AND_TRIGGERS = `SELECT json_array(type, tbl_name, name, sql) AS line FROM sqlite_schema
WHERE type IN ('index', 'trigger') AND sql IS NOT NULL ORDER BY name`;

/** Aggregates the result into one row, because a token may have a low row limit. */
async function queryRows(lines: string): Promise<Row[]> {
  const sql = `SELECT json_group_array(json(line)) FROM (${lines})`;
  const { rows } = await send<QueryResponse>('v1/query', { sql, consistency: 'stale' });
  return JSON.parse(rows[0]![0] as string);
}

export async function refreshSchema(): Promise<void> {
  try {
    const [list, indexesAndTriggers] = await Promise.all([
      queryRows(LIST),
      queryRows(INDEXES_AND_TRIGGERS),
    ]);
    everyTable.value = readTables(list, indexesAndTriggers);
    schemaProblem.value = null;
    schemaKnown.value = true;
  } catch (error) {
    schemaProblem.value = problemIn(error);
  }
}

type Row = readonly (string | number | null)[];

function readTables(list: readonly Row[], indexesAndTriggers: readonly Row[]): SchemaTable[] {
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
        indexesAndTriggers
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
    // `hidden` is 1 for a hidden column of a virtual table, and 2 or 3 for a generated column.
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

/** Chooses the pagination key. */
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
  // Other clients can change the schema, so reload it whenever a view needs it.
  if (isOffered('tables') && SHOW_TABLES.has(route.value.view)) void refreshSchema();
});
signedIn.subscribe((yes) => {
  if (yes) return;
  everyTable.value = [];
  schemaKnown.value = false;
  schemaProblem.value = null;
});
