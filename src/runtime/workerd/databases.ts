/** Standalone databases: one Durable Object per name. */

import { checkOptions } from '../../util/check-options.ts';
import { asQuorliteError, badRequest, QuorliteError } from '../../util/error.ts';
import { type Grant, isSyncOnly, readGrant } from '../../wire/access/grant.ts';
import { bearerHeader, type TokenFunction } from '../../wire/access/token-format.ts';
import { type Problem, refusalOf } from '../../wire/problem.ts';
import { STREAM_MEDIA_TYPE, STREAM_PATH } from '../../wire/stream/stream.ts';
import { type Fetcher, nodePath, type ObjectNamespace, STANDALONE } from './contract.ts';
import { forwardToObject, pathBelow } from './forward.ts';
import { INCARNATION_HEADER } from './incarnation.ts';
import { signToken } from './issued-tokens.ts';
import { callObject } from './platform-errors.ts';

/** Throws `BAD_REQUEST` for an invalid name, or one that is reserved for cluster nodes. */
export function databaseOf(namespace: ObjectNamespace, name: string): Fetcher {
  checkObjectName(name);
  return namespace.get(namespace.idFromName(name) as never);
}

/** Throws `BAD_REQUEST` unless a standalone database may have this name. */
export function checkObjectName(name: string): void {
  const problem =
    typeof name !== 'string' || name === ''
      ? 'must be a non-empty string'
      : /^node-\d+$/.test(name)
        ? `"${name}" is reserved for cluster nodes`
        : null;
  if (problem !== null) {
    throw badRequest(`the database name ${problem}`);
  }
}

/** Marks a request that must not create its database. */
export const EXISTING_ONLY = 'quorlite-existing-only';
/** Marks a request that comes from outside the Worker. */
export const FORWARDED = 'quorlite-forwarded';

/**
 * Forwards a request of a client or observer, including WebSocket upgrades, to the standalone database with this name.
 * `basePath` is the path of the URL that the client was given. The database checks the request's token itself.
 *
 * This never creates a database: the response is `NOT_FOUND` unless `connect` has used the name before. It is
 * `BAD_REQUEST` for an invalid name.
 *
 * @example
 * // In a web page: connect(`${location.origin}/db/acme`, { token })
 * return forwardToDatabase(env.QUORLITE, 'acme', request, { basePath: '/db/acme' });
 */
export async function forwardToDatabase(
  namespace: ObjectNamespace,
  name: string,
  request: Request,
  options: { readonly basePath: string },
): Promise<Response> {
  checkOptions('forwardToDatabase', options, ['basePath']);
  return forwardByName(namespace, name, request, { basePath: options.basePath, creates: false });
}

/** With `creates`, any request creates the database, so the name must not come from the request. */
export async function forwardByName(
  namespace: ObjectNamespace,
  name: string,
  request: Request,
  { basePath, creates }: { readonly basePath: string; readonly creates: boolean },
): Promise<Response> {
  try {
    const url = new URL(request.url);
    url.pathname = nodePath(STANDALONE) + pathBelow(url, basePath);
    const forwarded = new Request(url, request);
    forwarded.headers.set(FORWARDED, '1');
    if (!creates) forwarded.headers.set(EXISTING_ONLY, '1');
    return await forwardToObject(databaseOf(namespace, name), forwarded);
  } catch (error) {
    return refusalOf(request, asQuorliteError(error));
  }
}

/**
 * Deletes the standalone database with this name, and everything that its Durable Object stores. The next request for
 * that name gets an empty database, which accepts no token of the deleted one.
 *
 * The token needs the `admin` right. Rejects with the object's error, such as `UNAUTHENTICATED`, or `FORBIDDEN` if the
 * database is protected.
 *
 * @example
 * await deleteDatabase(env.QUORLITE, user.id, { token: env.QUORLITE_SECRET_API });
 */
