/**
 * An IndexedDB database with a write queue. Changes are batched into strict transactions that run
 * serially, so they become durable in order.
 */
import type { QuorliteError } from '../../../util/error.ts';
import { type IdbConnection, idbFailed, resultOf } from './idb-connection.ts';
import { notOwner, OWNER_STORE, openAsOwner } from './idb-owner.ts';

export const IDB_STORES = ['log', 'state', 'files', 'blocks'] as const;
export type IdbStoreName = (typeof IDB_STORES)[number];

type Change =
  | { readonly op: 'put'; readonly key: IDBValidKey; readonly value: () => unknown }
  | { readonly op: 'delete'; readonly key: IDBValidKey | IDBKeyRange };
type Done = (error: QuorliteError | null) => void;

/** Translates between values and stored rows. `decode` throws `CORRUPT`. */
export interface RowCodec {
  encode(store: IdbStoreName, key: IDBValidKey, value: unknown): unknown;
  decode(store: IdbStoreName, key: IDBValidKey, stored: unknown): unknown;
}

interface Batch {
  readonly changes: { readonly store: IdbStoreName; readonly change: Change }[];
  readonly dones: Done[];
  bytes: number;
}

/** A batch is closed when it reaches this size. */
const BATCH_BYTES = 4 * 1024 * 1024;

/** Opens or creates the database, and owns it until `released` aborts or it is opened again. Rejects with `STORAGE_FAILED`. */
export async function openIdb(name: string, released?: AbortSignal): Promise<IdbDatabase> {
  try {
    return new IdbDatabase(name, await openAsOwner(name, IDB_STORES, released));
  } catch (error) {
    throw idbFailed(name, error);
  }
}

export class IdbDatabase {
  readonly label: string;
  /** Set while the storage is encrypted. `put` and `all` apply it. */
  codec: RowCodec | undefined;
  readonly #connection: IdbConnection;
  #batches: Batch[] = [];
  #running = false;
  #error: QuorliteError | null = null;
  #idle: (() => void)[] = [];

  constructor(name: string, connection: IdbConnection) {
    this.label = `indexeddb:${name}`;
    this.#connection = connection;
  }

  /** Whether some changes are not yet durable. */
  get isDirty(): boolean {
    return this.#running || this.#batches.length > 0;
  }

  get failure(): QuorliteError | null {
    return this.#error;
  }

  /** `value` is called when the transaction begins. `bytes` is its approximate size. */
  put(store: IdbStoreName, key: IDBValidKey, bytes: number, value: () => unknown): void {
    const { codec } = this;
    const stored = codec ? () => codec.encode(store, key, value()) : value;
    this.#change(store, { op: 'put', key, value: stored }, bytes);
  }

  delete(store: IdbStoreName, key: IDBValidKey | IDBKeyRange): void {
    this.#change(store, { op: 'delete', key }, 0);
  }

  /**
   * Calls `done` asynchronously once all queued changes are durable. Callbacks run in call order.
   */
  flush(done: Done): void {
    this.#open().dones.push(done);
    this.#schedule();
  }

  /**
   * Calls `run` when the queue is empty, immediately if it already is. Never calls it after a
   * failure.
   */
  whenClean(run: () => void): void {
    if (this.#error !== null) return;
    if (this.isDirty) this.#idle.push(run);
    else run();
  }

  /** All keys and values of a store, in key order. Rejects with `STORAGE_FAILED` or `CORRUPT`. */
  async all(store: IdbStoreName): Promise<[IDBValidKey, unknown][]> {
    try {
      const objects = this.#connection.transaction([store]).objectStore(store);
      const [keys, values] = await Promise.all([
        resultOf(objects.getAllKeys()),
        resultOf(objects.getAll()),
      ]);
      return keys.map((key, i) => [key, this.codec?.decode(store, key, values[i]) ?? values[i]]);
    } catch (error) {
      throw idbFailed(this.label, error);
    }
  }

  /** Starts a strict transaction. It aborts unless this is still the database's owner. */
  transaction(stores: readonly IdbStoreName[], mode: IDBTransactionMode): IDBTransaction {
    const connection = this.#connection;
    const transaction = connection.transaction([OWNER_STORE, ...stores], mode, {
      durability: 'strict',
    });
    // The caller's requests need not wait for this one, because the transaction cannot commit before its callback.
    const owner = connection.readMarker(transaction);
    owner.onsuccess = () => {
      if (owner.result === connection.marker) return;
      this.#error ??= notOwner(this.label);
      transaction.abort();
    };
    return transaction;
  }

  /** Runs an idempotent transaction, and runs it again if the browser had closed the connection. */
  async #reconnecting<T>(run: () => Promise<T>): Promise<T> {
    const connection = this.#connection;
    const { db } = connection;
    try {
      return await run();
    } catch (error) {
      if (this.#error !== null) throw this.#error;
      const mayRetry = (await connection.isOpen())
        ? connection.db !== db
        : await connection.reopen();
      if (!mayRetry) throw error;
      return run();
    }
  }

  /** Flushes, then closes. */
  close(done: Done): void {
    this.flush((error) => {
      this.#connection.close();
      done(error);
    });
  }

  #change(store: IdbStoreName, change: Change, bytes: number): void {
    const batch = this.#open();
    batch.changes.push({ store, change });
    batch.bytes += bytes;
    this.#schedule();
  }

  /** The batch that accepts new changes. */
  #open(): Batch {
    let last = this.#batches[this.#batches.length - 1];
    if (last === undefined || last.bytes >= BATCH_BYTES) {
      last = { changes: [], dones: [], bytes: 0 };
      this.#batches.push(last);
    }
    return last;
  }

  #schedule(): void {
    if (this.#running) return;
    this.#running = true;
    // Include the other changes of this event-loop tick.
    queueMicrotask(() => this.#next());
  }

  #next(): void {
    const batch = this.#batches.shift();
    if (batch === undefined) {
      this.#running = false;
      for (const run of this.#idle.splice(0)) this.whenClean(run);
      return;
    }
    if (this.#error !== null || batch.changes.length === 0) {
      this.#finish(batch);
      return;
    }
    const values: unknown[] = [];
    this.#reconnecting(() => this.#write(batch, values)).then(
      () => this.#finish(batch),
      (error) => this.#failed(batch, error),
    );
  }

  /** `values` retains the values of the first attempt for a second one. */
  #write({ changes }: Batch, values: unknown[]): Promise<void> {
    return new Promise((resolve, reject) => {
      const stores = [...new Set(changes.map(({ store }) => store))];
      const transaction = this.transaction(stores, 'readwrite');
      for (const [at, { store, change }] of changes.entries()) {
        const objects = transaction.objectStore(store);
        if (change.op === 'put') objects.put((values[at] ??= change.value()), change.key);
        else objects.delete(change.key);
      }
      transaction.oncomplete = () => resolve();
      transaction.onabort = () => reject(transaction.error);
    });
  }

  /**
   * After a failure it is unknown what was written, so all further changes are rejected (rule D3).
   */
  #failed(batch: Batch, error: unknown): void {
    this.#error ??= idbFailed(this.label, error);
    this.#finish(batch);
  }

  #finish(batch: Batch): void {
    for (const done of batch.dones) done(this.#error);
    queueMicrotask(() => this.#next());
  }
}
