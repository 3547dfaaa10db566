/** Reads and validates the migration files of a directory. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { getBOMEncoding } from '@exodus/bytes/encoding-browser.js';
import { decodeText } from '../../util/decode-text.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import type { Migration } from '../../wire/operation.ts';
import { OWN_FILE_NAME } from '../migrators/records.ts';
import { DOWN_FILE } from '../migrators/wrangler-folder.ts';
import { whyUnreadable } from './text-file.ts';
import { readdir } from './unhooked-fs.ts';

/** Typical misnamings by editors: `1_users.sql.txt`, `1_users.txt`, `1_users.sql~`. */
const MISNAMED = /^(\d{1,15})[_-].*\.(txt|\w*sql\b.*)$/i;
/** Other tools' migrations: `20260131120000_init/`, `001_users.js`. */
const NUMBERED = /^\d+[_-]/;
/** Flyway, Diesel and most other tools cannot connect to a cluster. */
const CONVERT =
  'nothing was applied; put the SQL of each migration in a file of its own, as 0001_NAME.sql, 0002_NAME.sql and so on; if the database already has their changes, record them with quorlite migrate baseline';

export interface MigrationFile extends Migration {
  readonly path: string;
  readonly fileName: string;
}

/** Throws `BAD_REQUEST` if the directory cannot be read. */
export function namesIn(folder: string): Promise<string[]> {
  return readdir(folder).catch(unreadable(folder, 'folder'));
}

function unreadable(path: string, kind: 'file' | 'folder'): (cause: unknown) => never {
  return (cause) => {
    throw new QuorliteError('BAD_REQUEST', `${path}: ${whyUnreadable(cause, path, kind)}`, {
      cause,
    });
  };
}

/**
 * Reads the files named `NUMBER_NAME.sql`, ignoring hidden files and other extensions. Throws
 * `BAD_REQUEST` for a missing directory, a missing or duplicate number, invalid text, a misnamed
 * migration, or only migrations in another tool's format. A misnamed file is ignored as a copy if a valid one has its number.
 */
export async function readMigrations(folder: string): Promise<MigrationFile[]> {
  const names = await namesIn(folder);
  const files = new Map<number, MigrationFile>();
  for (const file of names.filter((name) => /^[^.].*\.sql$/i.test(name)).sort()) {
    const path = join(folder, file);
    const [, number, name] = OWN_FILE_NAME.exec(file) ?? [];
    if (number === undefined || name === undefined) {
      throw badRequest(`${path} is not named NUMBER_NAME.sql`, CONVERT);
    }
    if (DOWN_FILE.test(file)) {
      throw badRequest(
        `the migrations in ${folder} are ambiguous: ${file} seems to undo a migration`,
        "nothing was applied; move it to another directory, or select Wrangler's files with migrationsPattern or --pattern, such as '*.up.sql'",
      );
    }
    const id = Number(number);
    const other = files.get(id);
    if (other !== undefined) {
      throw badRequest(`${other.path} and ${path} have the same number`);
    }
    const sql = sqlOf(await readFile(path).catch(unreadable(path, 'file')), path);
    files.set(id, { id, name, sql, path, fileName: file });
  }
  for (const file of names) {
    const number = MISNAMED.exec(file)?.[1];
    if (number === undefined || files.has(Number(number))) continue;
    throw badRequest(
      `${join(folder, file)} does not end with .sql`,
      'rename it if it is a migration, otherwise move it to another directory',
    );
  }
  const foreign = files.size === 0 && names.find((name) => NUMBERED.test(name));
  if (foreign) {
    throw badRequest(
      `${folder} has no file named NUMBER_NAME.sql, and ${foreign} is in another format`,
      CONVERT,
    );
  }
  return [...files.values()];
}

/** The SQL that is sent and hashed. It includes a UTF-8 byte-order mark. */
function sqlOf(bytes: Uint8Array, path: string): string {
  const marked = getBOMEncoding(bytes) === 'utf-8';
  return `${marked ? '\ufeff' : ''}${decodeText(bytes, path)}`;
}
