/**
 * Finishes at a start what `move-aside.ts` began with damaged data and a crash cut off, so that no storage of two
 * halves stays; reads why data was set aside. A note in the folder says what is being moved, and where to: a folder of
 * its own inside the data folder, where a node reads nothing.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import type { FileFolder } from '../../platform/files.ts';
import { SCRATCH_FILE } from '../../storage/limits.ts';

/** Damaged data that peers replaced. */
export const DAMAGED = 'damaged-';
/** Says, while files are being moved, where to. */
export const NOTE = 'set-aside';
/** Says why, in the folder itself. */
export const REASON = 'reason.txt';

/** Holds a restore that is whole, until its files are in their places. */
export const RESTORED = 'restore-finished';

/** Finishes a move that a crash cut off; does nothing when there was none. */
export function finishMoving(folder: FileFolder): void {
  if (folder.exists(NOTE)) moveOut(folder);
  if (folder.exists(RESTORED)) moveIn(folder);
}

function moveIn(folder: FileFolder): void {
  const from = join(folder.label, RESTORED);
  if (existsSync(join(from, NOTE))) {
    renameSync(join(from, NOTE), join(folder.label, NOTE));
    folder.syncFolder();
    moveOut(folder);
  }
  for (const name of readdirSync(from)) renameSync(join(from, name), join(folder.label, name));
  folder.syncFolder();
  rmdirSync(from);
}

function moveOut(folder: FileFolder): void {
  const target = readFileSync(join(folder.label, NOTE), 'utf8');
  for (const name of folder.list()) {
    if (name === NOTE) continue;
    if (name === SCRATCH_FILE) folder.remove(name);
    else renameSync(join(folder.label, name), join(folder.label, target, name));
  }
  folder.syncFolder();
  folder.remove(NOTE);
  folder.syncFolder();
}

/** Why damaged data was set aside, and where; '' when no such folder is there (any more). */
export function damageNote(folder: FileFolder): string {
  const newest = asides(folder, DAMAGED).at(-1);
  if (newest === undefined) return '';
  const path = join(folder.label, newest);
  const reason = join(path, REASON);
  return existsSync(reason) ? `${readFileSync(reason, 'utf8').trim()} (moved to ${path})` : '';
}

/** The folders of one kind, the oldest first. */
export function asides(folder: FileFolder, prefix: string): string[] {
  const names = readdirSync(folder.label, { withFileTypes: true });
  return names
    .filter((one) => one.isDirectory() && one.name.startsWith(prefix))
    .map(({ name }) => name)
    .sort();
}
