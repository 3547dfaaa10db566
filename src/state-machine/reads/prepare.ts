/** Compiles a client's read, on the main thread or in a reader thread. */
import type { EngineLimits, Reader, Statement } from '../../../wasm/engine.ts';
import type { UncheckedRead } from '../../../wasm/reader-thread/protocol.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { FEATURE_LEVELS } from '../../wire/feature-level.ts';
import { isSequencePragma } from '../../wire/sequences.ts';
import { bindValues, shapeOf } from '../database/params.ts';
import {
  emulateLonePragma,
  type Pragma,
  pragmaAt,
  refuseExclusiveMode,
  refuseMore,
} from '../database/pragmas.ts';
import { selectAllOf } from '../database/sql-text.ts';
import { isRefusal, TableSources } from '../database/table-sources.ts';
import { WrongIndexes } from '../database/wrong-indexes.ts';
import { enforceReadScope } from '../scope/enforce.ts';

/** The statement is too large to compile on the event loop. No client sees this error: the read moves to a thread. */
export class ThreadRequired extends QuorliteError {
  constructor() {
    super('RESULT_TOO_LARGE', 'this statement must be compiled in a reader thread');
  }
}

/** Either PRAGMA, or its table. A false match only costs time. */
const CHECK = /(?:integrity|quick)_check/i;

/** Compiles exactly one read-only statement, or the substitute for an emulated PRAGMA. */
export function prepareRead(
  reader: Reader,
  sql: string,
  pragma: Pragma | null,
  limits: () => EngineLimits,
): Statement {
  if (pragma?.name === 'optimize' || isSequencePragma(pragma?.name ?? '')) throw readOnlyError();
  if (CHECK.test(sql)) reconnectTables(reader);
  const answer = pragma === null ? null : emulateReadPragma(pragma, limits);
  if (answer !== null) refuseMore(sql);
  const statement = reader.prepare(answer ?? sql);
  if (statement === null) throw badRequest('the SQL contains no statement');
  if (statement.readonly || statement.explain) return statement;
  throw readOnlyError();
}

/** FTS5 checks the segments that it cached in an earlier read, and reports corruption if a merge has replaced them. */
function reconnectTables(reader: Reader): void {
  reader.clearStatements();
  reader.exec('PRAGMA writable_schema = RESET');
  reader.exec('SELECT 1 FROM sqlite_schema LIMIT 1');
}

/** `module_list` depends on the connection's history, so only reads may use it. */
function emulateReadPragma(pragma: Pragma, limits: () => EngineLimits): string | null {
  const { name, value } = pragma;
  refuseExclusiveMode(pragma);
  return name === 'module_list' && value === null
    ? 'PRAGMA module_list'
    : emulateLonePragma(pragma, limits());
}

function readOnlyError(): QuorliteError {
  return new QuorliteError('SQL_READ_ONLY', 'this statement writes: send it with execute', {
    sqliteCode: 'SQLITE_READONLY',
  });
}

/** Keyed by the result of `Statement.tables`, which is a new object for each compiled statement. */
const knownTables = new WeakMap<object, string[]>();

/** See `StateMachine.tablesRead`. It may evict `statement` from the reader's cache. */
export function tablesOf(reader: Reader, statement: Statement): string[] {
  const named = statement.tables();
  if (statement.explain) return ['', ...named.written];
  let tables = knownTables.get(named);
  if (tables === undefined) {
    reader.setDeadline(Infinity);
    // SQLite also reports common table expressions whose columns are unused.
    tables = new TableSources(reader, FEATURE_LEVELS[1])
      .of(statement.sql, named.read)
      .filter((name) => exists(reader, name));
    knownTables.set(named, tables);
  }
  return tables;
}

/** See `ThreadHost.check`. */
export function checkInThread(
  reader: Reader,
  sql: string,
  { params, scope, tables }: UncheckedRead,
  limits: EngineLimits,
): { statement: Statement; tables: string[] | undefined } {
  const prepare = (): Statement => prepareRead(reader, sql, pragmaAt(sql), () => limits);
  if (scope) enforceReadScope(reader, prepare(), scope);
  const read = tables ? tablesOf(reader, prepare()) : undefined;
  const statement = prepare();
  reader.setDeadline(Infinity);
  WrongIndexes.of(reader)?.check(statement);
  bindValues(statement, shapeOf(statement, sql), params);
  return { statement, tables: read };
}

function exists(reader: Reader, name: string): boolean {
  try {
    return reader.prepare(selectAllOf(name)) !== null;
  } catch (error) {
    if (isRefusal(error)) return false;
    throw error;
  }
}
