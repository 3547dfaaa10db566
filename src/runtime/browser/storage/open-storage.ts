/** Opens a node's storage on the configured backend. */
import type { Platform } from '../../../platform/contract.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import type { SyncMode } from '../../../storage/contract.ts';
import { createMemoryIdentityStore } from '../../../storage/identity.ts';
import { createMemoryFolder } from '../../../storage/memory-folder.ts';
import { createMemoryLogStore } from '../../../storage/memory-log.ts';
import type { BrowserStorage, OpenedStorage } from './contract.ts';
import { openIndexedDb } from './storage-idb.ts';
import { openOpfs } from './storage-opfs.ts';

/** The caller must hold the storage's lock. Rejects with `STORAGE_FAILED` or `NOT_SUPPORTED`. */
export async function openStorage(
  { kind, name }: BrowserStorage,
  sync: SyncMode,
  platform: Platform,
): Promise<OpenedStorage> {
  switch (kind) {
    case 'memory':
      return openMemory(sync);
    case 'opfs':
      return openOpfs(name, sync, platform);
    case 'indexeddb':
      return openIndexedDb(name, sync, platform);
  }
}

function openMemory(sync: SyncMode): OpenedStorage {
  return {
    identity: createMemoryIdentityStore(),
    log: createMemoryLogStore(),
    snapshots: createSnapshotStore({ folder: createMemoryFolder({ crashable: false }) }),
    sync,
    isDirty: () => false,
    whenClean: (run) => run(),
    close: async () => {},
  };
}
