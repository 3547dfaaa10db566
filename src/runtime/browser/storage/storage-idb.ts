/** Node storage in IndexedDB. All database pages are also held in memory. */
import type { Platform } from '../../../platform/contract.ts';
import type { SyncMode } from '../../../storage/contract.ts';
import type { OpenedStorage } from './contract.ts';
import { openIdb } from './idb-database.ts';
import { openIdbIdentity } from './idb-identity.ts';
import { openIdbLog } from './idb-log.ts';
import { openIdbSnapshots } from './idb-snapshots.ts';
import { databaseName } from './places.ts';

/** Rejects with `STORAGE_FAILED`. */
export async function openIndexedDb(
  name: string,
  sync: SyncMode,
  platform: Platform,
): Promise<OpenedStorage> {
  const database = await openIdb(databaseName(name));
  const identity = await openIdbIdentity(database);
  return {
    identity,
    log: await openIdbLog(database, platform.clock),
    snapshots: await openIdbSnapshots(database),
    // Every transaction is strict.
    sync: sync.mode === 'durable' ? sync : { mode: 'durable' },
    isDirty: () => identity.isDirty,
    whenClean: (run) => identity.whenClean(run),
    close: () => new Promise((resolve) => database.close(() => resolve())),
  };
}
