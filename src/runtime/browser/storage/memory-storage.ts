/** Opens a node's storage in memory. */
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import type { SyncMode } from '../../../storage/contract.ts';
import { createMemoryIdentityStore } from '../../../storage/identity.ts';
import { createMemoryFolder } from '../../../storage/memory-folder.ts';
import { createMemoryLogStore } from '../../../storage/memory-log.ts';
import type { OpenedStorage } from './contract.ts';

export function openMemory(sync: SyncMode): OpenedStorage {
  const folder = createMemoryFolder({ crashable: false });
  return {
    files: folder,
    identity: createMemoryIdentityStore(),
    log: createMemoryLogStore(),
    snapshots: createSnapshotStore({ folder }),
    sync,
    isDirty: () => false,
    whenClean: (run) => run(),
    close: async () => {},
  };
}
