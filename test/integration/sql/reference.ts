/**
 * Runs a script on real SQLite (sql.js as published). Each rule here that departs from a plain SQLite connection is a
 * difference that docs/sqlite-differences.md lists, under the heading that the rule's comment names.
 */
import { createHash } from 'node:crypto';
import { type Judge, judgedRows, openJudge } from '../../support/generated-sql.ts';

/** One statement, or the statements of one table rebuild. */
export interface Step {
  readonly statements: readonly string[];
  /** A rebuild that sends no `PRAGMA foreign_keys = OFF`. */
  readonly isBareRebuild?: boolean;
}

/** A database and the statements to run on it. */
export interface Script {
  readonly setup: string;
  readonly steps: readonly Step[];
}

/** How an entry point runs a list of statements. */
export interface Semantics {
  /** After an error: undo all statements, skip the remaining ones, or run them. */
  readonly onError: 'undo' | 'stop' | 'continue';
  /** "Connection state": each statement is a call of its own, which fails if it reads a counter of an earlier one. */
  readonly separateCalls?: boolean;
  /** Foreign keys start off, as in `sqlite3`, and must hold at the end (docs/reference/import-export/import.md). */
  readonly foreignKeysOff?: boolean;
  /** The setup is sent together with the statements, so an error undoes it too. */
  readonly needsEmptyDatabase?: boolean;
}

/**
 * Situations in which some entry points differ from SQLite in a documented way that is not modelled here:
 * - `failed insert` ("Connection state"): a statement inserted a row and then failed.
 * - `implicit delete` ("Connection state"): DROP TABLE changed the value of `changes()`.
 * - `failed drop` ("Rebuilding a table"): a foreign key forbade a DROP TABLE.
 * - `failed query` (docs/reference/import-export/import.md): a query fails, and an import ignores queries.
 * - `plain drop` ("Connection state"): a DROP TABLE that is not part of a rebuild.
 * - `drop` (docs/reference/import-export/import.md): the script drops a table of the setup.
 * - `rebuild`, `bare rebuild`, `unusual copy name` ("Rebuilding a table"): the statements must be sent together.
 */
export type Caveat =
  | 'failed insert'
  | 'implicit delete'
  | 'failed drop'
  | 'failed query'
  | 'plain drop'
  | 'drop'
  | 'rebuild'
  | 'bare rebuild'
  | 'unusual copy name';

/** The observable outcome of a script. */
export interface Outcome {
  readonly failed: boolean;
  /** The values that the script's queries returned. */
  readonly seen: readonly string[];
  readonly content: readonly string[];
}

/** The schema, the AUTOINCREMENT counters, and all rows with their rowids and types. */
export async function contentOf(
  query: (sql: string) => Promise<readonly (readonly unknown[])[]>,
): Promise<string[]> {
  const schema = await query(`SELECT name, sql, iif(type = 'table',
    (SELECT group_concat('quote("' || name || '")', ' || '','' || ') FROM pragma_table_info(s.name)), NULL)
    FROM sqlite_schema AS s WHERE name NOT GLOB 'quorlite_*' AND name NOT GLOB 'sqlite_auto*'`);
  const selects = schema
    .filter(([, , columns]) => columns !== null)
    .map(([name, , columns]) => {
      const rowid = name === 'sqlite_sequence' ? "''" : 'rowid';
      return `SELECT '${name} ' || ${rowid} || ': ' || ${columns} FROM "${name}"`;
    });
  const rows = selects.length === 0 ? [] : await query(selects.join(' UNION ALL '));
  const definitions = schema.filter(([name]) => name !== 'sqlite_sequence');
  return [...definitions.map(([, sql]) => sql), ...rows.map(([row]) => row)].map(String).sort();
}

/** A new connection to a copy of the database, or to an empty one. */
async function connect(previous: Judge | null, foreignKeys: boolean): Promise<Judge> {
  const db = await openJudge(previous?.export());
  previous?.close();
  // "Extensions and functions": the runtime agrees with Quorlite on the values in these scripts.
  db.create_function('regexp', (pattern: string, text: string) =>
    new RegExp(pattern, 'u').test(text),
  );
  db.create_function('unicode_upper', (text: string) => text.toUpperCase());
  db.create_function('sha256', (text: string) => createHash('sha256').update(text).digest());
  // "Foreign keys": they are on by default.
  db.exec(`PRAGMA foreign_keys = ${foreignKeys}`);
  return db;
}

