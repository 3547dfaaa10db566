/** Opens a node's storage in IndexedDB. */
import type { Platform } from '../../../platform/contract.ts';
import type { FileFolder } from '../../../platform/files.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import type { Done, SnapshotReceiver, SnapshotStore } from '../../../storage/contract.ts';
import { refuseEncrypted } from '../../../storage/encryption/detect.ts';
import type { OpenedStorage, StorageOptions } from './contract.ts';
import { type IdbDatabase, openIdb } from './idb-database.ts';
import { openIdbFolder } from './idb-folder.ts';
import { openIdbIdentity } from './idb-identity.ts';
import { openIdbLog } from './idb-log.ts';
import { loadEncryption } from './load-encryption.ts';
import { databaseName } from './locations.ts';

/** All database pages are also held in memory. Nothing is written after `released` aborts. Rejects with `STORAGE_FAILED`. */
export async function openIndexedDb(
  name: string,
  options: StorageOptions,
  platform: Platform,
  released?: AbortSignal,
): Promise<OpenedStorage> {
  const { sync } = options;
  const code = await loadEncryption(options);
  const database = await openIdb(databaseName(name), released);
  const close = (): Promise<void> => new Promise((resolve) => database.close(() => resolve()));
  try {
    const raw = await openIdbFolder(database);
    if (code === null) refuseEncrypted(raw);
    const folder = (await code?.encryptIdb(database, raw, options, platform.entropy)) ?? raw;
    const identity = await openIdbIdentity(database);
    return {
      files: folder,
      identity,
      log: await openIdbLog(database, platform.clock),
      snapshots: idbSnapshots(database, folder),
      // Every transaction is strict.
      sync: sync.mode === 'durable' ? sync : { mode: 'durable' },
      isDirty: () => identity.isDirty,
      whenClean: (run) => identity.whenClean(run),
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}

/**
 * The file-based checkpoint store over IndexedDB. Each operation completes only after a flush
 * (rules S1, S4).
 */
function idbSnapshots(database: IdbDatabase, folder: FileFolder): SnapshotStore {
  const store = createSnapshotStore({ folder });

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
    merge: (slice, done, liveBytes) => store.merge?.(slice, durably(done), liveBytes) ?? null,
    read: (check) => store.read(check),
    receive(manifest) {
      const receiver = store.receive(manifest);
      return receiver && durableReceiver(receiver);
    },
  };
}
