/**
 * How a node proves which data directory it holds. It accepts WebSockets below a path that names the directory's device and
 * inode, and the other processes of that directory dial no other path. So any other node refuses them before the login,
 * whatever its port and secret.
 */
import type { ResolvedConfig } from '../../config/resolved-config.ts';
import { directoryId } from './lock-holder.ts';

export function directoryPath(id: string): string {
  return `/directories/${id}`;
}

/** Adds the directory's path below each of `basePaths`. The node must have locked the directory. */
export function withDirectoryPaths(
  basePaths: string[],
  { storage, dataDir }: ResolvedConfig,
): string[] {
  const id = storage === 'file' ? findDirectoryId(dataDir) : null;
  if (id === null) return basePaths;
  return basePaths.flatMap((base) => [base, base + directoryPath(id)]);
}

/** Null if `path` is missing or cannot be read. */
export function findDirectoryId(path: string): string | null {
  try {
    return directoryId(path);
  } catch {
    return null;
  }
}
