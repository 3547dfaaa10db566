/**
 * The fencing token of a node's IndexedDB database. A Web Lock cannot stop a node that has lost it from writing, so each
 * node stores a random token when it opens the database, and each of its write transactions checks that token.
 *
 * Releases before 0.7 know no token. They store a marker if there is none, and reopen a closed connection only if their marker
 * is unchanged. A claim deletes the marker, which fences them. A marker that is there again fences the claimant.
 */
import { QuorliteError } from '../../../util/error.ts';
import {
  IdbConnection,
  MARKER,
  randomMarker,
  resultOf,
  resultOfOpening,
  VERSION,
} from './idb-connection.ts';

/** The store of the token. Every write transaction includes it. */
export const OWNER_STORE = 'state';
const OWNER = 'owner';

/** Opens or creates the database, and fences all earlier owners. The caller must hold its lock until `released` aborts. */
export async function openAsOwner(
  name: string,
  stores: readonly string[],
  released?: AbortSignal,
): Promise<IdbConnection> {
  // The first value in this range is the marker if there is one, and otherwise the token.
  const key = IDBKeyRange.bound(MARKER, OWNER);
  const open = (): Promise<IdbConnection> =>
    IdbConnection.open(name, stores, { store: OWNER_STORE, key }, released);
  let connection = await open();
  try {
    const state = connection.transaction([OWNER_STORE]).objectStore(OWNER_STORE);
    const [found, token, rows] = await Promise.all(
      [state.get(key), state.get(OWNER), state.count()].map((request) => resultOf(request)),
    );
    const wasOfEarlierRelease = rows > 0 && (token === undefined || found !== token);
    if (wasOfEarlierRelease) {
      connection.close();
      await closeOtherConnections(name);
      connection = await open();
    }
    // On a full disk, the database must still open. Deleting the token needs no space, and also fences its owner.
    connection.marker = found;
    if (!(await claim(connection, key, randomMarker()))) await claim(connection, key, undefined);
    return connection;
  } catch (error) {
    connection.close();
    throw error;
  }
}

/** Resolves with whether the token was stored. */
function claim(
  connection: IdbConnection,
  key: IDBKeyRange,
  token: string | undefined,
): Promise<boolean> {
  return new Promise((resolve) => {
    const transaction = connection.transaction([OWNER_STORE], 'readwrite');
    transaction.oncomplete = () => {
      connection.marker = token;
      resolve(true);
    };
    transaction.onabort = () => resolve(false);
    const state = transaction.objectStore(OWNER_STORE);
    state.delete(key);
    if (token !== undefined) state.put(token, OWNER);
  });
}

/** Every release closes its connection when an upgrade begins. The upgrade is aborted, so that they can open the database later. */
async function closeOtherConnections(name: string): Promise<void> {
  const request = indexedDB.open(name, VERSION + 1);
  request.onupgradeneeded = () => request.transaction!.abort();
  await resultOfOpening(request).catch(() => {});
}

export function notOwner(label: string): QuorliteError {
  return new QuorliteError('STORAGE_FAILED', `${label}: another tab has taken over the storage`, {
    outcome: 'unknown',
    hint: 'reload the page; no acknowledged write is lost',
  });
}
