/** Which files of a folder are migrations, and what is wrong with the names of others. */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText } from '../../wire/decode-text.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { Migration } from '../../wire/operation.ts';
import { whyUnreadable } from './text-file.ts';

/** `0001_create_users.sql`: number and name. */
const FILE_NAME = /^(\d{1,15})[_-](.+)\.sql$/i;
/** What editors make of such a name: `1_users.sql.txt`, `1_users.txt`, `1_users.sql~`. */
const MISNAMED = /^(\d{1,15})[_-].*\.(txt|\w*sql\b.*)$/i;

/** A migration, and where it was read. */
export interface MigrationFile extends Migration {
  readonly path: string;
}

/**
 * Reads the files `NUMBER_NAME.sql` of a folder; hidden files and those that do not end with `.sql` are left alone. Throws
 * `BAD_REQUEST` for a folder that is not there, a file whose name has no number, two with the same, what is no text, and a
 * migration under a wrong ending: beside one with its number it is a copy.
 */
export async function readMigrations(folder: string): Promise<MigrationFile[]> {
  function unreadable(path: string, kind: 'file' | 'folder'): (cause: unknown) => never {
    return (cause) => {
      throw new QuorliteError('BAD_REQUEST', `${path}: ${whyUnreadable(cause, path, kind)}`, {
        cause,
      });
    };
  }
  const names = await readdir(folder).catch(unreadable(folder, 'folder'));
  const files = new Map<number, MigrationFile>();
  for (const file of names.filter((name) => /^[^.].*\.sql$/i.test(name)).sort()) {
    const path = join(folder, file);
    const [, number, name] = FILE_NAME.exec(file) ?? [];
    if (number === undefined || name === undefined) {
      throw new QuorliteError('BAD_REQUEST', `${path} is not named NUMBER_NAME.sql`);
    }
    const id = Number(number);
    const other = files.get(id);
    if (other !== undefined) {
      throw new QuorliteError('BAD_REQUEST', `${other.path} and ${path} have the same number`);
    }
    const sql = sqlOf(await readFile(path).catch(unreadable(path, 'file')), path);
    files.set(id, { id, name, sql, path });
  }
  for (const file of names) {
    const number = MISNAMED.exec(file)?.[1];
    if (number === undefined || files.has(Number(number))) continue;
    throw new QuorliteError('BAD_REQUEST', `${join(folder, file)} does not end with .sql`, {
      hint: 'rename it if it is a migration, otherwise move it to another directory',
    });
  }
  return [...files.values()];
}

/** The text that is sent and hashed: the mark of UTF-8 belongs to it. */
function sqlOf(bytes: Uint8Array, path: string): string {
  const marked = bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf;
  return `${marked ? '\ufeff' : ''}${decodeText(bytes, path)}`;
}
