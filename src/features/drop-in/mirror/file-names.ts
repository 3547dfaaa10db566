/** The names by which database files are recognized. `quorlite/register` loads this, so it imports nothing. */

/** Appended to a database file's name, it names its `Sidecar`. */
export const SIDECAR_SUFFIX = '-quorlite';

/** A declared directory has other files too. One with such a name is a database, whatever its content is. */
export function hasDatabaseExtension(name: string): boolean {
  return /\.(?:sqlite3?|db3?)$/i.test(name);
}

/** Whether a path is that of a module or of settings. Loaders test for many, so none is looked up as a directory. */
export function hasSourceName(path: string): boolean {
  return /\.(?:[cm]?[jt]sx?|json[c5]?|map|node|wasm|ya?ml|toml)$|(?:^|[\\/])\.env(?:\.[\w.]+)?$/.test(
    path,
  );
}

/** Every sidecar has this file. A directory without it is the user's, whatever its name is. */
export const SIDECAR_TAG = 'quorlite-sidecar';

export const JOURNAL_SUFFIX: RegExp = /-(?:wal|journal)$/;

/** The directories of a sidecar that have a `SavedReplica`. */
export const SAVED_REPLICAS = { plain: 'replica', encrypted: 'replica-encrypted' } as const;
