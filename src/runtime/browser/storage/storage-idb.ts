/** Node storage in IndexedDB. All database pages are also held in memory. */
import type { Platform } from '../../../platform/contract.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import type { SnapshotReceiver, SnapshotStore, SyncMode } from '../../../storage/contract.ts';
import type { OpenedStorage } from './contract.ts';
import { type IdbDatabase, openIdb } from './idb-database.ts';
import { openIdbFolder } from './idb-folder.ts';
import { openIdbIdentity } from './idb-identity.ts';
import { openIdbLog } from './idb-log.ts';
import { databaseName } from './locations.ts';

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

type Done = (error: Error | null) => void;

/**
 * The file-based checkpoint store over IndexedDB. Each operation completes only after a flush
 * (rules S1, S4).
 */
async function openIdbSnapshots(database: IdbDatabase): Promise<SnapshotStore> {
  const store = createSnapshotStore({ folder: await openIdbFolder(database) });

  function durably(done: Done): Done {
    return (error) => {
      if (error !== null) done(error);
      else database.flush(done);
    };
  }

  function durableReceiver(receiver: SnapshotReceiver): SnapshotReceiver {
    return {
      meta: receiver.meta,
      next: () => receiver.next(),
      write: (file, offset, bytes) => receiver.write(file, offset, bytes),
      finish: (done, isGivenUp) => receiver.finish(durably(done), isGivenUp),
      abort: () => receiver.abort(),
    };
  }

  return {
    get previousIndex() {
      return store.previousIndex;
    },
    get newest() {
      return store.newest;
    },
    get failure() {
      return store.failure;
    },
    get bytes() {
      return store.bytes;
    },
    open: () => store.open(),
    write: (cut, slice, done, mergeBytes) => store.write(cut, slice, durably(done), mergeBytes),
    merge: (slice, done) => store.merge?.(slice, durably(done)) ?? null,
    read: (check) => store.read(check),
    receive(manifest) {
      const receiver = store.receive(manifest);
      return receiver && durableReceiver(receiver);
    },
  };
}
