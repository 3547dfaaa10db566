/** Standalone databases: one Durable Object per name. */
import { QuorliteError } from '../../wire/error.ts';
import { type Fetcher, nodePath, type ObjectNamespace, STANDALONE } from './contract.ts';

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
  options: { readonly token?: string | undefined } = {},
): Promise<void> {
  const { token } = options;
  const response = await databaseOf(namespace, name).fetch(
    `http://localhost${nodePath(STANDALONE)}`,
    {
      method: 'DELETE',
      headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    },
  );
  if (response.ok) return;
  const { code, detail } = (await response.json()) as { code: string; detail: string };
  throw new QuorliteError(code as QuorliteError['code'], detail);
}
