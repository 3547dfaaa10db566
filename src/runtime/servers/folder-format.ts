/** Decides whose rules apply to a directory of migrations: Quorlite's, Drizzle's, Prisma's or Wrangler's. */
import type { CallOptions } from '../../client/contract.ts';
import { badRequest, type QuorliteError } from '../../util/error.ts';
import { foldersWith, isFile } from '../local-files.ts';
import { drizzleLedger, JOURNAL, readDrizzleFolder } from '../migrators/drizzle.ts';
import type { Ledger } from '../migrators/ledger.ts';
import { prismaLedger, readPrismaFolder } from '../migrators/prisma.ts';
import {
  type Applied,
  NO_RECORDS,
  OWN_FILE_NAME,
  type Reader,
  readRecords,
} from '../migrators/records.ts';
import { type WranglerOptions, wranglerLedger } from '../migrators/wrangler.ts';
import { wranglerSettingsOf } from '../migrators/wrangler-config.ts';
import { readWranglerFolder } from '../migrators/wrangler-folder.ts';
import { type MigrationFile, namesIn, readMigrations } from './read-migrations.ts';

const PRISMA_LOCK = 'migration_lock.toml';

/** At least one of `own` and `ledger` is set. Wrangler's usual files are named like Quorlite's, so both may be. */
export interface Folder {
  readonly own: readonly MigrationFile[] | null;
  readonly ledger: Ledger | null;
}

/** A directory as one database reads it. */
export type History = OwnHistory | { readonly ledger: Ledger };

export interface OwnHistory {
  readonly ledger?: undefined;
  readonly files: readonly MigrationFile[];
  readonly applied: readonly Applied[];
}

/** Throws `BAD_REQUEST` if the directory is invalid or ambiguous. */
export async function readFolder(path: string, options: WranglerOptions): Promise<Folder> {
  const { migrationsTable, migrationsPattern } = options;
  const names = await namesIn(path);
  const configured = wranglerSettingsOf(path, options);
  const hasFiles = names.some((name) => /^[^.].*\.sql$/.test(name));
  function ofTool(ledger: Ledger): Folder {
    return { own: null, ledger };
  }
  if ((configured?.migrationsPattern ?? migrationsPattern) !== undefined)
    return ofTool(readWranglerFolder(path, options));
  const tool = markedTool(path, names);
  // Wrangler applies Drizzle's files in many projects.
  if (configured !== null && hasFiles) {
    const ledger = readWranglerFolder(path, options);
    if (tool !== null || migrationsTable !== undefined) return ofTool(ledger);
    return { own: await readMigrations(path).catch(() => null), ledger };
  }
  if (tool === 'Drizzle')
    return ofTool(await drizzleLedger(readDrizzleFolder(path), migrationsTable));
  if (tool === 'Prisma') {
    if (migrationsTable === undefined) return ofTool(prismaLedger(readPrismaFolder(path)));
    throw badRequest("Prisma's table has a fixed name: remove migrationsTable or --table");
  }
  if (migrationsTable !== undefined) return ofTool(readWranglerFolder(path, options));
  return { own: await readMigrations(path), ledger: null };
}

/** The tool that has left its own files in the directory. */
function markedTool(path: string, names: readonly string[]): 'Drizzle' | 'Prisma' | null {
  const nested = foldersWith(path, 'migration.sql');
  const hasLock = names.includes(PRISMA_LOCK);
  if (isFile(`${path}/${JOURNAL}`)) {
    if (hasLock) throw ambiguous(path, `it has both ${JOURNAL} and ${PRISMA_LOCK}`);
    return 'Drizzle';
  }
  if (nested.length === 0) return null;
  const numbered = names.find((name) => OWN_FILE_NAME.test(name));
  if (numbered !== undefined)
    throw ambiguous(path, `it has both ${numbered} and ${nested[0]}/migration.sql`);
  const hasSnapshot = nested.some((name) => isFile(`${path}/${name}/snapshot.json`));
  if (hasLock !== hasSnapshot) return hasLock ? 'Prisma' : 'Drizzle';
  const [first, second] = hasLock ? ['both', 'and'] : ['neither', 'nor'];
  throw ambiguous(
    path,
    `it has ${first} Prisma's ${PRISMA_LOCK} ${second} Drizzle's NAME/snapshot.json`,
  );
}

function ambiguous(path: string, reason: string): QuorliteError {
  return badRequest(
    `the migrations in ${path} are ambiguous: ${reason}`,
    "nothing was applied; keep the files of exactly one tool, call migrate() of 'quorlite/drizzle' or 'quorlite/prisma', or select Wrangler's files with migrationsPattern or --pattern",
  );
}

/**
 * For files named `NUMBER_NAME.sql`, a database keeps the record that it has. Wrangler's configuration decides only
 * if it has none. Without a client, the database is empty.
 */
export async function historyOf(
  { own: files, ledger }: Folder,
  client: Reader | null,
  options: CallOptions,
): Promise<History> {
  if (files === null) return { ledger: ledger! };
  const { own: applied, tools } = client ? await readRecords(client, options) : NO_RECORDS;
  const names = new Map(applied.map(({ id, name }) => [id, name]));
  const ownFiles = new Set(files.filter(({ id, name }) => names.get(id) === name));
  // An imported table of Wrangler does not matter if `baseline` has recorded its files.
  const sent = new Set(names.values());
  const others = files.filter((file) => !ownFiles.has(file) || sent.has(file.fileName));
  const otherNames = new Set<string | null>(others.map(({ fileName }) => fileName));
  const record = tools.find(
    ({ tool, entries }) => tool === 'Wrangler' && entries.some(({ name }) => otherNames.has(name)),
  );
  if (record !== undefined) {
    const named = files
      .toSorted((a, b) => a.id - b.id)
      .map((one) => ({ ...one, name: one.fileName }));
    return { ledger: ledger ?? wranglerLedger(named, record.table) };
  }
  return ledger !== null && ownFiles.size === 0 ? { ledger } : { files, applied };
}
