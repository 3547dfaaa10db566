/**
 * Detects that the site's data was cleared under a running node. The node's files then vanish, and
 * pages that start later get a separate set of Web Locks, so two tabs could both run the node.
 *
 * The sentinel is an empty IndexedDB database, whose connection the browser closes. An OPFS file
 * would not work, because Chromium stalls for seconds on each old file that is still open when new
 * files are used.
 */
import { FOLDER } from './locations.ts';

const STORE = 'empty';

export class SiteData {
  readonly cleared: Promise<void>;
  /** Null without IndexedDB. Nothing is detected then. */
  readonly #db: IDBDatabase | null;
  #resolveCleared: () => void = () => {};

  static async open(): Promise<SiteData> {
    return new SiteData(await openSentinel().catch(() => null));
  }

  private constructor(db: IDBDatabase | null) {
    this.#db = db;
    this.cleared = new Promise((resolve) => {
      this.#resolveCleared = resolve;
    });
    if (db === null) return;
    db.onclose = () => this.#resolveCleared();
    // Only this database is being deleted.
    db.onversionchange = () => db.close();
  }

  /** Probes the connection, because its `close` event may still be pending. */
  async isCleared(): Promise<boolean> {
    const db = this.#db;
    if (db === null) return false;
    const isOpen = await new Promise<boolean>((resolve) => {
      try {
        const request = db.transaction(STORE).objectStore(STORE).count();
        request.onsuccess = () => resolve(true);
        request.onerror = () => resolve(false);
      } catch {
        resolve(false);
      }
    });
    if (!isOpen) this.#resolveCleared();
    return !isOpen;
  }

  close(): void {
    this.#db?.close();
  }
}

function openSentinel(): Promise<IDBDatabase> {
  return new Promise((resolve, reject) => {
    const request = indexedDB.open(FOLDER, 1);
    request.onupgradeneeded = () => void request.result.createObjectStore(STORE);
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
}
