/** Decides whether a path is worth a question to the cluster, and asks it. */
import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { hasDatabaseExtension, SIDECAR_SUFFIX } from '../mirror/file-names.ts';
import { glance } from '../mirror/stamp.ts';
import { realPath } from '../names.ts';
import { type Task, waitFor } from '../task.ts';
import { filesForCalls, type ThreadFiles } from '../thread/files.ts';
import type { PathResults } from '../thread/protocol.ts';
import { fs, hookState, pathIn } from './state.ts';

/** A path that may be a database's, and the way to its cluster. */
export interface Suspect {
  readonly path: string;
  readonly files: ThreadFiles;
}

/** The path that a delete or rename acts on, which is a symbolic link itself. */
export function entryPath(path: string): string {
  const whole = resolve(path);
  return join(realPath(dirname(whole)), basename(whole));
}

/** Null if the call is certainly an ordinary one. `path` is real. */
export function suspect(path: string): Suspect | null {
  const state = hookState();
  if (dirname(path).endsWith(SIDECAR_SUFFIX)) return null;
  const stats = fs.lstatSync(Buffer.from(path), { throwIfNoEntry: false });
  if (stats !== undefined && !stats.isFile()) return null;
  const hasName = hasDatabaseExtension(path) || state?.names.has(basename(path));
  const isKnown = glance(path).stamp !== undefined || existsSync(path + SIDECAR_SUFFIX);
  if (!isKnown && !(hasName && state?.asksForFiles)) return null;
  const files = filesForCalls();
  return files === null || files.local.has(path) ? null : { path, files };
}

/** Like `suspect`, for an argument whose symbolic links are followed. */
export function suspectIn(given: unknown): Suspect | null {
  const path = pathIn(given);
  try {
    return path === null ? null : suspect(realPath(resolve(path)));
  } catch (error) {
    // The original function has its own error for a path that cannot be examined.
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    return null;
  }
}

/** The database files in a directory, after those that only the cluster has were created. */
export function* databasesIn(directory: string, isRecursive: boolean): Task<PathResults['list']> {
  const found: string[] = [];
  const count = yield* collect(directory, isRecursive, found);
  const asks = hookState()!.asksForDirectories;
  const known = asks ? found : found.filter((path) => glance(path).stamp !== undefined);
  const files = asks || known.length > 0 ? filesForCalls() : null;
  if (files === null || files.local.has(directory) || files.isInDataDirectory(directory))
    return { files: [], hasChanged: false };
  const listing = { isRecursive, files: known, isEmpty: count === 0 };
  return yield* files.request({ op: 'list', path: directory, ...listing });
}

/** Returns the number of entries. */
function* collect(directory: string, isRecursive: boolean, found: string[]): Task<number> {
  // The hooks do not intercept a Buffer.
  const [path, options] = [Buffer.from(directory), { withFileTypes: true }] as const;
  let entries: { name: string; isFile(): boolean; isDirectory(): boolean }[];
  try {
    entries = yield* waitFor({
      block: () => readdirSync(path, options),
      promise: () => fs.promises.readdir(path, options),
    });
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ENOENT' ? 0 : 1;
  }
  const names = new Set(entries.map(({ name }) => name));
  for (const entry of entries) {
    const { name } = entry;
    if (entry.isFile() && (hasDatabaseExtension(name) || names.has(name + SIDECAR_SUFFIX)))
      found.push(join(directory, name));
    else if (isRecursive && entry.isDirectory() && name !== 'node_modules')
      yield* isSidecarIn(names, name) ? [] : collect(join(directory, name), true, found);
  }
  return entries.length;
}

/** Whether `name` is the sidecar of another of the names. */
export function isSidecarIn(names: ReadonlySet<string>, name: string): boolean {
  return name.endsWith(SIDECAR_SUFFIX) && names.has(name.slice(0, -SIDECAR_SUFFIX.length));
}
