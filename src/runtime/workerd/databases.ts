/** Standalone databases: one Durable Object per name. */

import { type Problem, refusalOf } from '../../api/problem.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { bearerHeader, type TokenFunction } from '../../wire/token-format.ts';
import { type Fetcher, nodePath, type ObjectNamespace, STANDALONE } from './contract.ts';
import { callObject } from './platform-errors.ts';

/** Throws `BAD_REQUEST` for an invalid name, or one that is reserved for cluster nodes. */
export function databaseOf(namespace: ObjectNamespace, name: string): Fetcher {
  const problem =
    typeof name !== 'string' || name === ''
      ? 'must be a non-empty string'
      : /^node-\d+$/.test(name)
        ? `"${name}" is reserved for cluster nodes`
        : null;
  if (problem !== null) {
    throw new QuorliteError('BAD_REQUEST', `the database name ${problem}`);
  }
  return namespace.get(namespace.idFromName(name) as never);
}

/** Marks a request that must not create its database. */
export const EXISTING_ONLY = 'quorlite-existing-only';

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
  { basePath }: { readonly basePath: string },
): Promise<Response> {
  try {
    const url = new URL(request.url);
    const base = new URL(basePath, url).pathname.replace(/\/$/, '');
    if (!`${url.pathname}/`.startsWith(`${base}/`)) {
      throw new QuorliteError('NOT_FOUND', `the path of the request is not below ${base}`);
    }
    url.pathname = nodePath(STANDALONE) + (url.pathname.slice(base.length) || '/');
    const forwarded = new Request(url, request);
    forwarded.headers.set(EXISTING_ONLY, '1');
    return await callObject(databaseOf(namespace, name), forwarded);
  } catch (error) {
    return refusalOf(request, asQuorliteError(error));
  }
}

/**
 * Deletes the standalone database with this name, and everything that its Durable Object stores. The next request for
 * that name gets an empty database.
 *
 * The token needs the `admin` right. Rejects with the object's error, such as `UNAUTHENTICATED`.
 *
 * @example
 * await deleteDatabase(env.QUORLITE, user.id, { token: env.QUORLITE_SECRET_API });
 */
export async function deleteDatabase(
  namespace: ObjectNamespace,
  name: string,
  options: { readonly token?: string | TokenFunction | undefined } = {},
): Promise<void> {
  const given = options.token;
  const token = typeof given === 'function' ? await given({ refused: false }) : given;
  const response = await callObject(
    databaseOf(namespace, name),
    `http://localhost${nodePath(STANDALONE)}`,
    {
      method: 'DELETE',
      headers: token === undefined ? {} : { authorization: bearerHeader(token) },
    },
  );
  if (response.ok) return;
  const { code, detail, outcome } = (await response.json()) as Problem;
  throw new QuorliteError(code, detail, { outcome });
}
