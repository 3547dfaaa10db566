/** Copies of virtual disks, for rollback faults. */
import type { VirtualProcess } from '../../runtime/virtual/contract.ts';
import { DATA_FOLDER } from './virtual-node.ts';

/** Copies the files of a dead process. Returns a function that restores them to its empty disk. */
export function copyDisk({ disk }: VirtualProcess): () => void {
  const folder = disk.folder(DATA_FOLDER);
  const files = folder.list().map((name) => ({ name, bytes: folder.contentOf(name) }));
  return () => {
    const empty = disk.folder(DATA_FOLDER);
    for (const { name, bytes } of files) {
      const file = empty.open(name, { create: true });
      file.write(bytes, 0);
      file.sync();
      file.close();
    }
    empty.syncFolder();
  };
}
