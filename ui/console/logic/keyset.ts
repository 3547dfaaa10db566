/**
 * How the table browser turns pages: each begins behind the last row of the one before. So a page costs the same
 * wherever it is, and rows that are added or removed meanwhile move nothing.
 */
import type { JsonValue } from '../../kit/values.ts';

/** A table as far as paging needs it. */
export interface PagedTable {
  readonly name: string;
  readonly columns: readonly string[];
  /** Columns or the row id that tell rows apart, in order; empty when nothing does (views). */
  readonly key: readonly string[];
  /** Name under which the row id can be asked for; null when `key` consists of columns. */
  readonly rowid: string | null;
  /** What rows must meet. */
  readonly filter?: PageQuery;
}

/** How rows are ordered. */
export interface Order {
  /** A column; null for the key alone. */
  readonly column: string | null;
  readonly descending: boolean;
}

/** The last row of the page before: the value of the ordering column (if any), then those of the key. */
export type Position = readonly JsonValue[];

/** A statement with its parameters. */
export interface PageQuery {
  readonly sql: string;
  readonly params: JsonValue[];
}

/** An identifier in quotes. */
export function quote(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** What each row begins with: the values that make a position. They are not shown. */
export function positionColumns(table: PagedTable, { column }: Order): string[] {
  return column === null ? [...table.key] : [column, ...table.key];
}

/** The page behind `after`, one row more than `limit` so that it is known whether there are others. */
export function pageQuery(
  table: PagedTable,
  order: Order,
  after: Position | null,
  offset: number,
  limit: number,
): PageQuery {
  const places = positionColumns(table, order);
  const shown = [...places, ...table.columns].map(quote).join(', ');
  const direction = order.descending ? ' DESC' : '';
  const ordered = places.map((name) => quote(name) + direction).join(', ');
  const params = [...(table.filter?.params ?? [])];
  const conditions = table.filter?.sql ? [table.filter.sql] : [];
  let sql = `SELECT ${shown} FROM ${quote(table.name)}`;
  if (after !== null && table.key.length > 0) {
    conditions.push(behind(places, after, order.descending, params));
  }
  if (conditions.length > 0) sql += ` WHERE ${conditions.join(' AND ')}`;
  if (ordered !== '') sql += ` ORDER BY ${ordered}`;
  sql += ` LIMIT ${limit + 1}`;
  if (table.key.length === 0 && offset > 0) sql += ` OFFSET ${offset}`;
  return { sql, params };
}

/**
 * Rows behind a position: (a behind) or (a the same and (b behind or …)). Row values cannot say it, since NULL, which
 * comes first, compares with nothing.
 */
function behind(
  names: readonly string[],
  values: Position,
  descending: boolean,
  params: JsonValue[],
): string {
  const [name, ...others] = names;
  const value = values[0] ?? null;
  const column = quote(name!);
  const rest =
    others.length === 0 ? null : () => behind(others, values.slice(1), descending, params);
  let further: string;
  if (value === null) further = descending ? '0' : `${column} IS NOT NULL`;
  else {
    params.push(value);
    further = descending ? `(${column} < ? OR ${column} IS NULL)` : `${column} > ?`;
  }
  if (rest === null) return further;
  if (value === null) return `(${further} OR (${column} IS NULL AND ${rest()}))`;
  params.push(value);
  return `(${further} OR (${column} = ? AND ${rest()}))`;
}

/** A name for the row id that no column hides; null when all are taken. */
export function rowidName(columns: readonly string[]): string | null {
  const taken = new Set(columns.map((name) => name.toLowerCase()));
  return ['rowid', '_rowid_', 'oid'].find((name) => !taken.has(name)) ?? null;
}
