/** Which views, tables and buttons the console offers to a token. The node checks each request all the same. */
import {
  coversAll,
  type Grant,
  hasRight,
  isNarrowed,
  type Right,
  type ScopeName,
} from '../../../src/wire/grant.ts';
import { mayTouch, tableScopeOf } from '../../../src/wire/scope.ts';
import type { View } from './route.ts';
import { holder } from './session.ts';

const NOTHING: Grant = { rights: [], tables: [] };

function grant(): Grant {
  return holder.value ?? NOTHING;
}

/** Whether the token has a right. */
export function may(right: Right): boolean {
  return hasRight(grant(), right);
}

/** Whether it reaches all of SQL. */
export function hasAllTables(): boolean {
  return tableScopeOf(grant()) === null;
}

/** Whether it may make tables. */
export function mayChangeSchema(): boolean {
  return may('write') && hasAllTables();
}

/** Whether it may read, or write, a table. */
export function mayUse(table: string, right: 'read' | 'write'): boolean {
  const scope = tableScopeOf(grant());
  return may(right) && (scope === null || mayTouch(scope, table, right === 'write'));
}

/** The names and patterns that it has of a kind. */
export function granted(list: ScopeName): readonly string[] {
  return isNarrowed(grant()) ? (grant()[list] ?? []) : ['*'];
}

/** Whether it may list the names that begin so. */
export function mayList(list: ScopeName, prefix: string = ''): boolean {
  return coversAll(granted(list), prefix);
}

/** The beginnings by which it may list. */
export function prefixesOf(list: ScopeName): string[] {
  if (mayList(list)) return [''];
  return granted(list).flatMap((name) => (name.endsWith('*') ? [name.slice(0, -1)] : []));
}

/** So many rows, or as many as one answer to it may have. */
export function rowsAllowed(wanted: number): number {
  return Math.min(wanted, grant().limits?.rows ?? wanted);
}

/** Whether a view has anything for it. */
export function isOffered(view: View): boolean {
  const hasTables = granted('tables').length + granted('readTables').length > 0;
  const isBounded = Boolean(grant().limits?.rows ?? grant().limits?.bytes);
  switch (view) {
    case 'cluster':
    case 'metrics':
      return true;
    case 'sql':
    case 'tables':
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
      return !isNarrowed(grant()) && !isBounded;
    case 'backup':
      return hasTables && !isBounded;
    case 'tokens':
      return may('admin');
  }
}
