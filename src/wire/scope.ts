/**
 * How a request says whose it is and which tables it may touch. A scope is a text: the id of a stored token, if any, then as JSON, if
 * it is narrowed, the tables that it may write and those that it may read.
 */
import { covers, type Grant, isNarrowed } from './grant.ts';
import { folded } from './sql-names.ts';

/** Folded names and patterns. */
export type TableScope = readonly [written: readonly string[], onlyRead: readonly string[]];

/** The tables of a grant; null when all of SQL is open to it. */
export function tableScopeOf(grant: Grant): TableScope | null {
  const { tables = [], readTables = [] } = grant;
  if (!isNarrowed(grant) || tables.includes('*')) return null;
  return [tables.map(folded), readTables.map(folded)];
}

/** The part of a scope that names tables; '' when it has none. */
export function tablesPart(scope: string): string {
  const at = scope.indexOf('[');
  return at < 0 ? '' : scope.slice(at);
}

/** Whether a table is open. The schema is to everybody; SQLite's and our other tables tell of all, and are to nobody. */
export function mayTouch([written, onlyRead]: TableScope, table: string, writes: boolean): boolean {
  const name = folded(table);
  if (/^(sqlite|quorlite)_/.test(name)) return !writes && /^sqlite_(master|schema)$/.test(name);
  return covers(written, name) || (!writes && covers(onlyRead, name));
}
