/** Passes remote URLs, embedded replicas and encrypted files to the installed libsql package. */
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { loadOriginal } from '../register/originals.ts';
import { fileIn, refuseDeclared } from '../register/unreplaced.ts';
import { reportBypass } from '../register/warnings.ts';
import { keyRefusal } from '../sql-keys.ts';
import type { DatabaseOptions } from './types.ts';

/** The file of `libsql` or of `libsql/promise`. */
export type Entry = 'index.js' | 'promise.js';

interface Original {
  new (path: string, options?: DatabaseOptions): object;
  readonly SqliteError: new () => Error;
}

const USE_OWN_KEY = 'set QUORLITE_ENCRYPTION_KEY';

export const loadedOriginals: Map<Entry, Original> = new Map();

/** The original's connection, or null for a local database. */
export function openWithOriginal(
  entry: Entry,
  path: string,
  options: DatabaseOptions | undefined,
): object | null {
  const option = (['syncUrl', 'encryptionKey'] as const).find((name) => options?.[name]);
  if (option !== undefined) refuseDeclared(`libsql with ${option}`, path, remedyFor(option));
  else if (!/^(?:libsql|https?|wss?):\/\//.test(path)) {
    if (options?.['remoteEncryptionKey'] && fileIn(path) !== null)
      throw keyRefusal('remoteEncryptionKey');
    return null;
  }
  const Original = loadedOriginals.get(entry) ?? load(entry, option);
  loadedOriginals.set(entry, Original);
  const advice = option === 'encryptionKey' ? ` (${USE_OWN_KEY} instead)` : '';
  if (option)
    reportBypass(`The libsql database ${path}`, `because it has the option ${option}${advice}`);
  return new Original(path, options);
}

function remedyFor(option: string): string {
  const instead = option === 'encryptionKey' ? ` and ${USE_OWN_KEY}` : '';
  return `remove ${option}${instead}, or move the file from QUORLITE_REPLICATED_FILES to QUORLITE_LOCAL_FILES`;
}

function load(entry: Entry, option: string | undefined): Original {
  const directory = startDirectories()
    .flatMap(ancestors)
    .map((parent) => join(parent, 'node_modules', 'libsql'))
    // The package for `overrides` has the same name, but not this file.
    .find((candidate) => existsSync(join(candidate, 'sqlite-error.js')));
  if (directory === undefined)
    throw new Error(
      `${option ? `The option ${option}` : 'A remote URL'} needs the original libsql package, which is not installed, so nothing was opened. Install libsql without an override, or ${option ? `remove ${option} to keep the database in the cluster${option === 'encryptionKey' ? `, and ${USE_OWN_KEY}` : ''}` : 'open the URL with @libsql/client'}`,
    );
  const path = join(directory, entry);
  return loadOriginal(() => createRequire(path)(path));
}

/** Those of the main script, of the process and of this package. */
function startDirectories(): string[] {
  const directories = [process.cwd()];
  try {
    directories.push(dirname(fileURLToPath(import.meta.url)));
    // Resolving follows links, and completes a directory or a name without its extension.
    const main = resolve(process.argv[1]!);
    directories.unshift(dirname(createRequire(main).resolve(main)));
  } catch {
    // There is no main script.
  }
  return directories;
}

function ancestors(directory: string): string[] {
  const parent = dirname(directory);
  return parent === directory ? [directory] : [directory, ...ancestors(parent)];
}
