/**
 * Completes the file moves of auto-heal and restores, including at startup after a crash, so that
 * old and new data never mix. A marker file names the destination, a subdirectory that the node
 * does not read.
 */
import { existsSync, readdirSync, readFileSync, renameSync, rmdirSync } from 'node:fs';
import { join } from 'node:path';
import type { FileFolder } from '../../platform/files.ts';
import { SCRATCH_FILE } from '../../storage/limits.ts';

/** Prefix of the directories that hold corrupt data. */
export const DAMAGED = 'damaged-';
/** The marker file. It exists during a move, and contains the destination. */
export const NOTE = 'set-aside';
/** The file in the destination that records the reason. */
export const REASON = 'reason.txt';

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

/** The reason and location of the last auto-heal, or '' if its directory does not exist. */
export function damageNote(folder: FileFolder): string {
  const newest = asides(folder, DAMAGED).at(-1);
  if (newest === undefined) return '';
  const path = join(folder.label, newest);
  const reason = join(path, REASON);
  return existsSync(reason) ? `${readFileSync(reason, 'utf8').trim()} (moved to ${path})` : '';
}

/** The subdirectories with this prefix, oldest first. */
export function asides(folder: FileFolder, prefix: string): string[] {
  const names = readdirSync(folder.label, { withFileTypes: true });
  return names
    .filter((one) => one.isDirectory() && one.name.startsWith(prefix))
    .map(({ name }) => name)
    .sort();
}
