/** Checkpoints in IndexedDB: those of files, in a folder that is durable when the database says so. */
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import type { SnapshotReceiver, SnapshotStore } from '../../../storage/contract.ts';
import type { IdbDatabase } from './idb-database.ts';
import { openIdbFolder } from './idb-folder.ts';

type Done = (error: Error | null) => void;

/**
 * The file-based checkpoint store over IndexedDB. Each operation completes only after a flush
 * (rules S1, S4).
 */
export async function openIdbSnapshots(database: IdbDatabase): Promise<SnapshotStore> {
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
