/** Finds the database files in a directory. It always asks the cluster, because another instance may just have added one. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { hasDatabaseExtension, SIDECAR_SUFFIX } from '../mirror/file-names.ts';
import { glance } from '../mirror/stamp.ts';
import { type Task, waitFor } from '../task.ts';
import { filesForCalls } from '../thread/files.ts';
import type { Listing } from '../thread/protocol.ts';
import { fs, hasSidecar, hookState, withoutHooks } from './state.ts';

/** Creates the files and directories that only the cluster has, up to `depth`. Returns the database files there. */
export function* databasesIn(
  directory: string,
  depth: Listing['depth'],
  walksTree: boolean = depth === 'all',
): Task<readonly string[]> {
  const found: string[] = [];
  if (depth !== 'itself') yield* collect(directory, walksTree, found);
  const asks = hookState()!.asksForDirectories;
  const local = asks ? found : found.filter((path) => glance(path).stamp !== undefined);
  const files = asks || local.length > 0 ? filesForCalls() : null;
  if (files === null || !files.declared.mayContain(directory) || files.isInDataDirectory(directory))
    return [];
  return yield* files.request({ op: 'list', path: directory, depth, files: local });
}

function* collect(directory: string, isRecursive: boolean, found: string[]): Task<void> {
  const options = { withFileTypes: true } as const;
  let entries: { name: string; isFile(): boolean; isDirectory(): boolean }[];
  try {
    entries = yield* waitFor({
      block: () => readdirSync(directory, options),
      promise: () => withoutHooks(() => fs.promises.readdir(directory, options)),
    });
  } catch {
    // The original function has its own error for that.
    return;
  }
  const names = new Set(entries.map(({ name }) => name));
  for (const entry of entries) {
    const { name } = entry;
    const whole = join(directory, name);
    if (entry.isFile()) {
      const isKnown = names.has(name + SIDECAR_SUFFIX) && hasSidecar(whole);
      if (isKnown || hasDatabaseExtension(name)) found.push(whole);
    } else if (isRecursive && entry.isDirectory() && name !== 'node_modules' && !isSidecar(whole))
      yield* collect(whole, true, found);
  }
}

export function isSidecar(path: string): boolean {
  return path.endsWith(SIDECAR_SUFFIX) && hasSidecar(path.slice(0, -SIDECAR_SUFFIX.length));
}
