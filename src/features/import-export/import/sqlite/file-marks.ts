/** The counters that tell the drop-in drivers about the file of a database (decision 0060). A fork copies them. */
import { HEADER, WAL_VERSION } from '../../../../../wasm/file-header.ts';
import type { CallOptions, Client } from '../../../../client/contract.ts';
import type { ImportFile } from '../../../../client/import-contract.ts';
import type { Counter } from '../../../../client/modules/counters.ts';
import { crc32c } from '../../../../util/crc32c.ts';
import { MIRRORED_MARK } from '../../../../wire/databases.ts';

const IMPORTED = '_file.imported.';
const CHUNK_BYTES = 1024 * 1024;

/** It is 1 if the database's file is a mirror. Otherwise the file is a placeholder. */
export function mirroredMark(database: Client): Counter {
  return database.counter(MIRRORED_MARK);
}

/** It is 1 if the file is in WAL mode. The database's own header never says so. */
export const WAL_MARK = '_file.wal';

/** It is 1 if that file was imported. Another machine with the same file then has nothing new. */
export function importedMark(database: Client, fingerprint: string): Counter {
  return database.counter(IMPORTED + fingerprint);
}

/** For a database without tables, whose marks are those of imports that did not finish. */
export async function removeImportedMarks(database: Client, options: CallOptions): Promise<void> {
  for (const { name } of await database.counters({ ...options, prefix: IMPORTED }))
    await database.counter(name).delete(options);
}

/** It is 1 while the database takes over the mirror of the database `id`, so that a crash in a rename leaves no unknown file. */
export function renamedMark(database: Client, id: number): Counter {
  return database.counter(`_file.renamed.${id}`);
}

/** The cache of `main` that has the ids of the databases whose files an application has deleted. */
export const TOMBSTONES = '_file.deleted';

export async function fingerprintOf(
  file: ImportFile,
  wal: ImportFile | undefined,
): Promise<string> {
  let checksum = 0;
  for (const part of wal ? [file, wal] : [file]) {
    for (let at = 0; at < part.size; at += CHUNK_BYTES) {
      const bytes = await part.read(at, Math.min(CHUNK_BYTES, part.size - at));
      checksum = crc32c(bytes, 0, bytes.length, checksum);
    }
  }
  return `${file.size + (wal?.size ?? 0)}-${checksum.toString(16)}`;
}

/** Any other file leaves the mode as it is, because the copy of a mirror does not have it. */
export async function markIfWal(
  database: Client,
  file: ImportFile,
  options: CallOptions,
): Promise<void> {
  const [version] = await file.read(HEADER.readVersion, 1);
  if (version === WAL_VERSION) await database.counter(WAL_MARK).set(1, options);
}

/** Sets the marks of an import, and returns its `importedMark`. */
export async function markImported(
  database: Client,
  file: ImportFile,
  wal: ImportFile | undefined,
  options: CallOptions,
): Promise<Counter> {
  const mark = importedMark(database, await fingerprintOf(file, wal));
  await Promise.all([
    mirroredMark(database).set(1, options),
    mark.set(1, options),
    markIfWal(database, file, options),
  ]);
  return mark;
}
