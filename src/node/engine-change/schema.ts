/** Reads a schema from a disposable copy of the pages, which leaves an idle database closed. */
import type { Engine } from '../../../wasm/engine.ts';
import type { Trusted } from '../../../wasm/sqlite/trusted.ts';
import { quotedName } from '../../sql/names.ts';
import { rowidName } from '../../sql/rowid-name.ts';
import { tokensOf } from '../../sql/tokenizer.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import { withWriter } from '../../state-machine/database/engines.ts';
import type { ClusterSettings } from '../../state-machine/settings/settings.ts';
import { PLAIN_DEFAULT } from '../../state-machine/steps/engine-change/state.ts';
import { MAIN_ID } from '../../wire/databases.ts';
import { MARKS_TABLE, WRONG_ENTRIES } from '../../wire/index-marks.ts';

export interface Column {
  readonly name: string;
  readonly type: string;
  readonly isGenerated: boolean;
  /** The SQL of its default, if that may depend on the engine. */
  readonly parsedDefault: string | null;
}

export interface Table {
  readonly name: string;
  readonly sql: string;
  readonly columns: readonly Column[];
  /** Undefined if the table has no rowid, or no name for it. */
  readonly rowid: string | undefined;
  readonly isStrict: boolean;
}

export function inspect<T>(machine: StateMachine, engine: Engine, run: (sql: Trusted) => T): T {
  // The copy of a full database must still have space for a trial table.
  const settings = { ...clusterSettings(machine), maxPageCount: 2 ** 31 - 1 };
  return withWriter(engine, machine.scratch(), settings, run);
}

/** They lack the database's own limits, which maintenance may exceed. */
export function clusterSettings(machine: StateMachine): ClusterSettings {
  return machine.databases.get(MAIN_ID)!.settings() as ClusterSettings;
}

/** The ordinary tables whose definition is LIKE `pattern`. */
export function tablesOf(sql: Trusted, pattern: string): Table[] {
  const query =
    "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage AND sql LIKE ?";
  return sql.run<[string, string]>(query, pattern).map(([name, definition]) => {
    const rows = sql.run(`PRAGMA main.table_xinfo(${quotedName(name)})`);
    const columns = rows.map(([, column, type, , given, , hidden]) => ({
      name: String(column),
      type: String(type),
      isGenerated: hidden !== 0,
      parsedDefault: given === null || PLAIN_DEFAULT.test(String(given)) ? null : String(given),
    }));
    const options = [...tokensOf(definition)]
      .filter(({ depth }) => depth === 0)
      .map(({ word }) => word);
    const has = (option: string): boolean => options.includes(option, options.indexOf(')'));
    const rowid = has('WITHOUT') ? undefined : rowidName(columns.map((column) => column.name));
    return { name, sql: definition, columns, rowid, isStrict: has('STRICT') };
  });
}

/** The names of the indexes that a driver has marked, each with its table. */
export function markedIndexes(sql: Trusted): Map<string, string> {
  return indexesWithMark(sql, `reason <> '${WRONG_ENTRIES}'`);
}

export function indexesMarkedAsWrong(sql: Trusted): string[] {
  return [...indexesWithMark(sql, `reason = '${WRONG_ENTRIES}'`).keys()];
}

function indexesWithMark(sql: Trusted, condition: string): Map<string, string> {
  if (sql.run('SELECT 1 FROM sqlite_schema WHERE name = ?', MARKS_TABLE).length === 0)
    return new Map();
  const query = `SELECT name, tbl_name FROM sqlite_schema WHERE name IN (SELECT name FROM ${MARKS_TABLE} WHERE ${condition})`;
  return new Map(sql.run<[string, string]>(query));
}
