/**
 * Moves or links the content of a data directory into a subdirectory: corrupt data (`damaged-…`),
 * and the state before `cluster recover` or a restore. Only `damaged-…` directories are deleted
 * automatically.
 */
import {
  copyFileSync,
  linkSync,
  mkdirSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import type { FileFolder } from '../../platform/files.ts';
import { replaceFile } from '../../storage/file-io.ts';
import { asides, DAMAGED, finishMoving, NOTE, REASON } from './unfinished-move.ts';

const RECOVERED = 'before-recover-';

/**
 * Moves all files to a new `damaged-…` directory, replacing any earlier one, and returns its path.
 * If the disk lacks space for a second copy of the data, only the reason is retained.
 */
export function moveAside(folder: FileFolder, reason: string): string {
  for (const name of asides(folder, DAMAGED)) rmSync(join(folder.label, name), { recursive: true });
  const target = newFolder(folder, DAMAGED, reason);
  replaceFile(folder, NOTE, new TextEncoder().encode(target));
  finishMoving(folder);
  const path = join(folder.label, target);
  const free = folder.freeBytes?.() ?? null;
  const files = readdirSync(path).filter((name) => name !== REASON);
  const bytes = files.reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
  if (free !== null && free < bytes) for (const name of files) rmSync(join(path, name));
  return path;
}

/**
 * Preserves all files as hard links, or as copies if the file system has none. Returns their
 * directory.
 */
export function keepAside(folder: FileFolder, reason: string): string {
  const target = newFolder(folder, RECOVERED, reason);
  for (const name of folder.list()) {
    const [from, to] = [join(folder.label, name), join(folder.label, target, name)];
    try {
      linkSync(from, to);
    } catch {
      copyFileSync(from, to);
    }
  }
  folder.syncFolder();
  return join(folder.label, target);
}

/**
 * Writes a move marker to the restore's `work` directory, so that `finishMoving` moves the old
 * files aside. Returns their destination.
 */
export function noteRestoreAside(folder: FileFolder, work: FileFolder, reason: string): string {
  const target = newFolder(folder, 'before-restore-', reason);
  replaceFile(work, NOTE, new TextEncoder().encode(target));
  return join(folder.label, target);
}

function newFolder(folder: FileFolder, prefix: string, reason: string): string {
  const name = `${prefix}${new Date().toISOString().replace(/[:.]/g, '-')}`;
  const path = join(folder.label, name);
  mkdirSync(path, { mode: 0o700 });
  writeFileSync(join(path, REASON), `${reason}\n`, { mode: 0o600 });
  folder.syncFolder();
  return name;
}
