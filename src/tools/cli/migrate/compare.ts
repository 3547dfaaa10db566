/** Compares a directory of migrations with what a database has applied. */
import type { CallOptions, Client, MigrateResult } from '../../../client/contract.ts';
import { type Ledger, readBacklog } from '../../../runtime/migrators/ledger.ts';
import { type Applied, appliedText, select } from '../../../runtime/migrators/records.ts';
import { type Folder, historyOf, type OwnHistory } from '../../../runtime/servers/folder-format.ts';
import { migrateLedger, migrateOwn, numbersOf } from '../../../runtime/servers/migration-folder.ts';
import type { MigrationFile } from '../../../runtime/servers/read-migrations.ts';
import type { MigrationDialect } from '../../../sql/migration-dialect.ts';
import { upSectionOf } from '../../../sql/migration-sections.ts';
import { isEmptyMigration } from '../../../state-machine/database/migration-text.ts';
import { QuorliteError } from '../../../util/error.ts';
import { UsageError } from '../usage.ts';

const PROBLEMS: { readonly [S in Compared['state']]?: string } = {
  changed:
    'was changed after it was applied: restore the original, and put the change in a new migration',
  late: 'is numbered before an applied migration: give it a higher number',
  empty: 'contains no statements: add some, or delete the file',
};

/** Limits the memory of a `Comparer`, if the databases have many different histories. */
const MAX_HISTORIES = 100;

/** One migration. `no file` is not an error, because an older checkout lacks the newest files. */
export interface Compared {
  readonly id: number;
  readonly name: string;
  readonly state: 'applied' | 'pending' | 'changed' | 'late' | 'empty' | 'invalid' | 'no file';
  /** ISO 8601. */
  readonly appliedAt: string | null;
  readonly path: string | null;
}

export interface Comparison {
  /** Whose rules apply, and the table that records the applied files. */
  readonly record: { readonly tool: string; readonly table: string };
  readonly compared: readonly Compared[];
  /** A message for each thing that blocks the migrations. */
  readonly problems: readonly string[];
  /** Applies the pending files to the compared database, or to a copy of it. */
  apply(client: Client, options: CallOptions): Promise<MigrateResult>;
}

/** Compares the directory with a database, or with an empty one. */
export type Comparer = (client: Client | null, options: CallOptions) => Promise<Comparison>;

export interface Scope {
  /** The number of the last migration to include. */
  readonly to?: number | undefined;
  /** The files are recorded, and do not run. */
  readonly isBaseline?: boolean;
  readonly dialect?: MigrationDialect | undefined;
}

/** Throws a `UsageError` if no file has the number `scope.to`. */
export function comparerOf(folder: Folder, scope: Scope): Comparer {
  const { to } = scope;
  const numbers = folder.own?.map(({ id }) => id) ?? [...numbersOf(folder.ledger!).values()];
  if (to !== undefined && !numbers.includes(to))
    throw new UsageError(`the directory has no migration numbered ${to}`);
  // Comparing hashes every file, and most databases have the same history.
  const known = new Map<string, Comparison>();
  return async (client, options) => {
    const history = await historyOf(folder, client, options);
    if (history.ledger) return compareLedger(history.ledger, scope, client, options);
    const key = history.applied.map(({ id, hash }) => `${id}:${hash}`).join();
    const comparison = known.get(key) ?? compareOwn(history, scope);
    if (known.size < MAX_HISTORIES) known.set(key, comparison);
    return comparison;
  };
}

/** Throws `MIGRATION_MISMATCH` if there is a problem. */
export function pendingOf({ compared, problems }: Comparison): { id: number; name: string }[] {
  const [problem] = problems;
  if (problem)
    throw new QuorliteError('MIGRATION_MISMATCH', problem, { hint: 'nothing was applied' });
  return compared.filter(({ state }) => state === 'pending').map(({ id, name }) => ({ id, name }));
}

