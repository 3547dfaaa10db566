/** Renames, removes and syncs directory entries, with the precautions that Windows needs. */
import { closeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { retry } from '../../util/retry.ts';
import { blockingCall } from './blocking-calls.ts';
import { syncFile } from './full-sync.ts';
import {
  lstatSync,
  openSync,
  readdirSync,
  rename,
  renameSync,
  rmdirSync,
  unlinkSync,
} from './unhooked-fs.ts';

/** Pauses between attempts, about two seconds in total. */
const RETRY_MS = [1, 5, 20, 50, 100, 200, 400, 600, 600];

/** The system's error code, or ''. */
export function codeOf(error: unknown): string {
  // Under Jest, the errors of `node:fs` are not instances of this context's `Error`.
  return typeof error === 'object' && error !== null && 'code' in error ? String(error.code) : '';
}

type SystemCode = keyof typeof import('node:os').constants.errno;

export function hasSystemCode(error: unknown, ...codes: SystemCode[]): boolean {
  return codes.includes(codeOf(error) as SystemCode);
}

/** Whether a word has the form of `ENOENT`. Each system has its own set of such codes. */
export function isSystemCode(word: string): boolean {
  const isCapitals = [...word].every((letter) => letter >= 'A' && letter <= 'Z');
  return isCapitals && word.length > 1 && word.startsWith('E');
}

/**
 * The pause before the next attempt. Rethrows `error` if there is to be none. On Windows, virus
 * scanners and indexers briefly open new files, which makes renames and removals fail.
 */
function retryDelay(error: unknown, attempt: number): number {
  const ms = RETRY_MS[attempt];
  const isBusy =
    process.platform === 'win32' && hasSystemCode(error, 'EPERM', 'EACCES', 'EBUSY', 'ENOTEMPTY');
  if (!isBusy || ms === undefined) throw error;
  return ms;
}

function retryWhileBusy(work: () => void): void {
  for (let attempt = 0; ; attempt++) {
    try {
      work();
      return;
    } catch (error) {
      const ms = retryDelay(error, attempt);
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    }
  }
}

export function renameEntry(from: string, to: string): void {
  retryWhileBusy(() => renameSync(from, to));
}

export function renameEntryAsync(from: string, to: string): Promise<void> {
  return retry(
    () => rename(from, to),
    ({ error, attempts }) => setTimeout(retryDelay(error, attempts - 1)),
  );
}

/**
 * Removes a file, a link or a directory tree, if it exists. Unlike a retry of `rmSync`, each busy entry gets its own
 * attempts.
 */
export function removeEntry(path: string): void {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  if (stats.isDirectory()) for (const name of readdirSync(path)) removeEntry(join(path, name));
  retryWhileBusy(() => (stats.isDirectory() ? rmdirSync(path) : unlinkSync(path)));
}

/** Windows syncs only a directory that is open for writing, and not on every file system or runtime. */
export const DIRECTORY_SYNC_MODE: string = process.platform === 'win32' ? 'r+' : 'r';

/** Whether a sync failed because of the disk, and not because it is unsupported. */
export function isDiskFailure(error: unknown): boolean {
  return hasSystemCode(error, 'EIO', 'ENOSPC', 'EDQUOT');
}

/** Makes creations, renames and removals in a directory durable. */
export function syncDirectory(path: string): void {
  try {
    const fd = openSync(path, DIRECTORY_SYNC_MODE);
    try {
      syncFile(fd);
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    if (process.platform !== 'win32' || isDiskFailure(error)) throw error;
  }
}

/** Like `syncDirectory`, but the sync runs on another thread. */
export async function syncDirectoryAsync(
  path: string,
  fsync: (fd: number, done: (error: Error | null) => void) => void,
): Promise<void> {
  try {
    const fd = blockingCall(() => openSync(path, DIRECTORY_SYNC_MODE));
    const error = await new Promise((resolve) => fsync(fd, resolve));
    blockingCall(() => closeSync(fd));
    if (error) throw error;
  } catch (error) {
    if (process.platform !== 'win32' || isDiskFailure(error)) throw error;
  }
}

/** SQLite opens its files without `FILE_SHARE_DELETE`, unlike the runtimes. Any rename then fails, also one to the same name. */
export function isOpenOnWindows(path: string): boolean {
  try {
    renameSync(path, path);
    return false;
  } catch (error) {
    return codeOf(error) === 'EBUSY';
  }
}