export async function deleteDatabase(
  namespace: ObjectNamespace,
  name: string,
  options: { readonly token?: string | TokenFunction | undefined } = {},
): Promise<void> {
  checkOptions('deleteDatabase', options, ['token']);
  const given = options.token;
  const token = typeof given === 'function' ? await given({ refused: false }) : given;
  await callDatabase(databaseOf(namespace, name), 'DELETE', '', token);
}

/** Options of `issueToken`: the token's permissions, and the following. */
export interface IssueTokenOptions extends Omit<Grant, 'databases'> {
  /** The database's API secret, usually `env.QUORLITE_SECRET_API`. */
  readonly secret: string;
  /** The token's subject. It identifies the user across renewals, and in the audit log. Default: the database's name, but the `sync` right requires it. */
  readonly user?: string | undefined;
  /** The token's lifetime in milliseconds. It cannot be revoked earlier. Default: 15 minutes. */
  readonly ttlMs?: number | undefined;
}

const DEFAULT_TTL_MS = 900_000;

/**
 * Returns a short-lived JWT that only the standalone database with this name accepts, and creates that database if it
 * does not exist. The token is not stored, and cannot have the `admin` right.
 *
 * **A token with the `observe` right can read the whole database.**
 *
 * Rejects with `BAD_REQUEST` for invalid options, or with `UNAUTHENTICATED` if the database refuses the token.
 *
 * @example
 * const token = await issueToken(env.QUORLITE, user.id, { secret: env.QUORLITE_SECRET_API, rights: ['observe', 'edit'] });
 */
export async function issueToken(
  namespace: ObjectNamespace,
  name: string,
  options: IssueTokenOptions,
): Promise<string> {
  const database = databaseOf(namespace, name);
  const { secret, user = name, ttlMs = DEFAULT_TTL_MS, ...grant } = { ...options };
  if (typeof secret !== 'string' || secret === '')
    throw badRequest("secret must be the database's API secret: set QUORLITE_SECRET_API");
  if (!Number.isSafeInteger(ttlMs) || ttlMs < 1000)
    throw badRequest('ttlMs must be an integer of at least 1000');
  if (readGrant(grant).rights.includes('admin'))
    throw badRequest('an issued token cannot have the admin right');
  // With the default, all users would share one identity.
  if (grant.rights.includes('sync') && !options.user)
    throw badRequest('a token with the sync right needs a user');
  if (readGrant(grant).databases)
    throw badRequest('an issued token opens only the database of its name; remove databases');
  const objectId = String(namespace.idFromName(name));
  // This creates the database if it does not exist.
  const headers = await callDatabase(database, 'GET', '', undefined);
  const incarnation = headers.get(INCARNATION_HEADER) ?? '';
  const iat = Date.now() / 1000;
  const claims = { sub: user, iat, exp: iat + ttlMs / 1000, quorlite: grant };
  const token = await signToken(secret, { objectId, incarnation }, claims);
  // Either request only checks the token. The `sync` right does not reach the second.
  if (isSyncOnly(grant)) await callDatabase(database, 'POST', STREAM_PATH, token);
  else await callDatabase(database, 'GET', '/v1/whoami', token);
  return token;
}

/** Returns the headers of the response, or throws the database's error. */
async function callDatabase(
  database: Fetcher,
  method: string,
  path: string,
  token: string | undefined,
): Promise<Headers> {
  const response = await callObject(database, `http://localhost${nodePath(STANDALONE)}${path}`, {
    method,
    headers: {
      ...(token !== undefined && { authorization: bearerHeader(token) }),
      ...(path === STREAM_PATH && { 'content-type': STREAM_MEDIA_TYPE }),
    },
  });
  const body = await response.text();
  if (response.ok) return response.headers;
  const { code, detail, outcome, retryable, hint } = JSON.parse(body) as Problem;
  throw new QuorliteError(code, detail, { outcome, retryable, hint });
}
