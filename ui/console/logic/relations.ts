/** Resolves foreign keys to the tables and columns at both of their ends. */
import { foldCase } from '../../../src/sql/names.ts';
import type { SchemaColumn, SchemaTable } from '../state/schema.ts';
import { validationError } from './cells.ts';
import { type Filter, filterFor } from './filters.ts';
import type { Cells } from './row-changes.ts';

export interface End {
  readonly table: SchemaTable;
  readonly columns: readonly SchemaColumn[];
}

export interface Relation {
  readonly child: End;
  readonly parent: End;
  readonly onDelete: string;
}

/** Leaves out keys whose parent is missing from `tables` or lacks the columns. */
export function relationsOf(tables: readonly SchemaTable[]): Relation[] {
  const byName = new Map(tables.map((table) => [foldCase(table.name), table]));
  return tables.flatMap((table) =>
    table.foreignKeys.flatMap(({ parent: name, from, to, onDelete }) => {
      const target = byName.get(foldCase(name));
      if (target === undefined) return [];
      const primary = target.columns.filter(({ key }) => key > 0).sort((a, b) => a.key - b.key);
      const child = { table, columns: columnsNamed(table, from) };
      const parent = { table: target, columns: to.length > 0 ? columnsNamed(target, to) : primary };
      const isComplete = [child, parent].every(({ columns }) => columns.length === from.length);
      return isComplete ? [{ child, parent, onDelete }] : [];
    }),
  );
}

function columnsNamed({ columns }: SchemaTable, names: readonly string[]): SchemaColumn[] {
  return names.flatMap((name) => columns.filter((one) => foldCase(one.name) === foldCase(name)));
}

/** The filters that select a row's related rows at `to`. Null if the row has no complete key. */
export function filtersAlong(from: End, to: End, cells: Cells): Filter[] | null {
  const filters: Filter[] = [];
  for (const [i, { name }] of from.columns.entries()) {
    const cell = cells.get(name);
    if (!cell || cell.kind === 'null' || cell.longBytes || validationError(cell)) return null;
    filters.push(filterFor(to.columns[i]!, cell));
  }
  return filters;
}

/** Such as `orders (customer_id)`. */
export function endText({ table, columns }: End): string {
  return `${table.name} (${columns.map(({ name }) => name).join(', ')})`;
}
