/** Opens a node's storage in OPFS. */
import type { Platform } from '../../../platform/contract.ts';
import { FileError, type FileFolder } from '../../../platform/files.ts';
import { createSnapshotStore } from '../../../storage/checkpoint/snapshot-store.ts';
import { refuseEncrypted } from '../../../storage/encryption/detect.ts';
import { createFileLogStore } from '../../../storage/file-log/file-log.ts';
import { createIdentityStore } from '../../../storage/identity.ts';
import { openFileBacking, removeFileBacking } from '../../../storage/page-backing/file.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { OpenedStorage, StorageOptions } from './contract.ts';
import { loadEncryption } from './load-encryption.ts';
import { FOLDER, hasOpfs } from './locations.ts';
import { openOpfsFolder } from './opfs-files.ts';

/** Bytes of the newest checkpoint files that a start verifies fully. The rest is verified in the background. */
const START_CHECK_BYTES = 2 * 1024 * 1024;

/** Only dedicated workers can access OPFS synchronously. */
function canUseOpfs(): boolean {
  return hasOpfs() && 'createSyncAccessHandle' in FileSystemFileHandle.prototype;
}

function opfsRoot(): Promise<FileSystemDirectoryHandle> {
  return navigator.storage.getDirectory().catch((cause) => {
    throw new QuorliteError('STORAGE_FAILED', `this browser denies access to OPFS: ${cause}`, {
      hint: 'some browsers disable OPFS in private windows: use indexedDb()',
      cause,
    });
  });
}

/** `checksPages` states that the node verifies each page that it reads. Rejects with `CONFIG_INVALID`, `STORAGE_FAILED` or `NOT_SUPPORTED`. */
export async function openOpfs(
  name: string,
  options: StorageOptions,
  platform: Platform,
  checksPages: boolean,
): Promise<OpenedStorage> {
  if (!canUseOpfs()) {
    throw new QuorliteError('NOT_SUPPORTED', 'synchronous OPFS access is not available here', {
      hint: 'it needs a worker and browser support: remove the inWorker option, or use indexedDb()',
    });
  }
  const { clock, timers, entropy } = platform;
  const { sync } = options;
  const code = await loadEncryption(options);
  let raw: FileFolder | undefined;
  try {
    const root = await opfsRoot();
    const parent = await root.getDirectoryHandle(FOLDER, { create: true });
    raw = await openOpfsFolder(await parent.getDirectoryHandle(name, { create: true }));
    raw.lock();
    if (code === null) refuseEncrypted(raw);
    const folder = code?.encryptOpfs(raw, options, entropy) ?? raw;
    // A closed tab leaves its scratch file.
    removeFileBacking(folder);
    return {
      files: folder,
      identity: createIdentityStore(folder),
      log: createFileLogStore({ folder, sync, clock, timers, entropy }),
      snapshots: createSnapshotStore({
        folder,
        checkBytes: checksPages ? START_CHECK_BYTES : undefined,
        syncsDoubt: checksPages,
      }),
      sync,
      openPages: () => openFileBacking(folder),
      isDirty: () => false,
      whenClean: (run) => run(),
      close: async () => folder.unlock(),
    };
  } catch (error) {
    raw?.unlock();
    if (error instanceof QuorliteError) throw error;
    const message = error instanceof Error ? error.message : String(error);
    const locked = error instanceof FileError && error.kind === 'locked';
    throw new QuorliteError(locked ? 'CONFIG_INVALID' : 'STORAGE_FAILED', message, {
      cause: error,
    });
  }
}
