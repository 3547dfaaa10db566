/**
 * Emulates the PRAGMAs that drivers, ORMs and migration tools routinely send. None of them changes
 * a setting. A query or a harmless assignment runs as a substitute statement. An assignment that
 * would change results is rejected with a hint.
 */
import { QuorliteError } from '../../util/error.ts';
import type { ClusterSettings } from '../settings/settings.ts';
import { endOfStatement, firstTokens, OFF, skipBlank } from './sql-text.ts';

export interface Pragma {
  /** Lower-case. */
  readonly name: string;
  /** The assigned value in upper case; null for a query. */
  readonly value: string | null;
}

/** The emulation of one PRAGMA. */
interface Emulation {
  /** The returned value, as SQL. If absent, no row is returned. */
  readonly is?: string;
  /** The column name, if it differs from the PRAGMA's name. */
  readonly column?: string;
  /** An assignment also returns a row: with `is`, or with the assigned number. */
  readonly always?: true | 'number';
  /** The values that may be assigned. Default: any. */
  readonly only?: ReadonlySet<string>;
  /** The hint for any other value. */
  readonly way?: string;
}

const FOREIGN_KEYS: ReadonlySet<string> = new Set(['foreign_keys', 'defer_foreign_keys']);
/** SQLite ignores an unknown PRAGMA, and returns no rows or columns. */
export const NO_OP_SQL = 'PRAGMA no_answer';
/** PRAGMAs without a value that SQLite itself evaluates. */
const PASSED_THROUGH: ReadonlySet<string> = new Set([
  'page_count',
  'freelist_count',
  'schema_version',
  'pragma_list',
]);
/** PRAGMAs without a value that have a constant result. */
const FIXED: { readonly [name: string]: string } = {
  database_list: "SELECT 0 AS seq, 'main' AS name, '' AS file",
  collation_list:
    "SELECT column1 AS seq, column2 AS name FROM (VALUES (0, 'RTRIM'), (1, 'NOCASE'), (2, 'BINARY'))",
};

/** PRAGMAs that are rejected, at least as assignments, with the reason and a hint. */
const REFUSED: { readonly [name: string]: readonly [why: string, way: string] } = {
  data_version: [
    'it differs from node to node',
    'the index that every answer carries grows with every change',
  ],
  max_page_count: ['it is a setting of the cluster', 'change the cluster setting maxPageCount'],
};

const EMULATED: { readonly [name: string]: Emulation } = {
  // The node manages storage and caching itself.
  journal_mode: { is: "'wal'", always: true },
  locking_mode: { is: "'normal'", always: true },
  busy_timeout: { is: '0', column: 'timeout', always: 'number' },
  wal_autocheckpoint: { is: '1000', always: 'number' },
  journal_size_limit: { is: '-1', always: 'number' },
  mmap_size: { is: '0', always: true },
  secure_delete: { is: '1', always: true },
  threads: { is: '0', always: true },
  analysis_limit: { is: '0', always: 'number' },
  synchronous: { is: '2' },
  cache_size: { is: '-2000' },
  cache_spill: { is: '1' },
  temp_store: { is: '2' },
  page_size: { is: '4096' },
  auto_vacuum: { is: '0' },
  automatic_index: { is: '1' },
  read_uncommitted: { is: '0' },
  fullfsync: { is: '0' },
  checkpoint_fullfsync: { is: '0' },
  incremental_vacuum: {},
  shrink_memory: {},
  // Only debug builds return rows.
  stats: {},
  // These would change what statements do.
  encoding: {
    is: "'UTF-8'",
    only: new Set(['UTF-8', 'UTF8']),
    way: 'texts are stored as UTF-8',
  },
  recursive_triggers: {
    is: '0',
    only: OFF,
    way: 'REPLACE deletes rows without their triggers; INSERT … ON CONFLICT DO UPDATE sets off those of an update',
  },
  case_sensitive_like: { only: OFF, way: 'GLOB tells upper from lower case' },
  legacy_alter_table: {
    is: '0',
    only: OFF,
    way: 'send it together with the statements that rename, as a batch, a transaction or a migration',
  },
  query_only: { is: '0', only: OFF, way: 'what is sent as a query cannot write' },
  ignore_check_constraints: { is: '0', only: OFF, way: 'rebuild the table without the constraint' },
  reverse_unordered_selects: { is: '0', only: OFF, way: 'use ORDER BY' },
  trusted_schema: {
    is: '0',
    only: OFF,
    way: 'call the function in the statement, not in the schema',
  },
  writable_schema: { is: '0', only: OFF, way: 'CREATE, ALTER and DROP change the schema' },
};

