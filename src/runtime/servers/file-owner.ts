/**
 * Gives the files that root creates to the user who owns the database, as SQLite does. Otherwise one script under `sudo`
 * would leave files that the server cannot open. These functions do nothing for other users.
 */
import { mkdirSync, type Stats } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isPermitted } from '../../util/permissions.ts';
import { lockFileOf } from './lock-holder.ts';
import { mayBeRoot } from './system.ts';
import { lchown, lchownSync, lstatSync, stat, statSync } from './unhooked-fs.ts';

const ROOT = 0;
const STICKY = 0o1000;

/**
 * Gives a new file, socket or directory the owner of `database`, or else that of the directory it is in. It never
 * follows a link at `path`, and never throws.
 */
export function inheritOwner(path: string, database?: string): void {
  if (!mayBeRoot()) return;
  try {
    const ofDatabase = database && statSync(database, { throwIfNoEntry: false });
    const owner = ofDatabase || ownerOfDirectory(dirname(path));
    if (owner === null || owner.uid === ROOT) return;
    const entry = lstatSync(path);
    // A file with a second name may belong somewhere else.
    const isOnlyHere = entry.isDirectory() || entry.nlink === 1;
    if (entry.uid === ROOT && isOnlyHere) lchownSync(path, owner.uid, owner.gid);
  } catch {
    // The entry is gone, or the file system does not let root change owners.
  }
}

/** Like `inheritOwner`, for an entry that the caller has just created on a mount that may hang. */
export async function inheritOwnerAsync(path: string): Promise<void> {
  if (!mayBeRoot() || !isPermitted('read', dirname(path))) return;
  try {
    const { uid, gid } = await stat(dirname(path));
    if (uid !== ROOT) await lchown(path, uid, gid);
  } catch {
    // The entry is gone, or the file system does not let root change owners.
  }
}

/** Creates a directory and its missing parents, each with the owner of the one above. */
export function createDirectories(path: string, mode: number = 0o777): void {
  const first = mkdirSync(path, { recursive: true, mode });
  for (const created of createdDirectories(first, path)) inheritOwner(created);
}

/** What a recursive `mkdir` of `path` has created if it returned `first`, from the top down. */
export function createdDirectories(first: string | undefined, path: string): string[] {
  if (first === undefined) return [];
  const last = resolve(path);
  const parent = dirname(last);
  const isFirst = last.length <= resolve(first).length || parent === last;
  return isFirst ? [last] : [...createdDirectories(first, parent), last];
}

/** A server may have only group access to its data directory, as on a Kubernetes volume. It then owns the lock file. */
function ownerOfDirectory(path: string): Stats | null {
  if (!isPermitted('read', path)) return null;
  const directory = statSync(path);
  // Anyone can create a lock file in a directory like /tmp.
  if ((directory.mode & STICKY) !== 0) return directory;
  const lock = lstatSync(lockFileOf(path), { throwIfNoEntry: false });
  return lock === undefined || lock.uid === ROOT ? directory : lock;
}
