/** A token's permissions (rights, restrictions and limits) and their validation. */

import { foldCase } from '../../sql/names.ts';
import { didYouMean } from '../../util/did-you-mean.ts';
import { badRequest } from '../../util/error.ts';
import { isDatabaseName, MAIN, REHEARSAL_PREFIX } from '../databases.ts';
import type { Role } from '../module-operation.ts';
import * as Since from '../since.ts';

/**
 * A right of a token. Apart from `sync`, every right includes `read`, and `admin` includes all rights. `edit` inserts, updates and deletes rows,
 * and is part of `write`. `observe` lets an observer replicate the whole database. `pages` lets a drop-in driver commit changed
 * pages, which no constraint or step limit checks. It includes `write` and `observe`.
 *
 * `sync` lets the subject of a JWT pull its shared rows and call actions. It includes no other right, and no other includes it.
 */
export type Right = Role | 'edit' | 'observe' | 'pages' | 'sync';

/** The rights of stored tokens. */
export const RIGHTS: readonly Right[] = ['read', 'edit', 'write', 'observe', 'pages', 'admin'];

export const JWT_RIGHTS: readonly Right[] = /* @__PURE__ */ RIGHTS.concat('sync');

const RIGHT_LEVELS: { readonly [right in Right]?: number } = {
  edit: Since.editRight,
  pages: Since.pageCommits,
};

/** The restriction lists, with their descriptions. */
export const SCOPES = {
  tables: 'Tables that the token can use',
  readTables: 'Tables that the token can only read',
  caches: 'Caches that the token can use',
  topics: 'Topics that the token can use',
  counters: 'Counters that the token can use',
  locks: 'Locks that the token can use',
} as const;

/** Each node enforces these separately. */
export const TOKEN_LIMITS = [
  'readsPerSecond',
  'writesPerSecond',
  'callsPerSecond',
  'rows',
  'bytes',
  'timeMs',
  'concurrency',
  'connections',
  'sessions',
  'liveQueries',
  'transactions',
  'writeSteps',
] as const;

/** The modes that a token can give to transactions that state none. */
export const BEGIN_MODES = ['immediate', 'concurrent'] as const;

/** The name of a list that restricts a token, such as `tables`. */
export type ScopeName = keyof typeof SCOPES;

/** Rate limits and quotas of a token, by name. Each is a positive integer, and each node enforces it separately. */
export type TokenLimits = { readonly [name in (typeof TOKEN_LIMITS)[number]]?: number | undefined };

/**
 * The permissions of a token: its rights, restrictions and limits. The restrictions are the lists `tables`, `readTables`, `caches`,
 * `topics`, `counters` and `locks`. A token with any of these lists can access only what they name. A name that ends in `*`
 * matches every name with that prefix.
 */
export interface Grant extends Readonly<Partial<Record<ScopeName, readonly string[] | undefined>>> {
  /** One or more rights. */
  readonly rights: readonly Right[];
  /**
   * The databases that the token opens: names, or prefixes that end in `*`. Only `main` and `*` match `main`. A stored token's
   * name must exist, and does not match a later database of that name. Default: only `main`. Not allowed with `admin`, which opens all.
   */
  readonly databases?: readonly string[] | undefined;
  /** Rate limits and quotas. */
  readonly limits?: TokenLimits | undefined;
  /** The mode of transactions that state none, such as a plain `BEGIN`. Default: deferred, and immediate for `db.begin()`. */
  readonly begin?: (typeof BEGIN_MODES)[number] | undefined;
}

export const SCOPE_NAMES: readonly ScopeName[] = Object.keys(SCOPES) as ScopeName[];

/** Maximum JSON length of a grant. Its tables are written to the log with every write. */
const MAX_GRANT_LENGTH = 4096;

export function hasRight(grant: Grant, right: Right): boolean {
  const { rights } = grant;
  if (right === 'sync' || isSyncOnly(grant)) return rights.includes(right);
  if (right === 'edit' && rights.includes('write')) return true;
  if (right !== 'admin' && rights.includes('pages')) return true;
  return right === 'read' || rights.includes(right) || rights.includes('admin');
}

/** A right of `grant` beyond the `most` that a JWT may have. An action can do nothing that SQL with `write` cannot. */
export function surplusRight(grant: Grant, most: readonly Right[]): Right | undefined {
  const has = (right: Right): boolean => hasRight({ rights: most }, right);
  return grant.rights.find((right) => !has(right) && !(right === 'sync' && has('write')));
}

export function isSyncOnly({ rights }: Grant): boolean {
  return rights[0] === 'sync' && rights.every((right) => right === 'sync');
}

/** Whether the grant may write rows, but not change the schema or use modules that write. */
export function editsOnly(grant: Grant): boolean {
  return hasRight(grant, 'edit') && !hasRight(grant, 'write');
}

/** Whether the grant has any restriction list. */
export function isRestricted(grant: Grant): boolean {
  return SCOPE_NAMES.some((name) => grant[name] !== undefined);
}

