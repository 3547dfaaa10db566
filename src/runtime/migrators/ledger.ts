/**
 * Applies the migration files of Drizzle, Prisma and Wrangler: each once and atomically, even if
 * servers start concurrently. The tool's own table determines what is pending, so an imported
 * database resumes where it was.
 */
import { bytesToHex } from '@noble/hashes/utils.js';
import { checkOptions, FENCED_OPTIONS } from '../../client/call-options.ts';
import type { Client, FencingOptions } from '../../client/contract.ts';
import { sectionError, upSectionOf } from '../../sql/migration-sections.ts';
import { quotedName, quotedText } from '../../sql/names.ts';
import { resolveDeadline } from '../../util/deadline.ts';
import { amendError, badRequest, isClientError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';

/** Default timeout per file. */
export const MIGRATION_TIMEOUT_MS = 600_000;
/** The number of statements that `scriptOf` puts before a file's own, besides an upgrade. */
const PREFIXED = 3;

export type MigrationClient = Pick<Client, 'queryRaw' | 'migrate'>;

/** A migration file. */
export interface MigrationFile {
  /** The unique name under which the migration is recorded. */
  readonly name: string;
  /** The SQL script. It must not contain BEGIN or COMMIT. */
  readonly sql: string;
}

/** The result of an adapter's `migrate`. */
export interface Migrated {
  /** Names of the files that this call applied. */
  readonly applied: readonly string[];
}

/** A file to apply. */
type Pending<F> = F & {
  /** Statements that upgrade the tool's table before the file's row is inserted. */
  readonly upgrade?: readonly string[];
};

/** The table in which a tool records applied migrations. */
export interface Ledger<F extends MigrationFile> {
  readonly table: string;
  /** Column definitions for CREATE TABLE. */
  readonly definition: string;
  /** The SELECT list of the rows that `next` receives. */
  readonly selected: string;
  /** The first file that is not applied. `columns` is empty if the table does not exist. */
  next(rows: readonly SqlValue[][], columns: readonly string[]): Pending<F> | undefined;
  /** Columns and values of a file's row, for INSERT. Every server must produce the same SQL. */
  rowOf(file: F, sha256: string): string;
  /** Converts the tool's SQL to a script, if it is not one already. */
  statementsOf?(sql: string): string;
}

/** Applies each pending file under the next free id of `db.migrate`. */
export async function applyPending<F extends MigrationFile>(
  client: MigrationClient,
  ledger: Ledger<F>,
  options: FencingOptions,
): Promise<Migrated> {
  const { signal, lock } = options;
  const applied: string[] = [];
  for (let taken = 0; ; ) {
    // The order matters: a process that applies a file after the first read takes this id, which
    // makes our attempt fail.
    const [last] = (await select(client, 'max(id)', 'quorlite_migrations', signal)).rows;
    const { rows, columns } = await select(client, ledger.selected, ledger.table, signal);
    const file = ledger.next(rows, columns);
    if (file === undefined) return { applied };
    const { name } = file;
    if (applied.includes(name))
      throw badRequest(
        `migration "${name}" was applied, but it or a later one deletes its row in ${ledger.table}`,
      );
    const migration = { id: Number(last?.[0] ?? 0) + 1, name, sql: await scriptOf(ledger, file) };
    try {
      const result = await client.migrate([migration], {
        signal,
        lock,
        ...resolveDeadline(options, MIGRATION_TIMEOUT_MS),
      });
      if (result.applied.length > 0) applied.push(name);
    } catch (error) {
      if (!isClientError(error)) throw error;
      if (error.code !== 'MIGRATION_MISMATCH' || migration.id <= taken) {
        const statement = (error.statement ?? 0) - PREFIXED - (file.upgrade?.length ?? 0);
        throw amendError(error, { statement: statement < 0 ? undefined : statement });
      }
      taken = migration.id;
    }
  }
}

/** Adds a file that its own tool has applied to `quorlite_migrations`, unless it is there. */
export async function recordApplied(client: MigrationClient, name: string): Promise<void> {
  const selected = `max(id), max(name = ${quotedText(name)})`;
  const { rows } = await select(client, selected, 'quorlite_migrations', undefined);
  const [lastId, isRecorded] = rows[0] ?? [];
  if (!isRecorded) await client.migrate([{ id: Number(lastId ?? 0) + 1, name, sql: 'SELECT 1' }]);
}

/**
 * With deferred foreign keys, DROP TABLE deletes no rows of other tables. They are always deferred,
 * because libSQL migrates without foreign keys and files written for it may lack the PRAGMA.
 */
async function scriptOf<F extends MigrationFile>(
  ledger: Ledger<F>,
  file: Pending<F>,
): Promise<string> {
  const table = quotedName(ledger.table);
  const { from, to, problem } = upSectionOf(file.sql);
  if (problem !== null) throw sectionError(`"${file.name}"`, problem);
  const up = file.sql.slice(from, to);
  const upgrade = (file.upgrade ?? []).map((statement) => `${statement};\n`).join('');
  return `PRAGMA defer_foreign_keys = ON;
CREATE TABLE IF NOT EXISTS ${table} (${ledger.definition});
${upgrade}INSERT INTO ${table} ${ledger.rowOf(file, await sha256Of(file.sql))};
${ledger.statementsOf?.(up) ?? up}`;
}

/** The hash by which Drizzle and Prisma record a file, in hexadecimal. */
export async function sha256Of(sql: string): Promise<string> {
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(sql));
  return bytesToHex(new Uint8Array(digest));
}

/** Returns no rows and no columns if the table does not exist. */
async function select(
  client: MigrationClient,
  selected: string,
  table: string,
  signal: AbortSignal | undefined,
): Promise<{ rows: SqlValue[][]; columns: string[] }> {
  try {
    const sql = `SELECT ${selected} FROM ${quotedName(table)}`;
    const { rows, columns } = await client.queryRaw(sql, [], { signal });
    return { rows, columns: columns.map(({ name }) => name) };
  } catch (error) {
    if (isClientError(error) && error.message.startsWith('no such table'))
      return { rows: [], columns: [] };
    throw error;
  }
}

/**
 * The migrations of Prisma or Wrangler: a directory, or an ordered list for runtimes without a file
 * system. `timeoutMs` applies to each file and defaults to 10 minutes, not counting long writes.
 */
export type MigrationSource = FencingOptions &
  ({ readonly migrationsFolder: string } | { readonly migrations: readonly MigrationFile[] });

/** Throws `BAD_REQUEST`. `own` lists the caller's additional options. */
export function filesOf(
  source: MigrationSource,
  own: readonly string[],
  readFolder: (folder: string) => MigrationFile[],
): readonly MigrationFile[] {
  checkOptions('migrate', source, ['migrationsFolder', 'migrations', ...own, ...FENCED_OPTIONS]);
  if (source && 'migrationsFolder' in source) return readFolder(source.migrationsFolder);
  return checkFiles(source?.migrations);
}

/** Throws `BAD_REQUEST`. */
export function checkFiles(files: readonly MigrationFile[]): readonly MigrationFile[] {
  const isFile = (file: MigrationFile): boolean =>
    typeof file?.name === 'string' && typeof file.sql === 'string';
  if (!Array.isArray(files) || !files.every(isFile)) {
    throw badRequest('migrate needs { migrationsFolder } or { migrations: [{ name, sql }] }');
  }
  for (const file of files) checkOptions('a migration', file, ['name', 'sql']);
  if (new Set(files.map(({ name }) => name)).size === files.length) return files;
  throw badRequest('two migrations have the same name');
}
