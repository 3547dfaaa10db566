/** Resolves the path of a call as the system does, and decides whether it is worth a question to the cluster. */
import { realpathSync } from 'node:fs';
import { basename, dirname, join, resolve, sep } from 'node:path';
import type { DeclaredFiles } from '../declared-files.ts';
import { hasDatabaseExtension, JOURNAL_SUFFIX } from '../mirror/file-names.ts';
import { glance, isSqliteFile } from '../mirror/stamp.ts';
import { realPath } from '../names.ts';
import { filesForCalls, type ThreadFiles } from '../thread/files.ts';
import { isSidecar } from './directories.ts';
import { declaredForCalls } from './prefilter.ts';
import { fs, hasSidecar, pathIn, withoutHooks } from './state.ts';

/** A path that may be a database's, and the way to its cluster. */
export interface Suspect {
  readonly path: string;
  readonly files: ThreadFiles;
}

/** On Windows, `..` only removes the name before it. */
const THROUGH_LAST_PARENT = sep === '/' ? /^(?:.*\/)?\.\.(?=\/|$)/s : /(?!)/;

/** The absolute path without `..`, which follows symbolic links. Null if that passes through a missing directory. */
function absolute(given: unknown): string | null {
  const path = pathIn(given);
  if (!path) return null;
  const [start] = THROUGH_LAST_PARENT.exec(path) ?? [];
  try {
    return start
      ? resolve(realpathSync.native(start), `.${path.slice(start.length)}`)
      : resolve(path);
  } catch {
    return null;
  }
}

/** The path that a call reads or writes. */
export function targetPath(given: unknown): string | null {
  const path = absolute(given);
  return path && realPath(path);
}

/** The path that a delete or rename acts on, which is a symbolic link itself. */
export function entryPath(given: unknown): string | null {
  const path = /(?:^|[\\/])\.\.?[\\/]*$/.test(pathIn(given) ?? '') ? null : absolute(given);
  return path && join(realPath(dirname(path)), basename(path));
}

/** Whether the path can only be a directory's. */
export function endsAsDirectory(given: unknown): boolean {
  return /[\\/]\.?$/.test(pathIn(given) ?? '');
}

export function kindOf(path: string): 'missing' | 'file' | 'directory' | 'other' {
  try {
    const stats = withoutHooks(() => fs.lstatSync(path, { throwIfNoEntry: false }));
    if (stats === undefined) return 'missing';
    return stats.isFile() ? 'file' : stats.isDirectory() ? 'directory' : 'other';
  } catch {
    // The original function has its own error for that.
    return 'other';
  }
}

/** Null if the call is certainly an ordinary one. `path` is real. */
export function suspect(path: string | null): Suspect | null {
  if (path === null || !/^(?:file|missing)$/.test(kindOf(path)) || isSidecar(dirname(path)))
    return null;
  const declared = declaredForCalls();
  if (declared === null || !isDeclaredDatabase(declared, path)) return null;
  const files = filesForCalls();
  return files && { path, files };
}

/** A declared directory can have other files too. */
function isDeclaredDatabase(declared: DeclaredFiles, path: string): boolean {
  if (!declared.declares(path)) return false;
  if (hasDatabaseExtension(path) || hasSidecar(path)) return true;
  return glance(path).kind !== 'ordinary' || isSqliteFile(path);
}

/** Like `suspect`, for an argument whose symbolic links are followed. */
export function suspectIn(given: unknown): Suspect | null {
  return endsAsDirectory(given) ? null : suspect(targetPath(given));
}

/** Whether SQLite would take the file for the `-wal` or `-journal` of a mirror. */
export function isJournalOfMirror(path: string | null): path is string {
  if (path === null || !JOURNAL_SUFFIX.test(path)) return false;
  const file = suspect(path.replace(JOURNAL_SUFFIX, ''));
  return file !== null && glance(file.path).stamp !== undefined;
}
