/** Finds the database files in a directory. It always asks the cluster, because another instance may just have added one. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { SIDECAR_SUFFIX } from '../mirror/file-names.ts';
import { type Task, waitFor } from '../task.ts';
import { filesForCalls } from '../thread/files.ts';
import type { Listing } from '../thread/protocol.ts';
import { declaredForCalls } from './prefilter.ts';
import { fs, hasSidecar, withoutHooks } from './state.ts';

interface SearchOptions extends Pick<Listing, 'isLazy'> {
  readonly walksTree?: boolean;
}

/** Creates the files and directories that only the cluster has, up to `depth`. Returns the database files there. */
export function* databasesIn(
  directory: string,
  depth: Listing['depth'],
  { walksTree = depth === 'all', ...options }: SearchOptions = {},
): Task<readonly string[]> {
  const files = filesForCalls();
  if (!files?.declared.mayContain(directory) || files.isInDataDirectory(directory)) return [];
  const local = depth === 'itself' ? [] : yield* filesIn(directory, walksTree);
  return yield* files.request({ op: 'list', path: directory, depth, files: local, ...options });
}

/** The files on this machine that may be databases. */
export function* filesIn(
  directory: string,
  isRecursive: boolean,
  found: string[] = [],
): Task<string[]> {
  const declared = declaredForCalls();
  if (!declared?.mayContain(directory)) return found;
  const options = { withFileTypes: true } as const;
  let entries: { name: string; isFile(): boolean; isDirectory(): boolean }[];
  try {
    entries = yield* waitFor({
      block: () => readdirSync(directory, options),
      promise: () => withoutHooks(() => fs.promises.readdir(directory, options)),
    });
  } catch {
    // The original function has its own error for that.
    return found;
  }
  for (const entry of entries) {
    const { name } = entry;
    const whole = join(directory, name);
    if (entry.isFile()) {
      if (declared.declares(whole)) found.push(whole);
    } else if (isRecursive && entry.isDirectory() && name !== 'node_modules' && !isSidecar(whole))
      yield* filesIn(whole, true, found);
  }
  return found;
}

export function isSidecar(path: string): boolean {
  return path.endsWith(SIDECAR_SUFFIX) && hasSidecar(path.slice(0, -SIDECAR_SUFFIX.length));
}
