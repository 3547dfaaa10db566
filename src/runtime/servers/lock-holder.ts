/** The lock file of a directory, what it records of the lock's holder, and the errors that name the holder. */
import { ftruncateSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { FileError } from '../../platform/files.ts';
import { readFileSync, statSync } from './unhooked-fs.ts';

/** The file is never removed. Its existence does not mean that the lock is held. */
export const LOCK_FILE = 'LOCK';

export interface FolderLock {
  release(): void;
}

export interface Holder {
  /** For error messages only; '' if unknown. */
  readonly pid: string;
  /** Where a process runs that has only the file lock (`lock-linux.ts`). Empty after its release. */
  readonly place: readonly string[];
}

/**
 * The directories that this thread has locked, through any copy of this module. It only serves error messages, for
 * which the holder's pid is not enough: processes in different containers have equal pids.
 */
const LOCKED_HERE = Symbol.for('quorlite.locked-directories');

export function lockedHere(): Set<string> {
  return ((globalThis as { [LOCKED_HERE]?: Set<string> })[LOCKED_HERE] ??= new Set());
}

export function directoryId(path: string): string {
  const { dev, ino } = statSync(path, { bigint: true });
  return `${dev}-${ino}`;
}

export function lockFileOf(path: string): string {
  return join(path, LOCK_FILE);
}

export function writeHolder(
  fd: number,
  place: readonly string[] = [],
  pid: string = String(process.pid),
): void {
  ftruncateSync(fd, 0);
  writeSync(fd, `${[pid, ...place].join(' ')}\n`);
}

/** Leaves only this process's pid in the lock file. */
export function forgetPlace(fd: number): void {
  try {
    ftruncateSync(fd, String(process.pid).length);
  } catch {
    // The lock must be released on a failed disk too.
  }
}

export function readHolder(path: string): Holder {
  try {
    const [pid = '', ...place] = readFileSync(lockFileOf(path), 'utf8').trim().split(' ');
    return { pid, place };
  } catch {
    return { pid: '', place: [] };
  }
}

export function inUse(path: string): FileError {
  if (lockedHere().has(directoryId(path))) {
    return new FileError(
      'locked',
      `${path} is in use by another node (process ${process.pid}). That is this process, as after a hot reload: to share that node, pass reuse: true in every call of startNode, or shut it down first`,
    );
  }
  const { pid } = readHolder(path);
  const where =
    pid === `${process.pid}` ? ' in another thread of this process or another container' : '';
  const who = pid === '' ? 'another node' : `another node (process ${pid})${where}`;
  return new FileError(
    'locked',
    `${path} is in use by ${who}; stop it, give this node its own data directory (dataDir), or share one with multiProcess: true in every startNode`,
  );
}

/** For a lock that this process has no means to check. `file` is the trace of its holder. */
export function mayBeInUse(path: string, file: string, howToCheck: string): FileError {
  return new FileError(
    'locked',
    `${path} may be in use by another node, whose lock this process cannot check; ${howToCheck}, or delete ${file} if no other process uses the directory`,
  );
}
