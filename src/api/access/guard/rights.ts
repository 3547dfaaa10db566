/**
 * The rights that writes require, and the scope checks for caches, topics, counters and locks. An
 * operation without a rule is refused.
 */

import { callsOf } from '../../../state-machine/validation/well-formed.ts';
import { QuorliteError } from '../../../util/error.ts';
import {
  covers,
  coversAll,
  type Grant,
  hasRight,
  isRestricted,
  type Right,
  type ScopeName,
} from '../../../wire/access/grant.ts';
import { tableScopeOf } from '../../../wire/access/scope.ts';
import { changesOwnRecord, LIST as LIST_DATABASES } from '../../../wire/modules/databases.ts';
import { moduleOperation } from '../../../wire/modules/operations.ts';
import { FIRST_MODULE_CODE, hasCalls, isImport, isUserWrite, Op } from '../../../wire/operation.ts';
import { decodeOperation } from '../../../wire/operation-reader.ts';
import { isUnlimitedPart } from '../../../wire/page-commit.ts';

/** The scope list that must cover the first argument of each module's operations. */
const LISTS: readonly (readonly [RegExp, ScopeName])[] = [
  [/^(volatile\.)?cache\./, 'caches'],
  [/^topics\./, 'topics'],
  [/^counters\./, 'counters'],
  [/^locks\./, 'locks'],
];
/** Operations whose first argument is a name prefix. */
const BY_PREFIX = /\.(list|groups)$/;
/** Operations whose statements the state machine checks against the command's scope. */
const EDIT_OPS: readonly number[] = [
  Op.execute,
  Op.txn,
  Op.batch,
  Op.upload,
  Op.connection,
  Op.openSession,
  Op.closeSession,
];

export function checkRight(grant: Grant, right: Right): void {
  if (hasRight(grant, right)) return;
  const needed = right === 'edit' ? 'write right, or edit for rows only' : `${right} right`;
  throw new QuorliteError(
    'FORBIDDEN',
    `this operation requires the ${needed}; the token has ${grant.rights.join(', ')}`,
    { hint: right === 'sync' ? "use a user's JWT with the scope quorlite:sync" : undefined },
  );
}

/** The error for an operation that cannot be restricted to a scope. */
export function forbiddenWhenRestricted(what: string, hint?: string): QuorliteError {
  return new QuorliteError('FORBIDDEN', `${what} is not available to a restricted token`, { hint });
}

/** The right that an encoded operation requires. Module calls inside it may require more. */
export function rightFor(operation: Uint8Array): Right {
  const [code = 0, flags = 0] = operation;
  if (code >= FIRST_MODULE_CODE) return rightForCall(code);
  if (code === Op.migrate || code === Op.share) return 'write';
  if (isUserWrite(code)) return 'sync';
  if (code === Op.pages) return isUnlimitedPart(operation) ? 'admin' : 'pages';
  return EDIT_OPS.includes(code) && !(code === Op.txn && isImport(flags)) ? 'edit' : 'admin';
}

/** Throws `FORBIDDEN`. Table scopes are checked later, when the operation is applied. */
export function checkWrite(grant: Grant, operation: Uint8Array): void {
  if (hasRight(grant, 'admin')) return;
  checkRight(grant, rightFor(operation));
  // Its result is one blob, to which a token's limit of rows cannot apply.
  if (operation[0] === Op.upload) checkRight(grant, 'observe');
  if (operation[0] === Op.migrate && tableScopeOf(grant))
    throw forbiddenWhenRestricted('a migration');
  if (operation[0] === Op.share && isRestricted(grant)) throw forbiddenWhenRestricted('share');
  const narrowed = hasCalls(operation, 0) && isRestricted(grant);
  for (const [name, params] of callsIn(operation)) {
    checkRight(grant, rightForCall(name));
    if (narrowed) checkCall(grant, name, params);
  }
}

/** Throws `FORBIDDEN` unless the grant could put the module operation into a `txn`. */
export function checkTransactionCall(
  grant: Grant,
  { sql: name, params }: { readonly sql: string; readonly params?: unknown },
): void {
  checkRight(grant, rightForCall(name));
  if (isRestricted(grant)) checkCall(grant, name, params);
}

/** Names and arguments of the module calls in an encoded operation. Throws `BAD_REQUEST`. */
export function callsIn(operation: Uint8Array): (readonly [string, unknown])[] {
  if (!hasCalls(operation, 0)) return [];
  if (operation[0]! < FIRST_MODULE_CODE) {
    return callsOf(operation).flatMap(({ call, sql, params }) => (call ? [[sql, params]] : []));
  }
  const decoded = decodeOperation(operation);
  return decoded.op === 'call' ? [[moduleOperation(decoded.code)?.name ?? '', decoded.params]] : [];
}

/** Throws `FORBIDDEN` unless a restricted grant covers the target of a module call. */
export function checkCall(grant: Grant, operation: string, params: unknown): void {
  const list = LISTS.find(([names]) => names.test(operation))?.[1];
  if (list === undefined)
    throw forbiddenWhenRestricted(moduleOperation(operation)?.name ?? 'this operation');
  const first: unknown = Array.isArray(params) ? params[0] : null;
  const name = typeof first === 'string' ? first : '';
  if (name === '' || BY_PREFIX.test(operation)) {
    if (coversAll(grant[list], name)) return;
    throw forbiddenWhenRestricted(
      `a list of all ${list}`,
      'list by a prefix that the token grants as PREFIX*',
    );
  }
  if (covers(grant[list], name) || (list === 'locks' && isLockOfCache(grant, name))) return;
  const shown = JSON.stringify(name.slice(0, 256));
  throw new QuorliteError('FORBIDDEN', `${shown} is not among the ${list} of this token`);
}

/** Any call that goes through the log requires at least `write`. */
function rightForCall(called: number | string): Right {
  const operation = moduleOperation(called);
  // The list is filtered by token only when it is sent as a read.
  if (operation === undefined || operation === LIST_DATABASES) return 'admin';
  if (changesOwnRecord(operation.code)) return 'pages';
  return operation.role === 'admin' ? 'admin' : 'write';
}

/** `getOrSet` takes the lock `cache LENGTH NAME KEY`. */
function isLockOfCache({ caches }: Grant, key: string): boolean {
  const [, length, rest] = /^cache (\d+) (.*)$/s.exec(key) ?? [];
  return rest !== undefined && covers(caches, rest.slice(0, Number(length)));
}
