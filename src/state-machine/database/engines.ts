/**
 * The SQL engines that a node holds (decision 0050). Every engine reads the same pages, but a log entry must be applied
 * by the engine that was in force when it was written (rule C8).
 */
import { type Engine, type EngineHost, SqlError, type Writer } from '../../../wasm/engine.ts';
import type { ScratchPages } from '../../../wasm/page-store/scratch.ts';
import { RowidHook } from '../../../wasm/sqlite/rowid-hook.ts';
import { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { foldCase, quotedName, quotedText } from '../../sql/names.ts';
import { convertsNumbers, textDefaultsOf } from '../../sql/text-defaults.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader } from '../../wire/bytes.ts';
import { readBatchHeader, readCommand } from '../../wire/command.ts';
import { type Entry, EntryKind, entryPayload } from '../../wire/entry.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import { Op } from '../../wire/operation.ts';
import { SEQUENCES_TABLE } from '../../wire/sequences.ts';
import type { AvailableEngines, StateMachine } from '../contract.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { engineLimits } from '../settings/state.ts';

const WITHOUT_SQL: readonly number[] = [
  Op.openSession,
  Op.closeSession,
  Op.evictSession,
  Op.tick,
  Op.settings,
];
const OBJECTS = `SELECT type, name FROM sqlite_schema
  WHERE type IN ('table', 'view') OR (type = 'index' AND sql LIKE '%libsql_vector_idx%')`;
const WITH_DEFAULTS = `SELECT name, sql FROM sqlite_schema
  WHERE type = 'table' AND rootpage AND sql LIKE '%default%'`;
const SEQUENCES = `SELECT name FROM ${SEQUENCES_TABLE} LIMIT 1`;
/** For connections whose results depend on neither time nor randomness. */
export const SCRATCH_HOST: EngineHost = { wallMs: () => 0, monotonicMs: () => 0, random: () => {} };

/** The engine's name, as it appears in hellos, identities, checkpoints and the log. */
export function engineOf({ id }: Engine): string {
  return `${id.name}/${id.version}/${id.hash}`;
}

/** The names of a node's engines, starting with its option `engine`. */
export function engineNames({ engine, extraEngines = [] }: AvailableEngines): string[] {
  return [...new Set([engine, ...extraEngines].map(engineOf))];
}

export function findEngine(
  { engine, extraEngines = [] }: AvailableEngines,
  name: string,
): Engine | undefined {
  return [engine, ...extraEngines].find((one) => engineOf(one) === name);
}

/** Whether a thread can load each of the engines. */
export function runsInThreads({ engine, extraEngines = [] }: AvailableEngines): boolean {
  return [engine, ...extraEngines].every(({ parts }) => parts !== undefined);
}

/** Whether `selector` is `name` or its start: `sqlite`, `sqlite/3.54.1`, or that with the start of the hash. */
export function selectsEngine(selector: string, name: string): boolean {
  return name.startsWith(selector.split('/').length < 3 ? `${selector}/` : selector);
}

/** Whether `to` is another build of the same engine as `from`, with the same or a later version of SQLite. */
export function isUpgrade(from: string, to: string): boolean {
  const [fromName, fromVersion = ''] = from.split('/');
  const [toName, toVersion = ''] = to.split('/');
  const padded = (version: string): string => version.replace(/\d+/g, (n) => n.padStart(6, '0'));
  return from !== to && fromName === toName && padded(toVersion) >= padded(fromVersion);
}

/** Whether the effect of an entry may depend on the engine. Some module operations run SQL, so all of them count. */
export function needsEngine(entry: Entry): boolean {
  if (entry.kind !== EntryKind.commands) return false;
  try {
    const input = new ByteReader(entryPayload(entry));
    for (let { count } = readBatchHeader(input); count > 0; count--) {
      if (!WITHOUT_SQL.includes(readCommand(input).body[0]!)) return true;
    }
    return false;
  } catch (error) {
    if (error instanceof QuorliteError) return true;
    throw error;
  }
}

/** `what` needs the engine `name`, which this node lacks. */
export function missingEngine(
  what: string,
  name: string,
  available: AvailableEngines,
): QuorliteError {
  return new QuorliteError(
    'ENGINE_MISMATCH',
    `${what} needs the engine ${name}, but this node has only ${engineNames(available).join(' and ')}`,
    { hint: 'no data was lost: add that engine to extraEngines, and start again' },
  );
}

/**
 * Why `target` cannot use the schema of `machine`, or null. It compiles statements on every table and view, which loads
 * their modules, constraints, indexes and triggers. A statement that fails on the engine in force too is no reason.
 */
export function schemaProblem(machine: StateMachine, target: Engine): string | null {
  const failures = compileSchema(machine, target);
  if (failures.size > 0 && !machine.lacksEngine) {
    for (const sql of compileSchema(machine, machine.engine).keys()) failures.delete(sql);
  }
  const problems = [...failures.values()];
  // Without the engine in force, only a missing feature is known to be the target's fault.
  const missing =
    /no such (module|function|table: vector_top_k)|unknown function|malformed database schema/;
  return problems.find((text) => !machine.lacksEngine || missing.test(text)) ?? null;
}

/** Throws `NOT_SUPPORTED` unless `target` can use the schema of `machine`. */
export function requireSchema(machine: StateMachine, target: Engine): void {
  const problem = engineOf(target) === machine.engineName ? null : schemaProblem(machine, target);
  if (problem === null) return;
  throw new QuorliteError('NOT_SUPPORTED', `the engine ${engineOf(target)} cannot use ${problem}`, {
    hint: `nothing was changed: use the engine that wrote the data, ${machine.engineName}`,
  });
}

/**
 * For a database whose engine this node lacks, so that it cannot rewrite older rows. Throws `ENGINE_MISMATCH` if `target` may
 * read another default in them. With `tables`, it checks only those.
 */
export function requireSameDefaults(
  machine: StateMachine,
  target: Engine,
  tables?: readonly string[],
): void {
  const { engineName } = machine;
  if (convertsNumbers(engineName.split('/')[1] ?? '') === convertsNumbers(target.id.version))
    return;
  withWriter(target, machine.scratch(), machine.settings() as ClusterSettings, (sql) => {
    for (const [table, definition] of sql.run<[string, string]>(WITH_DEFAULTS)) {
      if (tables?.map(foldCase).includes(foldCase(table)) === false) continue;
      const changed = textDefaultsOf(definition).find(
        ({ number }) => sql.run(`SELECT CAST(${number} AS TEXT)`)[0]![0] !== number,
      );
      if (changed === undefined) continue;
      throw new QuorliteError(
        'ENGINE_MISMATCH',
        `table ${quotedName(table)} needs the engine ${engineName}, because this node would read the default of ${quotedName(changed.column)} differently`,
        { hint: 'nothing was changed: add that engine to extraEngines', outcome: 'not-applied' },
      );
    }
  });
}

/** Lets a new cluster start from a state whose engine this node lacks. Throws like `requireSchema` and `requireSameDefaults`. */
export function replaceMissingEngine(machine: StateMachine): void {
  for (const database of machine.databases.all()) {
    requireSchema(database, machine.engine);
    if (machine.lacksEngine) requireSameDefaults(database, machine.engine);
  }
  machine.setEngine(engineOf(machine.engine));
}

/** Runs internal SQL on disposable pages, and closes them. */
export function withWriter<T>(
  engine: Engine,
  pages: ScratchPages,
  settings: ClusterSettings,
  run: (sql: Trusted) => T,
): T {
  let writer: Writer | undefined;
  try {
    writer = engine.openWriter(pages, SCRATCH_HOST, engineLimits(settings));
    writer.featureLevel = FEATURE_LEVELS[1];
    return run(new Trusted(writer));
  } finally {
    writer?.close();
    pages.close();
  }
}

/** The statements that fail, and their errors. */
function compileSchema(machine: StateMachine, engine: Engine): Map<string, string> {
  const failures = new Map<string, string>();
  const pages = machine.scratch();
  let writer: Writer | undefined;
  function attempt<T>(key: string, what: string, run: () => T): T | undefined {
    try {
      return run();
    } catch (error) {
      if (!(error instanceof SqlError)) throw error;
      failures.set(key, `${what}: ${error.message}`);
      return undefined;
    }
  }
  try {
    const objects = attempt('', 'the schema', () => {
      writer = engine.openWriter(
        pages,
        SCRATCH_HOST,
        engineLimits(machine.settings() as ClusterSettings),
      );
      writer.featureLevel = FEATURE_LEVELS[1];
      return rowsOf(writer, OBJECTS);
    });
    if (objects !== undefined && !new RowidHook(writer!).isSupported) {
      // The query fails if there has never been a sequence.
      const [name] = attempt(SEQUENCES, '', () => rowsOf(writer!, SEQUENCES))?.[0] ?? [];
      failures.delete(SEQUENCES);
      if (name !== undefined) failures.set(SEQUENCES, `the sequence of ${quotedName(name)}`);
    }
    const names = objects?.map(([, name]) => name!);
    const missing = names && machine.features.missingInEngine(writer!, names);
    if (missing !== undefined) failures.set(missing, missing);
    for (const [type, name] of objects ?? []) {
      const [table, what] = [quotedName(name!), `${type} ${quotedName(name!)}`];
      const compile = (sql: string) =>
        attempt(sql, what, () => writer!.prepareNext(sql, 0).statement?.finalize());
      // An engine without table functions could maintain a vector index, but not search it.
      if (type === 'index') {
        compile(`SELECT * FROM vector_top_k(${quotedText(name!)}, '[0]', 1)`);
        continue;
      }
      const columns = attempt(table, what, () => rowsOf(writer!, `PRAGMA table_info(${table})`));
      const assignments = (columns ?? []).map(([, column]) => `${quotedName(column!)} = NULL`);
      compile(`SELECT * FROM ${table}`);
      compile(`INSERT INTO ${table} DEFAULT VALUES`);
      compile(`UPDATE ${table} SET ${assignments.join(', ')}`);
      compile(`DELETE FROM ${table}`);
    }
    return failures;
  } finally {
    writer?.close();
    pages.close();
  }
}

function rowsOf(writer: Writer, sql: string): string[][] {
  const statement = writer.prepareNext(sql, 0).statement!;
  try {
    const rows: string[][] = [];
    while (statement.step()) rows.push(statement.row().map(String));
    return rows;
  } finally {
    statement.finalize();
  }
}
