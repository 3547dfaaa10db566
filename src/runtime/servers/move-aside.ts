/**
 * How many folders with damaged data are kept (`damaged-…`), and when only the reason of one; moves data there, or
 * keeps it under second names before `cluster recover`. What a restore replaces is kept until somebody deletes it.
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

/** What a folder held before `cluster recover`. */
const RECOVERED = 'before-recover-';

/**
 * Moves everything out of the way. One such folder is kept at most, and only its reason when the disk would have no room
 * for as much again. Returns where it is.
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

/** Keeps all files under second names, without a copy where the disk can do that. Returns where. */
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

/** Notes in the `work` of a restore that everything goes out of its way, which `finishMoving` then does. Returns where to. */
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
