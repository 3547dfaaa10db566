/** Makes a directory show the files whose databases the cluster has, before the application lists, copies or removes it. */
import { existsSync, mkdirSync, statSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import type { DatabaseInfo } from '../../../../wire/databases.ts';
import { hasDatabaseExtension } from '../../../mirror/file-names.ts';
import { glance, isBareMarker } from '../../../mirror/stamp.ts';
import type { Listing, PathResults } from '../../protocol.ts';
import { hasCode } from '../retry.ts';
import type { ApplicationFiles } from './application-files.ts';

const CONCURRENT_DOWNLOADS = 8;

async function databasesOf(files: ApplicationFiles, prefix: string): Promise<DatabaseInfo[]> {
  const { host, locator } = await files.access();
  try {
    return await locator.read((options) => host.client.databases.list({ ...options, prefix }));
  } catch (error) {
    // A cluster below feature level 4 has no catalog.
    if (hasCode(error, 'NOT_SUPPORTED')) return [];
    throw error;
  }
}

export async function listDirectory(
  files: ApplicationFiles,
  directory: string,
  listing: Listing,
): Promise<PathResults['list']> {
  const { names, declared } = files;
  const ids = new Map<string, number | null>(names.assignedPaths.map((path) => [path, null]));
  for (const { name, id } of await databasesOf(files, names.prefixOf(directory))) {
    const path = hasDatabaseExtension(name) ? names.pathOf(name) : null;
    if (path !== null) ids.set(path, id);
  }
  const found = new Set(listing.files);
  for (const path of listing.files) {
    const { stamp } = glance(path);
    // Another instance may have deleted it.
    if (stamp !== undefined && stamp.database !== ids.get(path) && declared.isReplicated(path))
      await files.exists(path);
  }
  const missing: string[] = [];
  for (const path of ids.keys()) {
    if (!path.startsWith(join(directory, sep)) || !declared.isReplicated(path)) continue;
    if (isBelowFile(path)) continue;
    if (listing.depth === 'obstacle') {
      const { locator } = await files.access();
      if (await locator.isMirrored(await locator.locate(path, glance))) await files.exists(path);
      if (existsSync(path)) break;
    } else if (listing.depth === 'names') {
      found.add(path);
      mkdirSync(directory, { recursive: true });
    } else if (listing.depth === 'itself') mkdirSync(directory, { recursive: true });
    else if (listing.depth === 'all' || dirname(path) === directory) {
      found.add(path);
      if (!existsSync(path) || isBareMarker(glance(path))) missing.push(path);
    } else
      mkdirSync(join(directory, relative(directory, path).split(sep)[0]!), { recursive: true });
  }
  while (missing.length > 0)
    await Promise.all(missing.splice(0, CONCURRENT_DOWNLOADS).map((path) => files.exists(path)));
  return [...found];
}

/** This machine may have a file where another has a directory. */
function isBelowFile(path: string): boolean {
  let above = dirname(path);
  while (!existsSync(above) && above !== dirname(above)) above = dirname(above);
  return !statSync(above).isDirectory();
}