/** Parses the statement at `from`. Null if it is not a PRAGMA. */
export function pragmaAt(sql: string, from: number = 0): Pragma | null {
  if (beginsOtherwise(sql, from)) return null;
  if (firstTokens(sql, from, 1)[0] !== 'PRAGMA') return null;
  const [, ...tokens] = firstTokens(sql, from, 9);
  if (tokens[0] === 'MAIN' && tokens[1] === '.') tokens.splice(0, 2);
  const [name, sign, ...rest] = tokens;
  if (name === undefined) return null;
  if (sign === undefined) return { name: name.toLowerCase(), value: null };
  if (sign === '(' && rest.pop() !== ')') return null;
  const value = rest.join('');
  const signed = /^[+-]/.test(value);
  if ((sign !== '=' && sign !== '(') || rest.length !== (signed ? 2 : 1)) return null;
  return { name: name.toLowerCase(), value };
}

/** Throws `SQL_ERROR` if another statement follows an emulated one, because it would be ignored. */
export function refuseMore(sql: string): void {
  const end = skipBlank(sql, endOfStatement(sql, 0), true);
  if (end === sql.length) return;
  throw new QuorliteError('SQL_ERROR', 'more than one statement: send a batch or a transaction', {
    sqliteCode: 'SQLITE_ERROR',
    offset: end,
  });
}

/** A cheap filter: whether the statement begins with a letter other than P. */
function beginsOtherwise(sql: string, from: number): boolean {
  const letter = sql.charCodeAt(from) | 0x20;
  return letter > 0x60 && letter < 0x7b && letter !== 0x70;
}

/** The boolean that a PRAGMA assigns; null for a query. */
export function switchOf({ value }: Pragma): boolean | null {
  return value === null ? null : !OFF.has(value);
}

/**
 * The substitute SQL for a PRAGMA, or null to let SQLite run or reject it. The substitute must be
 * compiled with privilege. Throws `SQL_NOT_ALLOWED` with a hint.
 */
export function emulatePragma(
  { name, value }: Pragma,
  { maxPageCount }: Pick<ClusterSettings, 'maxPageCount'>,
): string | null {
  if (value === null && name === 'max_page_count') return `SELECT ${maxPageCount} AS ${name}`;
  if (name === 'wal_checkpoint') return 'SELECT 0 AS busy, 0 AS log, 0 AS checkpointed';
  if (value === null && PASSED_THROUGH.has(name)) return `PRAGMA ${name}`;
  if (value === null && Object.hasOwn(FIXED, name)) return FIXED[name]!;
  if (Object.hasOwn(REFUSED, name)) throw refusedPragma({ name, value }, ...REFUSED[name]!);
  if (!Object.hasOwn(EMULATED, name)) return null;
  const { is, column = name, always, only, way } = EMULATED[name]!;
  if (value !== null && only !== undefined && !only.has(value)) {
    throw refusedPragma({ name, value }, 'it would change what statements do', way);
  }
  if (is === undefined || (value !== null && !always)) return NO_OP_SQL;
  const given = always === 'number' && value !== null && /^\d{1,9}$/.test(value);
  return `SELECT ${given ? Number(value) : is} AS ${column}`;
}

/** Whether a PRAGMA disables or defers foreign keys. */
export function isLoosening(pragma: Pragma): boolean {
  const { name } = pragma;
  const on = switchOf(pragma);
  return (
    (name === 'foreign_keys' && on === false) || (name === 'defer_foreign_keys' && on === true)
  );
}

/**
 * The error for such a PRAGMA that no statement follows. A DROP TABLE in a later command would
 * still delete child rows.
 */
export function lonePragmaError(pragma: Pragma): QuorliteError {
  return refusedPragma(
    pragma,
    'it holds for the statements behind it in the same command, and there are none',
    'send it together with those statements, as a batch, a transaction or a migration',
  );
}

/** Like `emulatePragma`, for a PRAGMA that is a whole command. Also handles those of foreign keys. */
export function emulateLonePragma(
  pragma: Pragma,
  settings: Pick<ClusterSettings, 'maxPageCount'>,
): string | null {
  const { name, value } = pragma;
  if (!FOREIGN_KEYS.has(name)) return emulatePragma(pragma, settings);
  if (isLoosening(pragma)) throw lonePragmaError(pragma);
  return value === null ? `SELECT ${name === 'foreign_keys' ? 1 : 0} AS ${name}` : NO_OP_SQL;
}

/** A program may use this mode as a mutex. Within a batch or transaction it is harmless, because those are isolated. */
export function refuseExclusiveMode(pragma: Pragma): void {
  if (pragma.name !== 'locking_mode' || pragma.value !== 'EXCLUSIVE') return;
  throw refusedPragma(
    pragma,
    'it would not keep other clients out',
    'remove it, and use a transaction or a distributed lock',
  );
}

function refusedPragma(
  { name, value }: Pragma,
  why: string,
  hint: string | undefined,
): QuorliteError {
  const sets = value === null ? '' : ` = ${value}`;
  return new QuorliteError('SQL_NOT_ALLOWED', `PRAGMA ${name}${sets} is not allowed: ${why}`, {
    sqliteCode: 'SQLITE_AUTH',
    hint,
  });
}
