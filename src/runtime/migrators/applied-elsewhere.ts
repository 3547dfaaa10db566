/** Finds the files that a tool's table lacks, although they have run: through another tool, or as Quorlite's own files. */
import { QuorliteError } from '../../util/error.ts';
import { wholeSecond } from './drizzle-names.ts';
import type { Ledger, ToolFile } from './ledger.ts';
import {
  appliedText,
  type Entry,
  OWN_FILE_NAME,
  type Records,
  sha256Of,
  type ToolRecord,
} from './records.ts';

/**
 * The names of those among `pending`. `records` must not include the ledger's table. Throws `MIGRATION_MISMATCH` if it is
 * uncertain whether a file has run.
 */
export async function appliedElsewhere(
  ledger: Ledger,
  pending: readonly ToolFile[],
  records: Records,
): Promise<Set<string>> {
  const found = new Set(pending.filter((file) => isOwn(file, records)).map(({ name }) => name));
  for (const record of records.tools) {
    // Two tables of Wrangler belong to two directories, whose files may have the same names.
    if (record.tool === 'Wrangler' && ledger.tool === 'Wrangler') continue;
    const stems = new Set(record.entries.map(({ name }) => name && stemOf(name)));
    // The same holds for Drizzle, but its times and hashes identify a file.
    const byName = record.tool === ledger.tool ? [] : pending;
    for (const { name } of byName) if (stems.has(stemOf(name))) found.add(name);
    if (record.tool === 'Drizzle')
      for (const { name } of await withHashIn(record, ledger.files)) found.add(name);
  }
  return found;
}

/** Throws `MIGRATION_MISMATCH` if the tool keeps these files in another table. Call it if the default table does not exist. */
export function refuseOtherTable({ tool, table, files }: Ledger, { tools }: Records): void {
  for (const record of tools.filter((one) => one.tool === tool)) {
    const file = files.find(({ name, when }) =>
      record.entries.some((entry) => entry.name === name || isSameTime(entry.when, when)),
    );
    if (file === undefined) continue;
    throw new QuorliteError(
      'MIGRATION_MISMATCH',
      `migration "${file.name}" is recorded in the table ${record.table}, but the default is ${table}`,
      {
        hint: 'nothing was applied; name the table of these files with migrationsTable, or with --table',
      },
    );
  }
}

/**
 * Throws `MIGRATION_MISMATCH` if these files may be in the other tool's table under another name or hash: Drizzle renames its
 * files, and its baseline identifies none. Call it if the default table does not exist.
 */
export async function refuseUnknownRows(ledger: Ledger, { tools }: Records): Promise<void> {
  const { tool, table, files } = ledger;
  const others = tools.filter((one) => one.tool !== tool && one.tool !== 'Prisma');
  if (tool === 'Prisma' || others.length === 0) return;
  const stems = new Set(files.map(({ name }) => stemOf(name)));
  const hashes = new Set(await Promise.all(files.map(({ sql }) => sha256Of(sql))));
  const isKnown = ({ name, hash }: Entry): boolean =>
    stems.has(stemOf(name ?? '')) || hashes.has(hash ?? '');
  const other = others.find(({ entries }) => !entries.every(isKnown));
  if (other === undefined) return;
  throw new QuorliteError(
    'MIGRATION_MISMATCH',
    `these migrations may have run already: ${other.table} has rows that match none of them`,
    {
      hint: `nothing was applied; record those that have run with "quorlite migrate baseline --to NUMBER --table ${table}". If none has run, pass migrationsTable: '${table}', or --table ${table}`,
    },
  );
}

/** `0001_a.sql`, `0001_a/migration.sql` and `0001_a` are one migration. */
export function stemOf(name: string): string {
  return name.replace(/(?:\/migration)?\.sql$/, '');
}

/** Whether it has run as `NUMBER_NAME.sql`. Once the tool's table has taken it over, only that table counts. */
function isOwn(file: ToolFile, { own }: Records): boolean {
  const [, number, name] = OWN_FILE_NAME.exec(`${stemOf(file.name)}.sql`) ?? [];
  const row = own.find((one) => one.id === Number(number) && one.name === name);
  if (row === undefined || own.some((one) => one.id > row.id && one.name === file.name))
    return false;
  if (appliedText(file.sql, row.hash) !== null) return true;
  throw new QuorliteError(
    'MIGRATION_MISMATCH',
    `migration "${file.name}" is recorded in quorlite_migrations with different SQL`,
    { hint: 'restore the original file, or rename this one if it is another migration' },
  );
}

/** Each row accounts for one file, because a later file may repeat the SQL of an earlier one. */
async function withHashIn(record: ToolRecord, files: readonly ToolFile[]): Promise<ToolFile[]> {
  const unused = [...record.entries];
  const hashes = await Promise.all(files.map(({ sql }) => sha256Of(sql)));
  return files.filter(({ when }, position) => {
    const at = unused.findIndex(
      (entry) =>
        entry.hash === hashes[position] && (when === undefined || isSameTime(entry.when, when)),
    );
    return at >= 0 && unused.splice(at, 1).length > 0;
  });
}

function isSameTime(a: number | undefined, b: number | undefined): boolean {
  return a !== undefined && b !== undefined && wholeSecond(a) === wholeSecond(b);
}
