/**
 * The migrations of drizzle-kit 1.0. They have no journal: a name begins with the creation time, and a migration is
 * pending until a row has its name. Rows that were written before 1.0 have only a time and a hash.
 */
import { quotedName, quotedText } from '../../sql/names.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import type { SqlValue } from '../../wire/value.ts';
import type { Ledger, ToolFile } from './ledger.ts';

/** A migration of either format. */
export interface DrizzleFile extends ToolFile {
  /** The creation time in milliseconds. */
  readonly when: number;
  /** The SHA-256 of the file. */
  readonly hash: string;
}

/** The part of a ledger that depends on the format of the files. */
export type Layout = Pick<Ledger<DrizzleFile>, 'definition' | 'selected' | 'backlog' | 'rowOf'>;

interface Row {
  readonly rowid: SqlValue;
  readonly name: SqlValue;
  readonly when: number;
  readonly hash: SqlValue;
}

const TIMESTAMP = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)/;
const COLUMNS = '(hash, created_at, name, applied_at)';
const NOW = "strftime('%Y-%m-%dT%H:%M:%fZ')";

/** The time at the start of a migration's name. Throws `BAD_REQUEST` if there is none. */
export function timeInName(name: string): number {
  const [, year, month, day, hour, minute, second] = TIMESTAMP.exec(name) ?? [];
  const when = Date.parse(`${year}-${month}-${day}T${hour}:${minute}:${second}Z`);
  if (!Number.isNaN(when)) return when;
  throw badRequest(
    `migration "${name}" must begin with its time, as in 20260131120000_init, or come with its journal`,
  );
}

/** The precision of the time in a name. */
export function wholeSecond(when: number): number {
  return when - (when % 1000);
}

/** The table of Drizzle 1.0. An older table is upgraded atomically with the first pending file. */
export function namedLedger(table: string, files: readonly DrizzleFile[]): Layout {
  const quoted = quotedName(table);
  return {
    definition:
      'id INTEGER PRIMARY KEY, hash text NOT NULL, created_at numeric, name text, applied_at TEXT',
    selected: 'rowid, created_at, hash, *',
    backlog(values, columns) {
      const nameAt = columns.indexOf('name');
      const rows = values.map((row) => ({
        rowid: row[0]!,
        when: Number(row[1]),
        hash: row[2]!,
        name: row[nameAt] ?? null,
      }));
      const { recorded, unknown } = matchRows(files, rows);
      const covered = coveredByBaseline(files, recorded);
      const pending = files.filter((one) => !recorded.has(one) && !covered.includes(one));
      const [file] = pending;
      const newer = file && unknown.find(({ when }) => when >= file.when);
      if (newer) return { files: pending, problem: ambiguous(file, newer, quoted) };

      const added = columns.length > 0 && nameAt < 0 ? ['name text', 'applied_at TEXT'] : [];
      const unnamed = [...recorded].filter(([, row]) => row.name === null);
      const upgrade = [
        ...added.map((column) => `ALTER TABLE ${quoted} ADD COLUMN ${column}`),
        ...unnamed.map(
          ([{ name }, { rowid }]) =>
            `UPDATE ${quoted} SET name = ${quotedText(name)} WHERE rowid = ${rowid}`,
        ),
        ...covered.map((one) => `INSERT INTO ${quoted} ${rowOf(one, 'NULL')}`),
      ];
      return { files: pending, upgrade };
    },
    rowOf: (file) => rowOf(file, NOW),
  };
}

function rowOf({ hash, when, name }: DrizzleFile, appliedAt: string): string {
  return `${COLUMNS} VALUES ('${hash}', ${when}, ${quotedText(name)}, ${appliedAt})`;
}

/** Finds the row of each applied file. `unknown` are the rows that have neither a name nor a file. */
function matchRows(
  files: readonly DrizzleFile[],
  rows: readonly Row[],
): { recorded: Map<DrizzleFile, Row>; unknown: Row[] } {
  const byName = new Map(rows.map((row) => [row.name, row]));
  const recorded = new Map<DrizzleFile, Row>();
  for (const file of files) {
    const row = byName.get(file.name);
    if (row) recorded.set(file, row);
  }
  const unknown = rows.filter(({ name }) => name === null);
  const rules: ((file: DrizzleFile, row: Row) => boolean)[] = [
    (file, row) => wholeSecond(row.when) === file.when && row.hash === file.hash,
    // The file was edited, or the row was inserted by hand.
    (file, row) =>
      wholeSecond(row.when) === file.when &&
      !files.some((other) => other !== file && other.when === file.when && !recorded.has(other)),
    // A time in the future was corrected.
    (file, row) => row.when > file.when && row.hash === file.hash,
  ];
  for (const matches of rules) {
    for (const file of files) {
      const at = recorded.has(file) ? -1 : unknown.findIndex((row) => matches(file, row));
      if (at >= 0) recorded.set(file, unknown.splice(at, 1)[0]!);
    }
  }
  return { recorded, unknown };
}

/** A row without a name that was inserted by hand is a baseline: it covers all files before its own. */
function coveredByBaseline(
  files: readonly DrizzleFile[],
  recorded: ReadonlyMap<DrizzleFile, Row>,
): DrizzleFile[] {
  const first = files.find((file) => recorded.has(file));
  const row = first && recorded.get(first);
  if (!first || row?.name !== null || row.hash === first.hash) return [];
  return files.filter(({ when }) => when < first.when);
}

function ambiguous({ name, hash, when }: DrizzleFile, row: Row, table: string): QuorliteError {
  const toApply = `delete the row of ${table} whose created_at is ${row.when}`;
  const toRecord = `INSERT INTO ${table} (hash, created_at) VALUES ('${hash}', ${when})`;
  return new QuorliteError(
    'MIGRATION_MISMATCH',
    `migration "${name}" may already be applied: a row from before Drizzle 1.0 is not older and matches no file`,
    { hint: `to apply it, ${toApply}; if the database already has its changes, run ${toRecord}` },
  );
}
