/**
 * A connection to IndexedDB that can be reopened. Browsers close connections when the site's data is cleared, but Safari
 * also does when its storage process exits. A random marker in the database tells the two apart, even if another tab
 * has created the database again.
 */
import { QuorliteError } from '../../../util/error.ts';

const VERSION = 1;
const MARKER = 'incarnation';
/**
 * The pause before each attempt. Safari's storage process may still be starting, and Chromium can crash if a database is
 * opened while it clears the site's data.
 */
const REOPEN_PAUSES_MS = [300, 500, 2000];

export class IdbConnection {
  /** Called when the browser closes the connection. */
  onLost: () => void = () => {};
  db!: IDBDatabase;
  readonly #store: string;
  /** Null if it could not be stored. */
  readonly #marker: unknown;
  #isClosed = false;
  #reopening: Promise<boolean> | null = null;

  /** Opens or creates the database. `markerStore` is one of `stores`. */
  static async open(
    name: string,
    stores: readonly string[],
    markerStore: string,
  ): Promise<IdbConnection> {
    const request = indexedDB.open(name, VERSION);
    request.onupgradeneeded = () => {
      for (const store of stores) request.result.createObjectStore(store);
    };
    const db = await resultOf(request);
    return new IdbConnection(db, markerStore, await ensureMarker(db, markerStore));
  }

  private constructor(db: IDBDatabase, store: string, marker: unknown) {
    this.#store = store;
    this.#marker = marker;
    this.#use(db);
  }

  #use(db: IDBDatabase): void {
    this.db = db;
    db.onclose = () => this.onLost();
    // The database is being deleted.
    db.onversionchange = () => this.close();
  }

  /** Probes the connection, because its `close` event may still be pending. */
  isOpen(): Promise<boolean> {
    return readMarker(this.db, this.#store).then(
      () => true,
      () => false,
    );
  }

  /** Resolves with false if the data is gone, or after `close`. Rejects if IndexedDB stays unavailable. */
  reopen(): Promise<boolean> {
    return (this.#reopening ??= this.#reopenPatiently().finally(() => (this.#reopening = null)));
  }

  async #reopenPatiently(): Promise<boolean> {
    let failure: unknown;
    for (const ms of REOPEN_PAUSES_MS) {
      if (this.#isClosed) return false;
      await new Promise((resolve) => setTimeout(resolve, ms));
      try {
        return await this.#reopenOnce();
      } catch (error) {
        failure = error;
      }
    }
    throw failure;
  }

  async #reopenOnce(): Promise<boolean> {
    if (this.#isClosed) return false;
    this.db.close();
    const request = indexedDB.open(this.db.name, VERSION);
    request.onupgradeneeded = () => {
      this.#isClosed = true;
      request.transaction!.abort();
    };
    const db = await resultOf(request).catch((error) =>
      this.#isClosed ? null : Promise.reject(error),
    );
    if (db === null) return false;
    let isSame = false;
    try {
      isSame = (await readMarker(db, this.#store)) === this.#marker && !this.#isClosed;
    } finally {
      if (isSame) this.#use(db);
      else db.close();
    }
    return isSame;
  }

  close(): void {
    this.#isClosed = true;
    this.db.close();
  }
}

async function readMarker(db: IDBDatabase, store: string): Promise<unknown> {
  return resultOf(db.transaction(store).objectStore(store).get(MARKER));
}

/** Resolves with null on a full disk, where the database must still open. */
function ensureMarker(db: IDBDatabase, store: string): Promise<unknown> {
  return new Promise((resolve) => {
    const transaction = db.transaction(store, 'readwrite');
    const request = transaction.objectStore(store).get(MARKER);
    const fresh = crypto.getRandomValues(new Uint32Array(4)).join();
    request.onsuccess = () => request.result ?? transaction.objectStore(store).put(fresh, MARKER);
    transaction.oncomplete = () => resolve(request.result ?? fresh);
    transaction.onabort = () => resolve(null);
  });
}

export function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error ?? new Error('the request failed'));
  });
}

/** Deletes the database once all its connections have closed. Rejects with `STORAGE_FAILED`. */
export async function deleteIdb(name: string): Promise<void> {
  try {
    await resultOf(indexedDB.deleteDatabase(name));
  } catch (error) {
    throw idbFailed(name, error);
  }
}

/** Converts an IndexedDB error to `STORAGE_FAILED`. */
export function idbFailed(label: string, error: unknown): QuorliteError {
  if (error instanceof QuorliteError) return error;
  const full = error instanceof Error && error.name === 'QuotaExceededError';
  const message = error instanceof Error ? error.message || error.name : String(error);
  return new QuorliteError('STORAGE_FAILED', `${label}: ${message}`, {
    outcome: 'unknown',
    hint: full
      ? "the browser's quota is full: free some space or request persistent storage; no acknowledged write is lost"
      : "the browser's storage failed: reload the page",
    cause: error,
  });
}
