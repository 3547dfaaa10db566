/**
 * Reads the output of `drizzle-kit generate`, and maintains `__drizzle_migrations` as Drizzle's
 * own migrators do. The format of the files, not the installed drizzle-orm, selects the table's layout.
 */
import { checkOptions } from '../../client/call-options.ts';
import { quotedName } from '../../sql/names.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { foldersWith, isFile, readText } from '../local-files.ts';
import {
  type DrizzleFile,
  type Layout,
  namedLedger,
  timeInName,
  wholeSecond,
} from './drizzle-names.ts';
import {
  applyPending,
  type Backlog,
  type Ledger,
  MIGRATOR_OPTIONS,
  type Migrated,
  type MigrationClient,
  type MigratorOptions,
} from './ledger.ts';
import { sha256Of } from './records.ts';

/** The contents of `meta/_journal.json`, which drizzle-kit wrote before 1.0. */
interface Journal {
  /** The migrations in order, each with its number, creation time and file name. */
  readonly entries: readonly {
    readonly idx: number;
    readonly when: number;
    readonly tag: string;
  }[];
}

/**
 * Drizzle migrations: a directory, or the default export of drizzle-kit's `migrations.js` for
 * runtimes without a file system. `timeoutMs` applies to each file and defaults to 10 minutes, not counting long writes.
 */
export type DrizzleMigrations = MigratorOptions & {
  readonly migrationsTable?: string | undefined;
} & (
    | { readonly migrationsFolder: string }
    | { readonly journal?: Journal; readonly migrations: { readonly [key: string]: string } }
  );

const OPTIONS = [
  'migrationsFolder',
  'migrationsTable',
  'journal',
  'migrations',
  ...MIGRATOR_OPTIONS,
];
/** Ends a statement, even without a semicolon. Its line end is replaced with it, which keeps the line numbers. */
const BREAKPOINT = /--> statement-breakpoint(?:\r?\n)?/g;
export const JOURNAL = 'meta/_journal.json';

/** The files in order. `hasJournal` is false for the format of drizzle-kit 1.0. */
export interface Listing {
  readonly hasJournal: boolean;
  readonly files: readonly Omit<DrizzleFile, 'hash'>[];
}

/** Applies the pending files of `listing`, which `readDrizzle` returned for `source`. */
export async function applyDrizzle(
  client: MigrationClient,
  listing: Listing,
  source: DrizzleMigrations,
): Promise<Migrated> {
  return applyPending(client, await drizzleLedger(listing, source.migrationsTable), source);
}

/** `migrationsTable` is the user's option. */
export async function drizzleLedger(
  listing: Listing,
  migrationsTable: string | undefined,
): Promise<Ledger<DrizzleFile>> {
  const files = await Promise.all(
    listing.files.map(async (file) => ({ ...file, hash: await sha256Of(file.sql) })),
  );
  const table = migrationsTable ?? '__drizzle_migrations';
  return {
    tool: 'Drizzle',
    files,
    table,
    isTableGiven: migrationsTable !== undefined,
    ...(listing.hasJournal ? journalLedger(table, files) : namedLedger(table, files)),
    statementsOf: (sql) => sql.replace(BREAKPOINT, '\n;'),
  };
}

/** Lists the files. Throws `BAD_REQUEST` if `source` is not the output of drizzle-kit. */
export function readDrizzle(source: DrizzleMigrations): Listing {
  checkOptions('migrate', source, OPTIONS);
  if (source && 'migrationsFolder' in source) return readDrizzleFolder(source.migrationsFolder);
  const migrations = source?.migrations;
  // An array, Map or Promise has no names to list, and must not count as no migrations.
  if (Object.prototype.toString.call(migrations) !== '[object Object]') throw notDrizzle();
  if (source.journal === undefined)
    return namedFiles(Object.keys(migrations), (name) => migrations[name]);
  return journalFiles(source.journal, (idx) => migrations[`m${String(idx).padStart(4, '0')}`]);
}

function notDrizzle(): QuorliteError {
  return badRequest(
    'migrate needs { migrationsFolder }, or the default export of the migrations.js that drizzle-kit generates',
  );
}

/** Throws `BAD_REQUEST` if the directory is not the output of drizzle-kit. */
export function readDrizzleFolder(folder: string): Listing {
  const names = foldersWith(folder, 'migration.sql');
  const journal = `${folder}/${JOURNAL}`;
  if (names.length > 0 && isFile(journal))
    throw badRequest(`${folder} has both ${JOURNAL} and NAME/migration.sql: run "drizzle-kit up"`);
  const pathOf = (name: string): string =>
    names.length > 0 ? `${folder}/${name}/migration.sql` : `${folder}/${name}.sql`;
  const { hasJournal, files } =
    names.length > 0
      ? namedFiles(names, (name) => readText(pathOf(name)))
      : journalFiles(readJournal(journal), (_, tag) => readText(pathOf(tag)));
  return { hasJournal, files: files.map((file) => ({ ...file, path: pathOf(file.name) })) };
}

