/**
 * Moves or links the content of a data directory into a subdirectory that the node does not read:
 * corrupt data (`damaged-…`), and the state before `cluster recover` or a restore. Only `damaged-…`
 * directories are deleted automatically. A marker file lets the next start complete a move that a
 * crash interrupted, so that old and new data never mix. The key files of an encrypted directory
 * move with its data, so the functions that move or link take the folder below the encryption.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { FileFolder } from '../../platform/files.ts';
import { replaceFile } from '../../storage/file-io.ts';
import { removeEntry, renameEntry } from './directory-entries.ts';
import { inheritOwner } from './file-owner.ts';
import { isScratchFile } from './thread-scratch.ts';
import {
  copyFileSync,
  existsSync,
  linkSync,
  readdirSync,
  readFileSync,
  statSync,
  writeFileSync,
} from './unhooked-fs.ts';

/** Prefix of the directories that hold corrupt data. */
const DAMAGED = 'damaged-';
/** The marker file. It exists during a move, and contains the destination. */
const NOTE = 'set-aside';
/** The file in the destination that records the reason. */
const REASON = 'reason.txt';

/** The directory in which a restore is built. */
export const RESTORING = 'restore-unfinished';
/** The directory that holds a complete restore until its files are moved into place. */
export const RESTORED = 'restore-finished';

/** Completes a pending move, if there is one. */
export function finishMoving(folder: FileFolder): void {
  if (folder.exists(NOTE)) moveOut(folder);
  if (folder.exists(RESTORED)) moveIn(folder);
}

function moveIn(folder: FileFolder): void {
  const from = join(folder.label, RESTORED);
  if (existsSync(join(from, NOTE))) {
    renameEntry(join(from, NOTE), join(folder.label, NOTE));
    folder.syncFolder();
    moveOut(folder);
  }
  for (const name of readdirSync(from)) renameEntry(join(from, name), join(folder.label, name));
  folder.syncFolder();
  removeEntry(from);
}

function moveOut(folder: FileFolder): void {
  const target = readFileSync(join(folder.label, NOTE), 'utf8');
  for (const name of folder.list()) {
    if (name === NOTE) continue;
    if (isScratchFile(name)) folder.remove(name);
    else renameEntry(join(folder.label, name), join(folder.label, target, name));
  }
  folder.syncFolder();
  folder.remove(NOTE);
  folder.syncFolder();
}

/** The reason and location of the last auto-heal, or '' if its directory does not exist. */
export function damageNote(folder: FileFolder): string {
  const newest = asides(folder, DAMAGED).at(-1);
  if (newest === undefined) return '';
  const path = join(folder.label, newest);
  const reason = join(path, REASON);
  return existsSync(reason) ? `${readFileSync(reason, 'utf8').trim()} (moved to ${path})` : '';
}

/** The subdirectories with this prefix, oldest first. */
function asides(folder: FileFolder, prefix: string): string[] {
  const names = readdirSync(folder.label, { withFileTypes: true });
  return names
    .filter((one) => one.isDirectory() && one.name.startsWith(prefix))
    .map(({ name }) => name)
    .sort();
}

const RECOVERED = 'before-recover-';
const REPLACED = 'before-restore-';

/** The paths of all subdirectories with earlier data. */
export function allAsides(folder: FileFolder): string[] {
  const names = [DAMAGED, RECOVERED, REPLACED].flatMap((prefix) => asides(folder, prefix));
  return names.map((name) => join(folder.label, name));
}

/**
 * Moves all files to a new `damaged-…` directory, replacing any earlier one, and returns its path.
 * If the disk lacks space for a second copy of the data, only the reason is retained.
 */
export function moveAside(folder: FileFolder, reason: string): string {
  for (const name of asides(folder, DAMAGED)) removeEntry(join(folder.label, name));
  const target = newFolder(folder, DAMAGED, reason);
  replaceFile(folder, NOTE, new TextEncoder().encode(target));
  finishMoving(folder);
  const path = join(folder.label, target);
  const free = folder.freeBytes?.() ?? null;
  const files = readdirSync(path).filter((name) => name !== REASON);
  const bytes = files.reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
  if (free !== null && free < bytes) for (const name of files) removeEntry(join(path, name));
  return path;
}

/**
 * Preserves all files as hard links, or as copies if the file system has none. Returns their
 * directory.
 */
export function linkAside(folder: FileFolder, reason: string): string {
  const target = newFolder(folder, RECOVERED, reason);
  for (const name of folder.list()) {
    const [from, to] = [join(folder.label, name), join(folder.label, target, name)];
    try {
      linkSync(from, to);
    } catch {
      copyFileSync(from, to);
      inheritOwner(to);
    }
  }
  folder.syncFolder();
  return join(folder.label, target);
}

/**
 * Writes a move marker to the restore's `work` directory, so that `finishMoving` moves the old
 * files aside. Returns their destination.
 */
export function markRestoreAside(folder: FileFolder, work: FileFolder, reason: string): string {
  const target = newFolder(folder, REPLACED, reason);
  replaceFile(work, NOTE, new TextEncoder().encode(target));
  return join(folder.label, target);
}

function newFolder(folder: FileFolder, prefix: string, reason: string): string {
  const name = `${prefix}${new Date().toISOString().replace(/[:.]/g, '-')}`;
  const path = join(folder.label, name);
  mkdirSync(path, { mode: 0o700 });
  inheritOwner(path);
  writeFileSync(join(path, REASON), `${reason}\n`, { mode: 0o600 });
  inheritOwner(join(path, REASON));
  folder.syncFolder();
  return name;
}
