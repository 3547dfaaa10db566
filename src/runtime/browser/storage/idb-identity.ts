/**
 * The identity store in IndexedDB. It shares the write queue of the log and the checkpoints, because neither can be opened
 * if it becomes durable before the identity.
 */
import { get, type UseStore } from 'idb-keyval';
import type { Identity, IdentityStore } from '../../../storage/contract.ts';
import type { IdbDatabase } from './idb-database.ts';

const IDENTITY = 'identity';

/** An identity store that saves asynchronously. The identity is durable when `isDirty` is false. */
export interface IdbIdentityStore extends IdentityStore {
  readonly isDirty: boolean;

  /**
   * Calls `run` once the identity is durable, immediately if it already is. Never calls it after a
   * failure.
   */
  whenClean(run: () => void): void;
}

/**
 * `save` returns before the identity is durable, so the caller must hold back the node's messages
 * until `whenClean` (rules D1, M6).
 */
export async function openIdbIdentity(database: IdbDatabase): Promise<IdbIdentityStore> {
  const useStore: UseStore = async (mode, callback) =>
    callback(database.transaction(['state'], mode).objectStore('state'));
  const { codec } = database;
  const found: unknown = (await get(IDENTITY, useStore)) ?? null;
  let current = (
    found && codec ? codec.decode('state', IDENTITY, found) : found
  ) as Identity | null;
  let unsaved = 0;
  const waiting: (() => void)[] = [];

  return {
    get isDirty() {
      return unsaved > 0;
    },

    load: () => current,
    save(identity) {
      if (database.failure !== null) throw database.failure;
      current = identity;
      unsaved++;
      database.put('state', IDENTITY, 0, () => identity);
      database.flush((error) => {
        if (error === null && --unsaved === 0) for (const run of waiting.splice(0)) run();
      });
    },
    whenClean(run) {
      if (unsaved === 0) run();
      else if (database.failure === null) waiting.push(run);
    },
  };
}
