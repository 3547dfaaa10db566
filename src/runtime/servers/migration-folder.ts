/** Migrations from a directory of SQL files. */

import { createHash } from 'node:crypto';
import { callOptionsIn } from '../../client/call-options.ts';
import type { CallOptions, Client, FencingOptions } from '../../client/contract.ts';
import { beginOfStatement } from '../../state-machine/database/sql-text.ts';
import { countLineEnds } from '../../util/decode-text.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import { lookalikeAt } from '../../util/lookalikes.ts';
import type { Migration } from '../../wire/operation.ts';
import { type MigrationFile, readMigrations } from './read-migrations.ts';

/** Extends the client's `migrate` to accept a directory path. */
export function withMigrationFolders(client: Client): Client {
  return {
    ...client,
    database: (name) => withMigrationFolders(client.database(name)),
    migrate: async (migrations, options) => {
      if (typeof migrations !== 'string') return client.migrate(migrations, options);
      return migrateFiles(client, await readMigrations(migrations), options);
    },
  };
}

/** Applies migration files. Errors name the file and line. */
export async function migrateFiles(
  client: Client,
  files: readonly MigrationFile[],
  options: FencingOptions | undefined,
): ReturnType<Client['migrate']> {
  const reads = callOptionsIn(options);
  try {
    return await client.migrate(files.map(plain), options);
  } catch (error) {
    const same = await asApplied(client, files, error, reads);
    if (same === null) throw await withFile(client, files, error, reads);
    return client.migrate(same.map(plain), options).catch(async (again: unknown) => {
      throw await withFile(client, same, again, reads);
    });
  }
}

function plain({ id, name, sql }: MigrationFile): Migration {
  return { id, name, sql };
}

/** Extracts the migration id from the cluster's error message. */
const NAMED = /^migration (\d+) "/;

/** A budget applies to the whole call, so the cluster names no migration. The error then gets the pending files. */
async function withFile(
  client: Client,
  files: readonly MigrationFile[],
  error: unknown,
  options: CallOptions | undefined,
): Promise<unknown> {
  if (!isOverBudget(error)) return withFileAndLine(error, files);
  const applied = await appliedIds(client, options).catch(() => new Set<number>());
  const pending = files.filter(({ id }) => !applied.has(id)).sort((a, b) => a.id - b.id);
  const [first, last] = [pending.at(0), pending.at(-1)];
  if (first === undefined || last === undefined) return error;
  if (first === last)
    return amendError(error, { message: `${first.path}: ${error.message}`, cause: error });
  const advice = `these ${pending.length} migrations share one budget, so apply them one by one (quorlite migrate up --to ${first.id})`;
  return amendError(error, {
    message: `${first.path} to ${last.path}: ${error.message}`,
    hint: error.hint === undefined ? advice : `${advice}; if one is too large alone, ${error.hint}`,
    cause: error,
  });
}

function isOverBudget(error: unknown): error is QuorliteError {
  if (!(error instanceof QuorliteError) || NAMED.test(error.message)) return false;
  return error.code === 'SQL_TIMEOUT' || error.code === 'TRANSACTION_TOO_LARGE';
}

async function appliedIds(client: Client, options: CallOptions | undefined): Promise<Set<number>> {
  const { rows } = await client.queryRaw('SELECT id FROM quorlite_migrations', [], options);
  return new Set(rows.map(([id]) => Number(id)));
}

/** Prefixes the error message with the file, and the line if it is known. */
function withFileAndLine(error: unknown, files: readonly MigrationFile[]): unknown {
  if (!(error instanceof QuorliteError)) return error;
  const id = Number(NAMED.exec(error.message)?.[1]);
  const file = files.find((candidate) => candidate.id === id);
  if (file === undefined) return error;
  const known = error.offset !== undefined || error.statement !== undefined;
  const at = error.offset ?? beginOfStatement(file.sql, error.statement);
  const line = known ? `:${countLineEnds(file.sql, 0, at) + 1}` : '';
  const hints = [lookalikeAt(file.sql, error.offset), error.hint].filter(
    (part) => part !== undefined,
  );
  const hint = hints.length > 0 ? hints.join('; ') : undefined;
  return amendError(error, {
    message: `${file.path}${line}: ${error.message}`,
    hint,
    cause: error,
  });
}

/**
 * Replaces each file's SQL with the applied version if they differ only in a byte-order mark or
 * line endings, as editors and Git cause. Returns null if that is not the cause of `error`.
 */
async function asApplied(
  client: Client,
  files: readonly MigrationFile[],
  error: unknown,
  options: CallOptions | undefined,
): Promise<readonly MigrationFile[] | null> {
  if (!(error instanceof QuorliteError) || error.code !== 'MIGRATION_MISMATCH') return null;
  const { rows } = await client.queryRaw('SELECT id, hash FROM quorlite_migrations', [], options);
  const applied = new Map(rows.map(([id, hash]) => [id, hash]));
  let changed = false;
  const same = files.map((file) => {
    const hash = applied.get(file.id);
    if (hash === undefined || hash === hashOf(file.sql)) return file;
    const sql = variantsOf(file.sql).find((text) => hashOf(text) === hash);
    changed ||= sql !== undefined;
    return sql === undefined ? file : { ...file, sql };
  });
  return changed ? same : null;
}

/** All variants of `sql` in line endings and byte-order mark. */
function variantsOf(sql: string): string[] {
  const lines = sql.split(/\r\n|\r|\n/);
  if (lines.at(-1) === '') lines.pop();
  const joined = ['\n', '\r\n', '\r'].flatMap((end) => {
    const text = lines.join(end);
    return [text, `${text}${end}`];
  });
  return [sql, ...joined].flatMap((text) => [text, `\ufeff${text}`]);
}

function hashOf(sql: string): string {
  return createHash('sha256').update(sql).digest('hex');
}