/** Runs a step, and returns the values of its query, or null if it failed. */
function runStep(db: Judge, { statements, isBareRebuild }: Step): string[] | null {
  const [[foreignKeys]] = judgedRows(db, 'PRAGMA foreign_keys') as [[bigint]];
  // "Foreign keys": a rebuild keeps the rows of child tables, with or without the PRAGMA.
  if (isBareRebuild) db.exec('PRAGMA foreign_keys = OFF');
  const rows = judgedRows(db, statements.join(';'));
  if (isBareRebuild) db.exec(`PRAGMA foreign_keys = ${foreignKeys}`);
  return typeof rows === 'string' ? null : rows.map(String);
}

/** Like `runStep`, for the first statement of a new connection. No script inserts the rowid 0. */
function runCall(db: Judge, step: Step): string[] | null {
  const sql = step.statements.join(';');
  if (sql.includes('CREATE TRIGGER')) return runStep(db, step);
  if (sql.includes('changes()')) return null;
  db.create_function('known', (rowid: number) => {
    if (rowid === 0) throw new Error('no row was inserted');
    return rowid;
  });
  const checked = sql.replaceAll('last_insert_rowid()', 'CAST(known(last_insert_rowid()) AS INT)');
  return runStep(db, { ...step, statements: [checked] });
}

/** Whether the last step of a script fails, and the caveats that apply to it. */
export async function tryLastStep({
  setup,
  steps,
}: Script): Promise<{ fails: boolean; caveats: Caveat[] }> {
  const db = await connect(null, true);
  const counters = () => db.exec('SELECT last_insert_rowid(), changes()')[0]!.values[0]!;
  db.exec(setup);
  for (const step of steps.slice(0, -1)) runStep(db, step);
  const step = steps.at(-1)!;
  const before = counters();
  const fails = runStep(db, step) === null;
  const after = counters();
  db.close();
  const sql = step.statements.join(';');
  const isDrop = sql.includes('DROP TABLE');
  const isRebuild = step.statements.length > 1;
  const applies: Record<Caveat, boolean> = {
    'failed insert': fails && after[0] !== before[0],
    'implicit delete': isDrop && !isRebuild && after[1] !== before[1],
    'failed drop': isDrop && fails,
    'failed query': fails && sql.includes('seen:'),
    'plain drop': isDrop && !isRebuild,
    drop: isDrop,
    rebuild: isRebuild,
    'bare rebuild': step.isBareRebuild === true,
    'unusual copy name': sql.includes('copy of'),
  };
  return { fails, caveats: (Object.keys(applies) as Caveat[]).filter((name) => applies[name]) };
}

/** The outcome that an entry point with these semantics must have. */
export async function expectedOutcome(script: Script, semantics: Semantics): Promise<Outcome> {
  const { onError, separateCalls = false, foreignKeysOff = false } = semantics;
  let db = await connect(null, true);
  db.exec(script.setup);
  db = await connect(db, !foreignKeysOff);
  const seen: string[] = [];
  let failed = false;
  for (const step of script.steps) {
    if (separateCalls) db = await connect(db, true);
    const values = separateCalls ? runCall(db, step) : runStep(db, step);
    failed ||= values === null;
    seen.push(...(values ?? []));
    if (failed && onError !== 'continue') break;
  }
  // "Foreign keys": at the end of a call, all foreign keys must be satisfied.
  failed ||= judgedRows(db, 'PRAGMA foreign_key_check').length > 0;
  if (failed && onError === 'undo') {
    db.close();
    db = await connect(null, true);
    if (!semantics.needsEmptyDatabase) db.exec(script.setup);
  }
  const content = await contentOf(async (sql) => db.exec(sql)[0]?.values ?? []);
  db.close();
  return { failed, seen, content };
}
