/** Migrations from a directory of SQL files. */

import { createHash } from 'node:crypto';
import { callOptionsIn, checkOptions } from '../../client/call-options.ts';
import type {
  CallOptions,
  Client,
  FencingOptions,
  MigrateOptions,
  MigrateResult,
} from '../../client/contract.ts';
import { findDroppedTriggers, mayDropTable, scriptsOf } from '../../sql/dropped-triggers.ts';
import {
  checkMigrationDialect,
  translateMigration,
  withDialectAdvice,
} from '../../sql/migration-dialect.ts';
import { BASELINE } from '../../sql/migration-sections.ts';
import { beginOfStatement } from '../../state-machine/database/sql-text.ts';
import { countLineEnds } from '../../util/decode-text.ts';
import { amendError, QuorliteError } from '../../util/error.ts';
import { lookalikeAt } from '../../util/lookalikes.ts';
import type { Migration } from '../../wire/operation.ts';
import {
  applyPending,
  type Ledger,
  MIGRATOR_OPTIONS,
  type MigratorOptions,
  readTriggers,
  type Selection,
} from '../migrators/ledger.ts';
import { appliedText } from '../migrators/records.ts';
import { historyOf, type OwnHistory, readFolder } from './folder-format.ts';
import type { MigrationFile } from './read-migrations.ts';

const OPTIONS = ['migrationsTable', 'migrationsPattern', ...MIGRATOR_OPTIONS];

/** Opens a client of the same database for one call. */
type Opener = () => { readonly client: Client; close(): Promise<void> };

/**
 * Extends the client's `migrate` to accept a directory path. That begins with reads, so a client whose reads wait for a
 * migration needs `openUnrestricted`.
 */
export function withMigrationFolders(client: Client, openUnrestricted?: Opener): Client {
  return {
    ...client,
    database: (name) =>
      withMigrationFolders(
        client.database(name),
        openUnrestricted && within(openUnrestricted, name),
      ),
    async migrate(migrations, options) {
      if (typeof migrations !== 'string') return client.migrate(migrations, options);
      const other = openUnrestricted?.();
      // The writes keep their order in the caller's session.
      const both = other ? { ...client, queryRaw: other.client.queryRaw } : client;
      return migrateFolder(both, migrations, options).finally(() => other?.close());
    },
  };
}

function within(open: Opener, database: string): Opener {
  return () => {
    const { client, close } = open();
    return { client: client.database(database), close };
  };
}

async function migrateFolder(
  client: Client,
  path: string,
  options: MigrateOptions | undefined,
): Promise<MigrateResult> {
  checkOptions('migrate', options, OPTIONS);
  checkMigrationDialect(options?.dialect);
  const folder = await readFolder(path, options ?? {});
  const reads = callOptionsIn(options);
  const history = await historyOf(folder, client, reads);
  const given = { ...reads, lock: options?.lock, dialect: options?.dialect };
  return history.ledger
    ? migrateLedger(client, history.ledger, given)
    : migrateOwn(client, history, given);
}

/** The number at the start of each file's name, or else its position from 1. */
export function numbersOf({ files }: Ledger): Map<string, number> {
  return new Map(files.map(({ name }, at) => [name, Number(/^\d{1,15}/.exec(name) ?? at + 1)]));
}

/** Applies the files of another tool, with the result of `db.migrate`. */
export async function migrateLedger(
  client: Client,
  ledger: Ledger,
  options: MigratorOptions,
  selection: Selection = {},
): Promise<MigrateResult> {
  const { applied, ...reports } = await applyPending(client, ledger, options, selection);
  const numbers = numbersOf(ledger);
  const last = ledger.files.findLast(({ name }) => selection.only?.has(name) ?? true);
  return {
    applied: applied.map((name) => ({ id: numbers.get(name)!, name })),
    current: last ? numbers.get(last.name)! : 0,
    ...reports,
  };
}

/** Applies files named `NUMBER_NAME.sql`. The cluster checks that the applied ones among them are unchanged. */
export async function migrateOwn(
  client: Client,
  { files, applied }: OwnHistory,
  { dialect, ...options }: MigratorOptions,
  isBaseline: boolean = false,
): Promise<MigrateResult> {
  if (isBaseline)
    return migrateFiles(
      client,
      files.map((one) => ({ ...one, sql: BASELINE + one.sql })),
      options,
    );
  const hashes = new Map(applied.map(({ id, hash }) => [id, hash]));
  const sent = files.map((file) => {
    const hash = hashes.get(file.id);
    const sql = hash ? appliedText(file.sql, hash) : translateMigration(file.sql, dialect);
    return { ...file, sql: sql ?? file.sql };
  });
  const mayDrop = sent.some(({ id, sql }) => !hashes.has(id) && mayDropTable(sql));
  const triggers = mayDrop ? await readTriggers(client, callOptionsIn(options)) : [];
  const { droppedTriggers: _, ...result } = await migrateFiles(client, sent, options);
  const ran = sent.filter(({ id }) => result.applied.some((one) => one.id === id));
  const droppedTriggers = findDroppedTriggers(triggers, scriptsOf(ran));
  return droppedTriggers.length > 0 ? { ...result, droppedTriggers } : result;
}

/** Errors name the file and line. */
async function migrateFiles(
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
    message: `${file.path}${line}: ${withDialectAdvice(error.message, 'sqlite')}`,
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
