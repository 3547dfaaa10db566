/** The marker that prevents a member from starting on an observer's data directory. It is stored as `Identity.promise`. */
import { type DatabaseId, MAIN_ID } from '../../wire/databases.ts';

export const OBSERVER_MARKER: string = '{"observer":true}';
/** Observers of releases before 0.6 refuse it, and so cannot mistake one user's rows for a whole database. */
const SHARED_PREFIX = '{"sharedDevice":1';

/** The database of an observer's data. `name` is from its URLs, and absent for `main`. */
export interface ObservedDatabase {
  readonly id: DatabaseId;
  readonly name?: string | undefined;
}

/**
 * The last login that the cluster has accepted for the data (`observer/login.ts`). Releases before 0.8 ignore it, and remove it
 * when they store a checkpoint or change the database. So it never describes another database's rows.
 */
export interface StoredLogin {
  /** Hashes of its URLs, and of its user or token. */
  readonly urls: readonly string[];
  readonly holder: string;
  /** `StreamWelcome.user`. Until the login has connected, the user of the outbox that it found, if any. */
  readonly user?: string | undefined;
  /** For each cluster that was followed with an API secret, a hash of that secret. The latest is last. */
  readonly secrets: readonly (readonly [cluster: string, digest: string])[];
}

/** Releases before 0.4 refuse the marker of another database than `main`. */
export function observerMarker(
  database: ObservedDatabase,
  isShared: boolean = false,
  login?: StoredLogin,
): string {
  if (isShared) return `${SHARED_PREFIX},"database":${JSON.stringify(database)}}`;
  return JSON.stringify({ observer: true, ...(database.id !== MAIN_ID && { database }), login });
}

/** `promise` must be an observer's. */
export function storedLogin(promise: string): StoredLogin | undefined {
  return JSON.parse(promise).login;
}

export function isSharedMarker(promise: string): boolean {
  return promise.startsWith(SHARED_PREFIX);
}

/** Null for the promise of a member. */
export function observedDatabase(promise: string): ObservedDatabase | null {
  if (!promise.startsWith(OBSERVER_MARKER.slice(0, -1)) && !isSharedMarker(promise)) return null;
  return JSON.parse(promise).database ?? { id: MAIN_ID };
}
