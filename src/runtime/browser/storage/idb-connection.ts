/**
 * A connection to IndexedDB that can be reopened. Browsers close connections when the site's data is cleared, but Safari
 * also does when its storage process exits. A random marker in the database tells the two apart, even if another tab
 * has created the database again.
 */
import { QuorliteError } from '../../../util/error.ts';
import { isSuspended, whileActive } from '../page-lifecycle.ts';

export const VERSION = 1;
export const MARKER = 'incarnation';
/**
 * The pause before each attempt. Safari's storage process may still be starting, and Chromium can crash if a database is
 * opened while it clears the site's data.
 */
const REOPEN_PAUSES_MS = [300, 500, 2000];

/** Where a database stores its marker. */
export interface MarkerRow {
  readonly store: string;
  readonly key: string | IDBKeyRange;
}

export class IdbConnection {
  /** Called when the browser closes the connection. */
  onLost: () => void = () => {};
  db!: IDBDatabase;
  /** The expected marker, which the caller of `open` sets. */
  marker: unknown;
  readonly #row: MarkerRow;
  readonly #transactions: Set<IDBTransaction> = new Set();
  #isClosed = false;
  #reopening: Promise<boolean> | null = null;

  /** Opens or creates the database. When `released` aborts, the connection closes and aborts its transactions. */
  static async open(
    name: string,
    stores: readonly string[],
    row: MarkerRow,
    released?: AbortSignal,
  ): Promise<IdbConnection> {
    const request = indexedDB.open(name, VERSION);
    request.onupgradeneeded = () => {
      for (const store of stores) request.result.createObjectStore(store);
    };
    const connection = new IdbConnection(await resultOfOpening(request), row);
    if (released?.aborted) connection.close();
    released?.addEventListener('abort', () => connection.#abort());
    return connection;
  }

  private constructor(db: IDBDatabase, row: MarkerRow) {
    this.#row = row;
    this.#use(db);
  }

  transaction(
    stores: readonly string[],
    mode?: IDBTransactionMode,
    options?: IDBTransactionOptions,
  ): IDBTransaction {
    const transaction = this.db.transaction(stores, mode, options);
    this.#transactions.add(transaction);
    for (const type of ['complete', 'abort'])
      transaction.addEventListener(type, () => this.#transactions.delete(transaction));
    return transaction;
  }

  /** The unfinished transactions of a suspended page would block those of other pages. */
  #abort(): void {
    for (const transaction of this.#transactions) abort(transaction);
    this.close();
  }

  readMarker(transaction: IDBTransaction): IDBRequest {
    return transaction.objectStore(this.#row.store).get(this.#row.key);
  }

  /** Adopts the stored marker, or stores one. There may be none on a full disk, where the database must still open. */
  shareMarker(): Promise<void> {
    return new Promise((resolve) => {
      const { store } = this.#row;
      const transaction = this.transaction([store], 'readwrite');
      const request = this.readMarker(transaction);
      const fresh = randomMarker();
      request.onsuccess = () => request.result ?? transaction.objectStore(store).put(fresh, MARKER);
      transaction.oncomplete = () => {
        this.marker = request.result ?? fresh;
        resolve();
      };
      transaction.onabort = () => resolve();
    });
  }

  #use(db: IDBDatabase): void {
    this.db = db;
    db.onclose = () => this.onLost();
    // The database is being deleted.
    db.onversionchange = () => this.close();
  }

  /** Probes the connection, because its `close` event may still be pending. */
  async isOpen(): Promise<boolean> {
    try {
      await resultOf(this.readMarker(this.transaction([this.#row.store])));
      return true;
    } catch {
      return false;
    }
  }

  /** Resolves with false if the marker has changed, or after `close`. Rejects if IndexedDB stays unavailable. */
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
    const db = await resultOfOpening(request).catch((error) =>
      this.#isClosed ? null : Promise.reject(error),
    );
    if (db === null) return false;
    let isSame = false;
    try {
      const found = await resultOf(this.readMarker(db.transaction(this.#row.store)));
      isSame = found !== undefined && found === this.marker && !this.#isClosed;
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

export function randomMarker(): string {
  return crypto.getRandomValues(new Uint32Array(4)).join();
}

export function resultOf<T>(request: IDBRequest<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error ?? new Error('the request failed'));
  });
}

/**
 * A page that is suspended while it creates or upgrades a database blocks all other requests to open or delete that database.
 * It therefore abandons an upgrade that has begun, and WebKit aborts a later one. Chromium does not, but it evicts a cached
 * page when another one requests its Web Lock. No request waits for that lock, which a frozen page may hold.
 */
export function resultOfOpening(request: IDBOpenDBRequest): Promise<IDBDatabase> {
  const stopWatching = whileActive(() => () => {
    if (isSuspended()) abandon(request);
  });
  const result = resultOf(request).finally(stopWatching);
  globalThis.navigator?.locks?.request('quorlite:opening', () => result).catch(() => {});
  return result;
}

/** WebKit does not end a committed upgrade until the page has handled its `success` event or closed the connection. */
function abandon(request: IDBOpenDBRequest): void {
  abort(request.transaction);
  if (request.readyState === 'done') request.result?.close();
}

function abort(transaction: IDBTransaction | null): void {
  try {
    transaction?.abort();
  } catch {
    // It is already committing.
  }
}

/** Deletes the database once all its connections have closed. Rejects with `STORAGE_FAILED`. */
export async function deleteIdb(name: string): Promise<void> {
  try {
    await resultOfOpening(indexedDB.deleteDatabase(name));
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
