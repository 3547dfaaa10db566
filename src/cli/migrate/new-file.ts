import { mkdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { readMigrations } from '../../runtime/servers/read-migrations.ts';
import { whyUnreadable } from '../../runtime/servers/text-file.ts';
import { badRequest } from '../../wire/error.ts';
import { UsageError } from '../usage.ts';

/**
 * Creates the next migration file and resolves to its path. Its number has as many digits as the
 * last one.
 */
export async function newMigration(folder: string, title: string): Promise<string> {
  const name = title
    .replace(/\.sql$/i, '')
    .toLowerCase()
    .match(/[\p{L}\p{M}\p{N}]+/gu)
    ?.join('_');
  if (!name) throw new UsageError('NAME is missing', 'quorlite migrate new add_users');
  function unwritable(cause: unknown): never {
    throw badRequest(`${folder}: ${whyUnreadable(cause, folder, 'folder')}`);
  }
  await mkdir(folder, { recursive: true }).catch(unwritable);
  const last = (await readMigrations(folder)).sort((a, b) => a.id - b.id).at(-1);
  const digits = last ? basename(last.path).search(/\D/) : 4;
  const path = join(folder, `${String((last?.id ?? 0) + 1).padStart(digits, '0')}_${name}.sql`);
  await writeFile(
    path,
    '-- Runs as one transaction. Do not edit it after it is applied; add a new migration.\n',
    { flag: 'wx' },
  ).catch(unwritable);
  return path;
}