/** Whether any pattern matches `name`. */
export function covers(patterns: readonly string[] | undefined, name: string): boolean {
  return patterns !== undefined && (patterns.includes(name) || coversAll(patterns, name));
}

/** Whether the patterns match every name that starts with `prefix`. */
export function coversAll(patterns: readonly string[] | undefined, prefix: string): boolean {
  return (patterns ?? []).some((one) => one.endsWith('*') && prefix.startsWith(one.slice(0, -1)));
}

/** Whether the grant includes a database of this name. */
export function coversDatabase(grant: Grant, name: string): boolean {
  const { databases = [MAIN] } = grant;
  return hasRight(grant, 'admin') || databases.includes(name) || coversByPrefix(grant, name);
}

/** A tenant's prefix, such as `ma*` or `_*`, matches neither `main` nor the temporary forks of other tenants. */
export function coversByPrefix({ databases = [] }: Grant, name: string): boolean {
  const isReserved = name === MAIN || name.startsWith(REHEARSAL_PREFIX);
  return isReserved ? databases.includes('*') : coversAll(databases, name);
}

/** Validates an untrusted grant, for a log entry of this feature level, or else for a JWT. Throws `BAD_REQUEST`. */
export function readGrant(given: unknown, entryLevel?: number): Grant {
  const level = entryLevel ?? Infinity;
  const fields = [
    'rights',
    ...SCOPE_NAMES,
    'limits',
    ...(level >= Since.tokenBeginMode ? ['begin'] : []),
    ...(level >= Since.databases ? ['databases'] : []),
  ];
  const grant = withFields<Grant>(given, 'a token', fields);
  const { rights, limits = {} } = grant;
  const all = entryLevel === undefined ? JWT_RIGHTS : RIGHTS;
  const known = all.filter((right) => level >= (RIGHT_LEVELS[right] ?? 0));
  if (
    !Array.isArray(rights) ||
    rights.length === 0 ||
    !rights.every((one) => known.includes(one))
  ) {
    throw badRequest(`rights is a list of one or more of ${known.join(', ')}`);
  }
  for (const name of SCOPE_NAMES) checkNames(name, grant[name]);
  if (grant.databases !== undefined) checkDatabases(grant);
  checkLimits(limits, level);
  if (grant.begin !== undefined && !BEGIN_MODES.includes(grant.begin))
    throw badRequest(`begin must be ${BEGIN_MODES.join(' or ')}`);
  if (hasRight(grant, 'observe') && (isRestricted(grant) || limits.rows || limits.bytes)) {
    throw badRequest(
      'admin and observe reach the whole database: they cannot be narrowed, nor limited in rows or bytes',
    );
  }
  if (hasRight(grant, 'sync') && (isRestricted(grant) || limits.rows))
    throw badRequest('sync cannot be combined with lists or limits.rows');
  if (JSON.stringify(grant).length > MAX_GRANT_LENGTH)
    throw badRequest(`the lists of a token have up to ${MAX_GRANT_LENGTH} characters: use PREFIX*`);
  checkReadTables(grant);
  return grant;
}

/**
 * The lists are additive. Using `readTables` as an exception to `tables` would grant more than
 * intended.
 */
function checkReadTables({ rights, tables = [], readTables = [] }: Grant): void {
  const written = rights.includes('write') || rights.includes('edit') ? tables.map(foldCase) : [];
  const both = readTables.find((name) => covers(written, foldCase(name)));
  if (both === undefined) return;
  throw badRequest(
    `tables lets it write ${both}, and readTables takes nothing away: narrow tables`,
  );
}

function checkDatabases({ rights, databases }: Grant): void {
  const isPattern = (one: unknown): boolean =>
    typeof one === 'string' && isDatabaseName(one.replace(/\*$/, '_'));
  if (!Array.isArray(databases) || databases.length === 0 || !databases.every(isPattern))
    throw badRequest('databases must list one or more database names, or prefixes that end in *');
  if (rights.includes('admin'))
    throw badRequest('the admin right opens every database; remove databases, or grant write');
}

function checkNames(list: ScopeName, names: unknown = []): void {
  const isName = (name: unknown): boolean => typeof name === 'string' && /^[^*]*.$/s.test(name);
  if (Array.isArray(names) && names.every(isName)) return;
  throw badRequest(`${list} is a list of names, in which * may stand at the end only`);
}

function checkLimits(given: unknown, level: number): void {
  const known = TOKEN_LIMITS.filter((name) => level >= Since.longWrites || name !== 'writeSteps');
  const limits = withFields<TokenLimits>(given, 'limits', known);
  for (const [name, value = 1] of Object.entries(limits)) {
    if (!Number.isSafeInteger(value) || value < 1) {
      throw badRequest(`limits.${name} is a whole number from 1 on`);
    }
  }
}

function withFields<T>(given: unknown, what: string, known: readonly string[]): T {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw badRequest(`${what} is described by an object`);
  }
  const unknown = Object.keys(given).find((name) => !known.includes(name));
  if (unknown === undefined) return given as T;
  const name = unknown.slice(0, 64);
  throw badRequest(`${what} has no field ${JSON.stringify(name)}${didYouMean(name, known)}`);
}
