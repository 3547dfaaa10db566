/** Decides which migration of drizzle-kit's journal is next, from the rows of Drizzle's migrations table. */
import { QuorliteError } from '../../wire/error.ts';
import { quotedName } from '../../wire/sql-names.ts';
import type { MigrationFile } from '../migrations.ts';

/** A row of the migrations table. */
export interface Recorded {
  /** The file's creation time in the journal, in milliseconds. */
  readonly when: number;
  /** The SHA-256 of the file. */
  readonly hash: string;
}

/** An entry of the journal. */
export interface JournalFile extends MigrationFile, Recorded {}

/**
 * The first file without a row. Throws `MIGRATION_MISMATCH` if such a file is out of order: Drizzle's own migrators skip
 * it, so its changes may have been made by hand since.
 */
export function nextFile(
  files: readonly JournalFile[],
  rows: readonly Recorded[],
  table: string,
): JournalFile | undefined {
  const recorded = matchRows(files, rows);
  const newest = rows.reduce((most, { when }) => Math.max(most, when), -Infinity);
  const first = recorded.findIndex(Boolean);
  const last = recorded.findLastIndex(Boolean);
  // A row that was inserted by hand is a baseline: it stands for all older files before its own.
  const baseline = first >= 0 && recorded[first]!.hash !== files[first]!.hash ? files[first] : null;
  let next: JournalFile | undefined;
  for (const [i, file] of files.entries()) {
    if (recorded[i] || (baseline && i < first && file.when < baseline.when)) continue;
    if (file.when <= newest && (last < 0 || i < last)) throw outOfOrder(file, files[last], table);
    next ??= file;
  }
  return next;
}

/** The row of each file: the one with its time, or one with its hash if a time in the future was corrected. */
function matchRows(
  files: readonly JournalFile[],
  rows: readonly Recorded[],
): (Recorded | undefined)[] {
  const byTime = new Map(rows.map((row) => [row.when, row]));
  const times = new Set(files.map(({ when }) => when));
  const others = rows.filter(({ when }) => !times.has(when));
  return files.map(({ when, hash }) => {
    if (byTime.has(when)) return byTime.get(when);
    const at = others.findIndex((row) => row.hash === hash && row.when > when);
    return at < 0 ? undefined : others.splice(at, 1)[0];
  });
}

function outOfOrder(
  { name, hash, when }: JournalFile,
  later: JournalFile | undefined,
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
