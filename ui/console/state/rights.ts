/**
 * Decides which views, tables and buttons to show for a token. The node still authorizes each
 * request.
 */

import {
  coversAll,
  coversDatabase,
  type Grant,
  hasRight,
  isRestricted,
  type Right,
  type ScopeName,
} from '../../../src/wire/access/grant.ts';
import { mayTouch, tableScopeOf } from '../../../src/wire/access/scope.ts';
import { MAIN } from '../../../src/wire/databases.ts';
import type { View } from './route.ts';
import { holder } from './session.ts';

const NOTHING: Grant = { rights: [], tables: [] };

function grant(): Grant {
  return holder.value ?? NOTHING;
}

export function may(right: Right): boolean {
  return hasRight(grant(), right);
}

export function mayOpen(database: string): boolean {
  return coversDatabase(grant(), database);
}

export function hasAllTables(): boolean {
  return tableScopeOf(grant()) === null;
}

export function mayChangeSchema(): boolean {
  return may('write') && hasAllTables();
}

export function mayUse(table: string, right: 'read' | 'edit'): boolean {
  const scope = tableScopeOf(grant());
  return may(right) && (scope === null || mayTouch(scope, table, right === 'edit'));
}

/** The token's names and patterns in one scope. */
export function granted(list: ScopeName): readonly string[] {
  return isRestricted(grant()) ? (grant()[list] ?? []) : ['*'];
}

/** Whether the token may list names with this prefix. */
export function mayList(list: ScopeName, prefix: string = ''): boolean {
  return coversAll(granted(list), prefix);
}

/** The prefixes that the token may list. */
export function prefixesOf(list: ScopeName): string[] {
  if (mayList(list)) return [''];
  return granted(list).flatMap((name) => (name.endsWith('*') ? [name.slice(0, -1)] : []));
}

/** Caps `wanted` at the token's row limit. */
export function rowsAllowed(wanted: number): number {
  return Math.min(wanted, grant().limits?.rows ?? wanted);
}

export function isOffered(view: View): boolean {
  const hasTables = granted('tables').length + granted('readTables').length > 0;
  const isBounded = Boolean(grant().limits?.rows ?? grant().limits?.bytes);
  switch (view) {
    case 'cluster':
      return true;
    case 'metrics':
      return mayOpen(MAIN);
    case 'sql':
    case 'tables':
    case 'schema':
    case 'live':
    case 'changes':
      return hasTables;
    case 'caches':
    case 'counters':
    case 'topics':
      return granted(view).length > 0;
    case 'locks':
      return prefixesOf(view).length > 0;
    case 'log':
      return may('observe');
    case 'export':
      return hasTables && !isBounded;
    case 'import':
    case 'sharing':
    case 'backup':
    case 'statements':
    case 'tokens':
      return may('admin');
  }
}
