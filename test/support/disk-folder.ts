/** A temporary directory on disk, for tests that abandon open files as a crash does. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileFolder, FileHandle } from '../../src/platform/files.ts';
import { filesClosed, openNodeFolder } from '../../src/runtime/servers/files.ts';

export function diskFolder(): { folder: FileFolder; destroy(): Promise<void> } {
  const folder = openNodeFolder(mkdtempSync(join(tmpdir(), 'quorlite-folder-')));
  const handles: FileHandle[] = [];
  const open = folder.open.bind(folder);
  folder.open = (name, options) => {
    handles.push(open(name, options));
    return handles.at(-1)!;
  };
  folder.lock();
  return {
    folder,
    async destroy() {
      // Windows cannot remove a directory with open files.
      for (const handle of handles) handle.close();
      folder.unlock();
      await filesClosed(folder);
      rmSync(folder.label, { recursive: true });
    },
  };
}
