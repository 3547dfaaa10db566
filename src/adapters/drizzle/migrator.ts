/** Reads what `drizzle-kit generate` writes, and keeps `__drizzle_migrations` as drizzle's own migrators do. */
import { checkOptions } from '../../client/call-options.ts';
import type { CallOptions } from '../../client/contract.ts';
import { readText } from '../../runtime/local-files.ts';
import { badRequest } from '../../wire/error.ts';
import type { AnyClient } from '../connection.ts';
import { applyPending, type Ledger, type Migrated, type MigrationFile } from '../migrations.ts';

/** `meta/_journal.json`. */
interface Journal {
  readonly entries: readonly {
    readonly idx: number;
    readonly when: number;
    readonly tag: string;
  }[];
}

/** A folder; or, where there are none, what drizzle-kit's `migrations.js` exports. */
export type DrizzleMigrations = CallOptions & { readonly migrationsTable?: string | undefined } & (
    | { readonly migrationsFolder: string }
    | { readonly journal: Journal; readonly migrations: { readonly [key: string]: string } }
  );

interface DatedFile extends MigrationFile {
  readonly when: number;
}

const OPTIONS = [
  'migrationsFolder',
  'migrationsTable',
  'journal',
  'migrations',
  'timeoutMs',
  'signal',
];
/** It ends a statement, also one without a semicolon. */
const BREAKPOINT = '--> statement-breakpoint';

/**
 * Applies the files behind the last one applied. A table that is rebuilt keeps the rows that refer to it.
 *
 * @example
 * await migrate(db, { migrationsFolder: './drizzle' });
 */
export async function migrate(
  db: { readonly $client: AnyClient },
  source: DrizzleMigrations,
): Promise<Migrated> {
  if (db?.$client === undefined) throw badRequest('migrate takes what drizzle(client) gives');
  checkOptions('migrate', source, OPTIONS);
  const files = filesOf(source);
  const table = source.migrationsTable ?? '__drizzle_migrations';
  const ledger: Ledger<DatedFile> = {
    table,
    definition: 'id SERIAL PRIMARY KEY, hash text NOT NULL, created_at numeric',
    selected: 'created_at',
    next: (rows) =>
      nextOf(
        files,
        rows.map(([when]) => Number(when)),
      ),
    rowOf: ({ when }, sha256) => `(hash, created_at) VALUES ('${sha256}', ${when})`,
    statementsOf: ({ sql }) => sql.replaceAll(BREAKPOINT, '\n;'),
  };
  return applyPending(db.$client, ledger, source);
}

/** The file behind the last applied one, since a merge leaves times out of order. By time alone where the journal was squashed. */
function nextOf(files: readonly DatedFile[], applied: readonly number[]): DatedFile | undefined {
  const newest = Math.max(...applied);
  if (!files.some(({ when }) => when === newest)) return files.find(({ when }) => when > newest);
  const last = files.findLastIndex(({ when }) => applied.includes(when));
  return files.find(({ when }, i) => i > last || when > newest);
}

function filesOf(source: DrizzleMigrations): DatedFile[] {
  const isFolder = source && 'migrationsFolder' in source;
  const journal = isFolder
    ? readJournal(`${source.migrationsFolder}/meta/_journal.json`)
    : source?.journal;
  if (!Array.isArray(journal?.entries)) {
    throw badRequest(
      'migrate needs { migrationsFolder } or { journal, migrations }, as drizzle-kit writes them',
    );
  }
  const times = new Set<number>();
  return journal.entries.map(({ idx, when, tag: name }) => {
    const sql = isFolder
      ? readText(`${source.migrationsFolder}/${name}.sql`)
      : source.migrations?.[`m${String(idx).padStart(4, '0')}`];
    if (typeof sql !== 'string')
      throw badRequest(`migration "${name}" is in the journal, but its text is missing`);
    if (!Number.isSafeInteger(when) || times.has(when))
      throw badRequest(`migration "${name}" needs a "when" of its own in the journal`);
    times.add(when);
    return { name, sql, when };
  });
}

function readJournal(path: string): Journal {
  const text = readText(path);
  try {
    return JSON.parse(text);
  } catch (error) {
    throw badRequest(`${path} is no JSON: ${(error as Error).message}`);
  }
}
