/**
 * Applies the migration files of Drizzle, Prisma and Wrangler: each once and atomically, even if
 * servers start concurrently. The tool's own table determines what is pending, so an imported
 * database resumes where it was.
 */
import { checkOptions, FENCED_OPTIONS } from '../../client/call-options.ts';
import type { CallOptions, Client, FencingOptions, Invalidated } from '../../client/contract.ts';
import {
  type DroppedTrigger,
  describeDroppedTriggers,
  findDroppedTriggers,
  mayDropTable,
  READ_TRIGGERS,
} from '../../sql/dropped-triggers.ts';
import {
  checkMigrationDialect,
  type MigrationDialect,
  translateScript,
  withDialectAdvice,
} from '../../sql/migration-dialect.ts';
import { sectionError, upSectionOf } from '../../sql/migration-sections.ts';
import { quotedName, quotedText } from '../../sql/names.ts';
import { beginOfStatement } from '../../state-machine/database/sql-text.ts';
import { resolveDeadline } from '../../util/deadline.ts';
import { amendError, badRequest, isClientError, type QuorliteError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';
import { appliedElsewhere, refuseOtherTable, refuseUnknownRows } from './applied-elsewhere.ts';
import { fresh, type Reader, readRecords, select, sha256Of, type Tool } from './records.ts';

/** Default timeout per file. */
export const MIGRATION_TIMEOUT_MS = 600_000;
/** The number of statements that `scriptOf` puts before a file's own, besides an upgrade. */
const PREFIXED = 3;

export type MigrationClient = Pick<Client, 'queryRaw' | 'migrate'>;

/** A migration file. */
export interface MigrationFile {
  /** The unique name under which the migration is recorded. */
  readonly name: string;
  /** The SQL script. It runs as one transaction. */
  readonly sql: string;
}

export interface ToolFile extends MigrationFile {
  /** Set if it was read from a directory. */
  readonly path?: string | undefined;
  /** Drizzle's creation time in milliseconds. */
  readonly when?: number;
}

/** The result of an adapter's `migrate`. */
export interface Migrated {
  /** Names of the files that this call applied. */
  readonly applied: readonly string[];
  /** Present if those files rebuilt a table and did not create its triggers again. */
  readonly droppedTriggers?: readonly DroppedTrigger[];
  /** Present if the stored sharing definition does not fit the schema after those files. */
  readonly invalidated?: Invalidated;
}

/** Options of every adapter's `migrate`. */
export interface MigratorOptions extends FencingOptions {
  /** Pass `'sqlite'` or `'d1'` for files with double-quoted strings. Default: `'quorlite'`. */
  readonly dialect?: MigrationDialect | undefined;
}

export const MIGRATOR_OPTIONS: readonly string[] = ['dialect', ...FENCED_OPTIONS];

/** What a tool's table lacks. */
export interface Backlog<F extends ToolFile = ToolFile> {
  /** In the order in which they run. */
  readonly files: readonly F[];
  /** Statements that upgrade the table before the next row is inserted. */
  readonly upgrade?: readonly string[];
  /** If set, no file may run. */
  readonly problem?: QuorliteError | undefined;
}

/** The files of a tool, and the table in which it records the applied ones. */
export interface Ledger<F extends ToolFile = ToolFile> {
  readonly tool: Tool;
  readonly files: readonly F[];
  readonly table: string;
  /** Whether the user has named the table. */
  readonly isTableGiven: boolean;
  /** Column definitions for CREATE TABLE. */
  readonly definition: string;
  /** The SELECT list of the rows that `backlog` receives. */
  readonly selected: string;
  /** `columns` is empty if the table does not exist. */
  backlog(rows: readonly SqlValue[][], columns: readonly string[]): Backlog<F>;
  /** Columns and values of a file's row, for INSERT. Every server must produce the same SQL. */
  rowOf(file: F, sha256: string): string;
  /** Converts the tool's SQL to a script, if it is not one already. */
  statementsOf?(sql: string): string;
}

/** What the command line adds to the options. */
export interface Selection {
  /** Only these files are applied. */
  readonly only?: ReadonlySet<string> | undefined;
  /** Records the files without running them. */
  readonly isBaseline?: boolean | undefined;
}

/** `elsewhere` are the names of the files in the backlog that have run, and only need a row. */
export async function readBacklog(
  client: Reader,
  ledger: Ledger,
  options: CallOptions,
): Promise<Backlog & { readonly elsewhere: ReadonlySet<string> }> {
  const { rows, columns } = await select(client, ledger.selected, ledger.table, options);
  const backlog = ledger.backlog(rows, columns);
  if (backlog.files.length === 0) return { ...backlog, elsewhere: new Set() };
  const records = await readRecords(client, options, ledger.table);
  try {
    if (columns.length === 0 && !ledger.isTableGiven) {
      refuseOtherTable(ledger, records);
      await refuseUnknownRows(ledger, records);
    }
    return { ...backlog, elsewhere: await appliedElsewhere(ledger, backlog.files, records) };
  } catch (error) {
    if (!isClientError(error)) throw error;
    return { ...backlog, problem: error, elsewhere: new Set() };
  }
}

/** Applies each pending file under the next free id of `db.migrate`. */
export async function applyPending(
  client: MigrationClient,
  ledger: Ledger,
  options: MigratorOptions,
  { only, isBaseline }: Selection = {},
): Promise<Migrated> {
  const { signal, lock, dialect } = options;
  checkMigrationDialect(dialect);
  const progress = new Progress();
  for (let taken = 0; ;) {
    // The order matters: a process that applies a file after the first read takes this id, which
    // makes our attempt fail.
    const [last] = (await select(client, 'max(id)', 'quorlite_migrations', { signal })).rows;
    const {
      files,
      upgrade = [],
      problem,
      elsewhere,
    } = await readBacklog(client, ledger, { signal });
    if (problem) throw progress.explain(problem);
    const file = files.find(({ name }) => only?.has(name) ?? true);
    if (file === undefined) return progress.result();
    const { name } = file;
    if (progress.recorded.has(name))
      throw badRequest(
        `migration "${name}" was applied, but it or a later one deletes its row in ${ledger.table}`,
      );
    const hasRun = elsewhere.has(name);
    const statements = hasRun || isBaseline ? '' : statementsOf(ledger, file);
    const sql = await scriptOf(ledger, file, upgrade, translateScript(statements, dialect));
    const migration = { id: Number(last?.[0] ?? 0) + 1, name, sql };
    await progress.prepareFor(client, statements, { signal });
    try {
      const { applied, invalidated } = await client.migrate([migration], {
        signal,
        lock,
        ...resolveDeadline(options, MIGRATION_TIMEOUT_MS),
      });
      if (applied.length === 0) continue;
      progress.recorded.add(name);
      if (!hasRun) progress.add(name, statements, invalidated);
    } catch (error) {
      if (!isClientError(error)) throw error;
      if (error.code !== 'MIGRATION_MISMATCH' || migration.id <= taken)
        throw progress.explain(inFile(error, ledger, file, PREFIXED + upgrade.length));
      taken = migration.id;
    }
  }
}

/** What one call has done so far. */
class Progress {
  /** The files that got a row, including those that had run before. */
  readonly recorded: Set<string> = new Set();
  readonly #applied: string[] = [];
  /** The triggers before the first file that may drop one, and the scripts from that file on. */
  #triggers: string[] | null = null;
  readonly #scripts: string[] = [];
  #invalidated: Invalidated | undefined;

  async prepareFor(client: Reader, script: string, options: CallOptions): Promise<void> {
    if (this.#triggers === null && mayDropTable(script))
      this.#triggers = await readTriggers(client, options);
  }

  add(name: string, script: string, invalidated: Invalidated | undefined): void {
    this.#applied.push(name);
    if (this.#triggers !== null) this.#scripts.push(script);
    this.#invalidated = invalidated;
  }

  result(): Migrated {
    const droppedTriggers = findDroppedTriggers(this.#triggers ?? [], this.#scripts);
    return {
      applied: this.#applied,
      ...(droppedTriggers.length > 0 && { droppedTriggers }),
      ...(this.#invalidated && { invalidated: this.#invalidated }),
    };
  }

  /** Adds what stays applied to the hint. */
  explain(error: QuorliteError): QuorliteError {
    const { applied, droppedTriggers } = this.result();
    if (applied.length === 0) return error;
    const hints = [
      error.hint,
      `the migrations up to "${applied.at(-1)}" stay applied`,
      droppedTriggers && describeDroppedTriggers(droppedTriggers),
    ];
    return amendError(error, { hint: hints.filter(Boolean).join('; ') });
  }
}

/** The definitions of all triggers. */
export async function readTriggers(client: Reader, options: CallOptions): Promise<string[]> {
  return (await client.queryRaw(READ_TRIGGERS, [], fresh(options))).rows.map(([sql]) => `${sql}`);
}

/** Adds a file that its own tool has applied to `quorlite_migrations`, unless it is there. */
export async function recordApplied(client: MigrationClient, name: string): Promise<void> {
  const selected = `max(id), max(name = ${quotedText(name)})`;
  const { rows } = await select(client, selected, 'quorlite_migrations', {});
  const [lastId, isRecorded] = rows[0] ?? [];
  if (!isRecorded) await client.migrate([{ id: Number(lastId ?? 0) + 1, name, sql: 'SELECT 1' }]);
}

/** The part of a file that runs, on the same lines. Throws `BAD_REQUEST` for unsupported directives. */
function statementsOf(ledger: Ledger, { name, sql }: ToolFile): string {
  const { from, to, problem } = upSectionOf(sql);
  if (problem !== null) throw sectionError(`"${name}"`, problem);
  const up = sql.slice(0, from).replace(/[^\n]/g, '') + sql.slice(from, to);
  return ledger.statementsOf?.(up) ?? up;
}

/**
 * With deferred foreign keys, DROP TABLE deletes no rows of other tables. They are always deferred,
 * because libSQL migrates without foreign keys and files written for it may lack the PRAGMA. The last
 * statement lets a file end with such a PRAGMA, which is refused if nothing follows it.
 */
async function scriptOf(
  ledger: Ledger,
  file: ToolFile,
  upgrade: readonly string[],
  statements: string,
): Promise<string> {
  const table = quotedName(ledger.table);
  const upgrading = upgrade.map((statement) => `${statement};\n`).join('');
  return `PRAGMA defer_foreign_keys = ON;
CREATE TABLE IF NOT EXISTS ${table} (${ledger.definition});
${upgrading}INSERT INTO ${table} ${ledger.rowOf(file, await sha256Of(file.sql))};
${statements}
;SELECT 1`;
}

/** Makes the position of an error refer to the file, and not to the script of `scriptOf`. */
function inFile(
  error: QuorliteError,
  ledger: Ledger,
  file: ToolFile,
  prefixed: number,
): QuorliteError {
  const position = (error.statement ?? 0) - prefixed;
  const statement = position < 0 ? undefined : position;
  const message = withDialectAdvice(error.message, ledger.tool === 'Wrangler' ? 'd1' : 'sqlite');
  const line = statement === undefined ? '' : `:${lineOf(statementsOf(ledger, file), statement)}`;
  const place = file.path === undefined ? '' : `${file.path}${line}: `;
  return amendError(error, { message: place + message, statement, offset: undefined });
}

function lineOf(script: string, statement: number): number {
  return script.slice(0, beginOfStatement(script, statement)).split('\n').length;
}

/**
 * The migrations of Prisma or Wrangler: a directory, or an ordered list for runtimes without a file
 * system. `timeoutMs` applies to each file and defaults to 10 minutes, not counting long writes.
 */
export type MigrationSource = MigratorOptions &
  ({ readonly migrationsFolder: string } | { readonly migrations: readonly MigrationFile[] });

/** Throws `BAD_REQUEST`. `own` lists the caller's additional options. */
export function checkSource(source: MigrationSource, own: readonly string[]): void {
  checkOptions('migrate', source, ['migrationsFolder', 'migrations', ...own, ...MIGRATOR_OPTIONS]);
  if (!(source && 'migrationsFolder' in source)) checkFiles(source?.migrations);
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
