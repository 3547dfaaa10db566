/** A temporary directory on disk, for tests that abandon open files as a crash does. */
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileFolder, FileHandle } from '../../src/platform/files.ts';
import { openNodeFolder } from '../../src/runtime/servers/files.ts';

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
    destroy() {
      // Windows cannot remove a directory with open files.
      for (const handle of handles) handle.close();
      folder.unlock();
      // A file closes only after its running sync.
      return rm(folder.label, { recursive: true, maxRetries: 20 });
    },
  };
}
