/**
 * The scope of a request: its token and the tables that it may access. A scope is a string with the
 * id of the stored token, if any, followed by a `TableScope` as JSON if the token is restricted
 * or has only the `edit` right.
 */

import { foldCase } from '../../sql/names.ts';
import { covers, editsOnly, type Grant, isRestricted } from './grant.ts';

/**
 * Case-folded names and patterns. Every scope is limited to statements about rows. `reason`, from
 * feature level 3, means that the token could not change the schema without its lists either.
 */
export type TableScope = readonly [
  written: readonly string[],
  onlyRead: readonly string[],
  reason?: 'rows',
];

/** The encoded scope of a write with the `edit` right on all tables. */
export const ROWS_ONLY = '[["*"],[],"rows"]';

/** The encoded `TableScope` of a grant's writes; '' if they are not limited. */
export function writtenTablesOf(grant: Grant): string {
  const scope = tableScopeOf(grant);
  if (!editsOnly(grant)) return scope ? JSON.stringify(scope) : '';
  return scope ? JSON.stringify([...scope, 'rows']) : ROWS_ONLY;
}

/** Returns null if the grant allows all tables. */
export function tableScopeOf(grant: Grant): TableScope | null {
  const { tables = [], readTables = [] } = grant;
  if (!isRestricted(grant) || tables.includes('*')) return null;
  return [tables.map(foldCase), readTables.map(foldCase)];
}

/** The `TableScope` part of a scope; '' if it has none. */
export function tablesPart(scope: string): string {
  const at = scope.indexOf('[');
  return at < 0 ? '' : scope.slice(at);
}

/**
 * The schema table is always readable. Other system tables are never accessible, because they
 * reveal data of all tables.
 */
export function mayTouch([written, onlyRead]: TableScope, table: string, writes: boolean): boolean {
  const name = foldCase(table);
  if (/^(sqlite|quorlite)_/.test(name)) return !writes && /^sqlite_(master|schema)$/.test(name);
  return covers(written, name) || (!writes && covers(onlyRead, name));
}
