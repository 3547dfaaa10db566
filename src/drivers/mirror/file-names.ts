/** The names by which database files are recognized. `quorlite/register` loads this, so it imports nothing. */

/** Appended to a database file's name, it names its `Sidecar`. */
export const SIDECAR_SUFFIX = '-quorlite';

/** A file that this machine has never had is looked up in the cluster only if it has such a name. */
export function hasDatabaseExtension(name: string): boolean {
  return /\.(?:sqlite3?|db3?)$/i.test(name);
}

/** Every sidecar has this file. A directory without it is the user's, whatever its name is. */
export const SIDECAR_TAG = 'quorlite-sidecar';

export const JOURNAL_SUFFIX: RegExp = /-(?:wal|journal)$/;
