/**
 * The data directory lock. The kernel holds it, so it is released when the process exits, even by
 * `kill -9`.
 *
 * Node has no file lock API, so the mechanism depends on the platform:
 *
 * - Linux: see `lock-linux.ts`.
 * - macOS, the BSDs and Windows: the `O_EXLOCK` flag of open(2), which libuv also supports on
 *   Windows. Bun on Windows lacks it, and uses `lock-bun-windows.ts`.
 * - Deno: its native file lock, which is compatible with `flock(1)` and needs no further permission.
 */
import { closeSync, constants } from 'node:fs';
import { QuorliteError } from '../../util/error.ts';
import { codeOf } from './directory-entries.ts';
import { inheritOwner } from './file-owner.ts';
import { type Kernel, loadKernel, openExclusive } from './lock-bun-windows.ts';
import {
  directoryId,
  type FolderLock,
  inUse,
  lockedHere,
  lockFileOf,
  writeHolder,
} from './lock-holder.ts';
import { lockOnLinux } from './lock-linux.ts';
import { accessSync, openSync } from './unhooked-fs.ts';

export { type FolderLock, LOCK_FILE } from './lock-holder.ts';

const O_EXLOCK_BSD = 0x20;
const O_NONBLOCK_BSD = 0x4;
const O_EXLOCK_WINDOWS = 0x10000000;

interface DenoFile {
  tryLockSync?(exclusive: boolean): boolean;
  truncateSync(length: number): void;
  writeSync(bytes: Uint8Array): number;
  close(): void;
}

/** The subset of Deno's API that is needed to lock a file. */
interface DenoFiles {
  openSync(
    path: string,
    options: { readonly read: true; readonly write: true; readonly create: true },
  ): DenoFile;
}

/** Throws `FileError('locked')` if another node holds the lock, and `NOT_SUPPORTED` if there is no way to lock. */
export function lockFolder(path: string): FolderLock {
  const id = directoryId(path);
  const lock = acquire(path);
  lockedHere().add(id);
  return {
    release() {
      lockedHere().delete(id);
      lock.release();
    },
  };
}

function acquire(path: string): FolderLock {
  const { Deno } = globalThis as { readonly Deno?: DenoFiles };
  if (Deno !== undefined) return lockOnDeno(path, Deno);
  if (process.platform === 'linux') return lockOnLinux(path, false);
  const kernel = process.platform === 'win32' && 'bun' in process.versions ? loadKernel() : null;
  return kernel === null ? lockByFlag(path) : lockByHandle(path, kernel);
}

function lockByHandle(path: string, kernel: Kernel): FolderLock {
  const close = openExclusive(lockFileOf(path), kernel);
  if (close !== null) return { release: close };
  // Distinguishes a permission error from a held lock.
  accessSync(path, constants.W_OK);
  throw inUse(path);
}

function lockOnDeno(path: string, deno: DenoFiles): FolderLock {
  const options = { read: true, write: true, create: true } as const;
  const file = deno.openSync(lockFileOf(path), options);
  inheritOwner(lockFileOf(path));
  try {
    if (file.tryLockSync === undefined) throw cannotLock();
    if (!file.tryLockSync(true)) throw inUse(path);
    const rest = process.platform === 'linux' ? lockOnLinux(path, true) : null;
    if (rest === null) {
      // Writes through the locking handle, because Windows allows no other.
      file.truncateSync(0);
      file.writeSync(new TextEncoder().encode(`${process.pid}\n`));
    }
    return {
      release() {
        rest?.release();
        file.close();
      },
    };
  } catch (error) {
    file.close();
    throw error;
  }
}

function cannotLock(): QuorliteError {
  return new QuorliteError('NOT_SUPPORTED', 'this version of Deno cannot lock a data directory', {
    hint: "upgrade to Deno 2.9 or later, or start the node with storage: 'memory'",
  });
}

function lockByFlag(path: string): FolderLock {
  const windows = process.platform === 'win32';
  const lock = windows ? O_EXLOCK_WINDOWS : O_EXLOCK_BSD | O_NONBLOCK_BSD;
  try {
    const flags = constants.O_RDWR | constants.O_CREAT | lock;
    const fd = openSync(lockFileOf(path), flags, 0o600);
    inheritOwner(lockFileOf(path));
    writeHolder(fd);
    return { release: () => closeSync(fd) };
  } catch (error) {
    const code = codeOf(error);
    if (code === 'EAGAIN' || code === 'EBUSY') throw inUse(path);
    throw error;
  }
}
