/** `backup()` of node:sqlite. */

import { FileBackup } from '../common/database-file.ts';
import type { BackupProgress } from '../common/types.ts';
import { SqliteFailure } from '../engine/errors.ts';
import type { DatabaseSync } from './database.ts';
import { convertError, invalidState, invalidType, optionReader, outOfRange } from './errors.ts';
import { fileOf, handles, pathOf } from './handle.ts';
import type { DatabasePath } from './types.ts';

/** Options of `backup()`. */
export interface BackupOptions {
  /** The database to copy. Default: `main`. */
  source?: string | undefined;
  /** The database of the destination, which can only be `main`. */
  target?: string | undefined;
  /** The number of pages in each step. Default: 100. */
  rate?: number | undefined;
  /** Called between steps. */
  progress?: ((progress: BackupProgress) => void) | undefined;
}

/** Copies a snapshot to a local SQLite file, which appears when it is complete. Resolves to its number of pages. */
export function backup(
  sourceDb: DatabaseSync,
  path: DatabasePath,
  options?: BackupOptions,
): Promise<number> {
  const handle = handles.get(sourceDb);
  if (handle === undefined)
    throw invalidType('The "sourceDb" argument must be an instance of Database.');
  const connection = handle.open;
  const destination = fileOf(pathOf(path));
  const option = optionReader(options);
  const rate = option('rate', 'an integer') ?? 100;
  if (rate < 1) throw outOfRange('The "options.rate" argument must be a positive integer.');
  const source = option('source', 'a string') ?? 'main';
  const target = option('target', 'a string') ?? 'main';
  const report = option('progress', 'a function');

  async function copy(): Promise<number> {
    if (target.toLowerCase() !== 'main')
      throw new SqliteFailure('SQLITE_ERROR', `unknown database ${target}`);
    const file = new FileBackup(connection, source, destination);
    try {
      for (;;) {
        await new Promise(setImmediate);
        if (handle?.connection !== connection) throw invalidState('database is not open');
        const progress = file.copy(rate);
        if (progress.remainingPages === 0) return progress.totalPages;
        report?.(progress);
      }
    } finally {
      file.close();
    }
  }
  return copy().catch((error) => Promise.reject(convertError(error)));
}