/** The tools do not refuse changed or empty files, so these are only applied, pending or invalid. */
async function compareLedger(
  ledger: Ledger,
  { to, isBaseline, dialect }: Scope,
  client: Client | null,
  options: CallOptions,
): Promise<Comparison> {
  const numbers = numbersOf(ledger);
  const end = ledger.files.findLastIndex(
    ({ name }) => to === undefined || numbers.get(name) === to,
  );
  const files = ledger.files.slice(0, end + 1);
  const backlog = client && (await readBacklog(client, ledger, options));
  const unrecorded = new Set((backlog ?? ledger).files.map(({ name }) => name));
  const sent = client && (await select(client, 'name, applied_at', 'quorlite_migrations', options));
  const times = new Map(sent?.rows.map(([name, at]) => [name, new Date(Number(at)).toISOString()]));
  const compared = files.map(({ name, sql, path = null }): Compared => {
    const file = { id: numbers.get(name)!, name, path };
    if (!unrecorded.has(name) || backlog?.elsewhere.has(name))
      return { ...file, state: 'applied', appliedAt: times.get(name) ?? null };
    const isValid = isBaseline || upSectionOf(sql).problem === null;
    return { ...file, state: isValid ? 'pending' : 'invalid', appliedAt: null };
  });
  const problem = backlog?.problem;
  const only = new Set(files.map(({ name }) => name));
  return {
    record: { tool: ledger.tool, table: ledger.table },
    compared,
    problems: [
      ...(problem ? [`${problem.message}: ${problem.hint}`] : []),
      ...problemsOf(files, compared),
    ],
    apply: (target, call) =>
      migrateLedger(target, ledger, { ...call, dialect }, { only, isBaseline }),
  };
}

function compareOwn(history: OwnHistory, { to, isBaseline, dialect }: Scope): Comparison {
  const included = history.files.filter(({ id }) => to === undefined || id <= to);
  // Directives do not matter in a file that does not run.
  const compared = compare(included, history.applied).map(
    (one): Compared => (isBaseline && one.state === 'invalid' ? { ...one, state: 'pending' } : one),
  );
  const pending = new Set(compared.filter(({ state }) => state === 'pending').map(({ id }) => id));
  const files = included.filter(({ id }) => pending.has(id));
  return {
    record: { tool: 'Quorlite', table: 'quorlite_migrations' },
    compared,
    problems: problemsOf(included, compared),
    apply: (target, call) =>
      migrateOwn(target, { ...history, files }, { ...call, dialect }, isBaseline),
  };
}

/** Returns every migration that has a file or is applied, in ascending order. */
function compare(files: readonly MigrationFile[], applied: readonly Applied[]): Compared[] {
  const current = applied.at(-1)?.id ?? -1;
  const unmatched = new Map(files.map((file) => [file.id, file]));
  const known = applied.map(({ id, name, hash, at }): Compared => {
    const file = unmatched.get(id);
    unmatched.delete(id);
    const state = file ? stateOfApplied(file, hash) : 'no file';
    return { id, name, state, appliedAt: new Date(at).toISOString(), path: file?.path ?? null };
  });
  const others = Array.from(unmatched.values(), ({ id, name, sql, path }): Compared => {
    return { id, name, state: stateOfNew(sql, id > current), appliedAt: null, path };
  });
  return [...known, ...others].sort((a, b) => a.id - b.id);
}

function problemsOf(
  files: readonly { readonly sql: string; readonly path?: string | undefined }[],
  compared: readonly Compared[],
): string[] {
  return compared.flatMap(({ path, state }) => {
    if (state !== 'invalid') return PROBLEMS[state] ? `${path} ${PROBLEMS[state]}` : [];
    const { what, hint } = upSectionOf(files.find((file) => file.path === path)!.sql).problem!;
    return `${path} ${what}: ${hint}`;
  });
}

function stateOfNew(sql: string, isInOrder: boolean): Compared['state'] {
  if (isEmptyMigration(sql)) return 'empty';
  if (!isInOrder) return 'late';
  return upSectionOf(sql).problem === null ? 'pending' : 'invalid';
}

function stateOfApplied({ sql }: MigrationFile, hash: string): 'applied' | 'changed' {
  return appliedText(sql, hash) === null ? 'changed' : 'applied';
}
