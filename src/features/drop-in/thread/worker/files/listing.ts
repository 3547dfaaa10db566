/** Makes a directory show the files whose databases the cluster has, before the application lists, copies or removes it. */

import { existsSync, lstatSync, statSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { createDirectories } from '../../../../../runtime/servers/file-owner.ts';
import type { DatabaseInfo } from '../../../../../wire/databases.ts';
import { mirrorMode } from '../../../mirror/placement.ts';
import { glance, isBareMarker } from '../../../mirror/stamp.ts';
import { realDirectories } from '../../../names.ts';
import type { Listing, PathResults } from '../../protocol.ts';
import type { ApplicationFiles } from './application-files.ts';

const CONCURRENT_DOWNLOADS = 8;

export interface ListedFile {
  readonly path: string;
  readonly info: DatabaseInfo;
}

/** The replicated files at any depth that the cluster has. It changes nothing on this machine. */
export async function* databasesBelow(
  files: ApplicationFiles,
  directory: string,
): AsyncIterable<ListedFile> {
  const { names, declared } = files;
  const { locator } = await files.access();
  const start = join(directory, sep);
  const seen = new Set<string>();
  const isWanted = (path: string): boolean =>
    path.startsWith(start) && !seen.has(path) && declared.declares(path);
  const resolveLinks = realDirectories();
  for await (const info of locator.databases(...names.prefixesOf(directory))) {
    const recorded = info.file && names.recordedPath(info.name, info.file, resolveLinks);
    const path = recorded ?? names.pathOf(info.name, resolveLinks);
    if (path === null || !isWanted(path) || names.isOfOtherPrefix(info.file)) continue;
    if (!(await locator.isListed(info))) continue;
    seen.add(path);
    yield { path, info };
  }
  for (const [path, name] of [...names.assigned, ...(await locator.otherSpellings())]) {
    const info = isWanted(path) ? await locator.infoOf(name) : null;
    if (info !== null && (await locator.isListed(info))) yield { path, info };
  }
}

export async function listDirectory(
  files: ApplicationFiles,
  directory: string,
  listing: Listing,
): Promise<PathResults['list']> {
  const { depth, isLazy } = listing;
  const ids = new Map<string, number>();
  for await (const { path, info } of databasesBelow(files, directory)) {
    if (isBelowFile(path) || lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()) continue;
    ids.set(path, info.id);
    if (depth === 'itself') break;
  }
  const found = new Set<string>();
  for (const path of listing.files) {
    const { stamp } = glance(path);
    // Another instance may have deleted it.
    if (stamp !== undefined && stamp.database !== ids.get(path) && files.declared.declares(path))
      await files.exists(path);
    if (!isLazy) found.add(path);
  }
  const directories = new Set<string>();
  const missing: string[] = [];
  for (const path of ids.keys()) {
    if (depth === 'obstacle') {
      const { locator } = await files.access();
      if (await locator.isMirrored(await locator.locate(path, glance))) await files.exists(path);
      if (existsSync(path)) break;
    } else if (depth === 'names' || depth === 'itself') {
      if (depth === 'names') found.add(path);
      directories.add(directory);
    } else if (depth === 'all' || dirname(path) === directory) {
      found.add(path);
      if (isLazy) directories.add(dirname(path));
      else if (!existsSync(path) || isBareMarker(glance(path))) missing.push(path);
    } else directories.add(join(directory, relative(directory, path).split(sep)[0]!));
  }
  for (const path of directories) createDirectories(path);
  while (missing.length > 0)
    await Promise.all(missing.splice(0, CONCURRENT_DOWNLOADS).map((path) => files.exists(path)));
  return [...found];
}

/** Undefined unless the file is missing, and the cluster has its database. */
export async function describeRemote(
  files: ApplicationFiles,
  path: string,
): Promise<PathResults['exists']> {
  const { locator } = await files.access();
  const location = await locator.locate(path, glance);
  if (location.found.kind !== 'missing' || !(await locator.isMirrored(location))) return undefined;
  const { id, bytes, file } = location.info!;
  createDirectories(dirname(path));
  return {
    path,
    id,
    size: bytes,
    mode: mirrorMode(file?.mode),
    modifiedAt: file?.modifiedAt ?? Date.now(),
  };
}

/** This machine may have a file where another has a directory. */
function isBelowFile(path: string): boolean {
  let above = dirname(path);
  while (!existsSync(above) && above !== dirname(above)) above = dirname(above);
  return !statSync(above).isDirectory();
}