function namedFiles(names: string[], read: (name: string) => unknown): Listing {
  const files = names.sort().map((name) => {
    const when = timeInName(name);
    const sql = read(name);
    if (typeof sql !== 'string') throw badRequest(`migration "${name}" must be a string of SQL`);
    return { name, sql, when };
  });
  return { hasJournal: false, files };
}

function journalFiles(
  journal: Journal | undefined,
  read: (idx: number, tag: string) => unknown,
): Listing {
  if (!Array.isArray(journal?.entries)) throw notDrizzle();
  const times = new Set<number>();
  const files = journal.entries.map(({ idx, when, tag: name }) => {
    const sql = read(idx, name);
    if (typeof sql !== 'string')
      throw badRequest(`migration "${name}" is in the journal, but its SQL is missing`);
    if (!Number.isSafeInteger(when) || times.has(when))
      throw badRequest(`migration "${name}" needs a unique "when" in the journal`);
    times.add(when);
    return { name, sql, when };
  });
  return { hasJournal: true, files };
}

function readJournal(path: string): Journal {
  const text = readText(path);
  try {
    return JSON.parse(text);
  } catch (error) {
    throw badRequest(`${path} is not valid JSON: ${(error as Error).message}`);
  }
}

/** The table of Drizzle before 1.0. */
function journalLedger(table: string, files: readonly DrizzleFile[]): Layout {
  return {
    definition: 'id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric',
    selected: 'created_at, hash',
    backlog(rows) {
      const recorded = rows.map(([when, hash]) => ({ when: Number(when), hash: String(hash) }));
      return backlogOf(files, recorded, table);
    },
    rowOf: ({ when, hash }) => `(hash, created_at) VALUES ('${hash}', ${when})`,
  };
}

/** A row of the migrations table. */
interface Recorded {
  /** The file's creation time in the journal, in milliseconds. */
  readonly when: number;
  /** The SHA-256 of the file. */
  readonly hash: string;
}

/**
 * The files without a row. It is a problem if such a file is out of order: Drizzle's own migrators skip
 * it, so its changes may have been made by hand since.
 */
function backlogOf(
  files: readonly DrizzleFile[],
  rows: readonly Recorded[],
  table: string,
): Backlog<DrizzleFile> {
  const recorded = matchRows(files, rows);
  const newest = rows.reduce((most, { when }) => Math.max(most, when), -Infinity);
  const first = recorded.findIndex(Boolean);
  const last = recorded.findLastIndex(Boolean);
  // A row that was inserted by hand is a baseline: it covers all older files before its own.
  const baseline = first >= 0 && recorded[first]!.hash !== files[first]!.hash ? files[first] : null;
  const pending: DrizzleFile[] = [];
  let problem: QuorliteError | undefined;
  for (const [i, file] of files.entries()) {
    if (recorded[i] || (baseline && i < first && file.when < baseline.when)) continue;
    if (file.when <= newest && (last < 0 || i < last))
      problem ??= outOfOrder(file, files[last], table);
    pending.push(file);
  }
  return { files: pending, problem };
}

/**
 * The row of each file: the one with its time, or one with its hash if a time in the future was corrected or Drizzle 1.0
 * wrote the row.
 */
function matchRows(
  files: readonly DrizzleFile[],
  rows: readonly Recorded[],
): (Recorded | undefined)[] {
  const byTime = new Map(rows.map((row) => [row.when, row]));
  const times = new Set(files.map(({ when }) => when));
  const others = rows.filter(({ when }) => !times.has(when));
  return files.map(({ when, hash }) => {
    if (byTime.has(when)) return byTime.get(when);
    const at = others.findIndex(
      (row) => row.hash === hash && (row.when > when || row.when === wholeSecond(when)),
    );
    return at < 0 ? undefined : others.splice(at, 1)[0];
  });
}

function outOfOrder(
  { name, hash, when }: DrizzleFile,
  later: DrizzleFile | undefined,
  table: string,
): QuorliteError {
  const other = later ? `"${later.name}"` : 'a newer one that is not in the journal';
  const toApply = later
    ? 'move its entry to the end of the journal'
    : 'set its "when" in the journal to the current time';
  const toRecord = `INSERT INTO ${quotedName(table)} (hash, created_at) VALUES ('${hash}', ${when})`;
  return new QuorliteError(
    'MIGRATION_MISMATCH',
    `migration "${name}" is out of order: it was never applied, but ${other} was`,
    { hint: `to apply it, ${toApply}; if the database already has its changes, run ${toRecord}` },
  );
}
