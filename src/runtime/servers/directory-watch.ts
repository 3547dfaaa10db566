/**
 * Detects that the data directory of a running node was deleted, emptied, moved or replaced. Writes to its open files
 * still succeed then, so the node would acknowledge writes that no restart finds.
 */
import { join } from 'node:path';
import { clearInterval, setInterval } from 'node:timers';
import { FileError } from '../../platform/files.ts';
import { IDENTITY_FILE } from '../../storage/identity.ts';
import { blockingCall } from './blocking-calls.ts';
import { lockFileOf } from './lock-holder.ts';
import { statSync } from './unhooked-fs.ts';

const CHECK_MS = 500;

/** Calls `lost` at most once. The directory must be locked: its open lock file keeps the inode from being reused. */
export function watchDirectory(path: string, lost: (error: FileError) => void): () => void {
  let inode = inodeOf(path);
  function isLost(): boolean {
    const current = inodeOf(path);
    if (current === undefined) return false;
    inode ??= current;
    if (current !== inode) return true;
    return inodeOf(lockFileOf(path)) === null && inodeOf(join(path, IDENTITY_FILE)) === null;
  }
  const timer = setInterval(() => {
    if (!isLost()) return;
    clearInterval(timer);
    const message = `the data directory ${path} was deleted, moved or replaced while the node was running`;
    lost(new FileError('not-found', message));
  }, CHECK_MS);
  timer.unref();
  return () => clearInterval(timer);
}

/** Null if nothing exists at `path`, and undefined if the disk cannot tell. */
function inodeOf(path: string): bigint | null | undefined {
  try {
    const stats = blockingCall(() => statSync(path, { bigint: true, throwIfNoEntry: false }));
    return stats === undefined ? null : stats.ino;
  } catch {
    return undefined;
  }
}
