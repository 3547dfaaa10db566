/**
 * Which PRAGMAs are answered, which are refused, and what to do instead. Drivers, ORMs and migration tools send them
 * out of habit. Settings are the node's own, so none of them is changed: what only asks, or sets what makes no
 * difference here, is answered by a text that runs in its place; what would change results is refused and told how to
 * get them.
 */
import { QuorliteError } from '../wire/error.ts';
import type { ClusterSettings } from './settings.ts';
import { endOfStatement, firstTokens, skipBlank } from './sql-text.ts';

/** A PRAGMA statement. */
export interface Pragma {
  /** Lower-case. */
  readonly name: string;
  /** What it sets, upper-case; null when it asks. */
  readonly value: string | null;
}

/** How a PRAGMA is answered. */
interface Answer {
  /** The one value that it answers, as SQL; absent: it answers nothing. */
  readonly is?: string;
  /** The column's name where it is not the PRAGMA's. */
  readonly column?: string;
  /** It answers when it sets, too: the same, or the number that it was given. */
  readonly always?: true | 'number';
  /** Values that may be set; absent: any, since nothing depends on it. */
  readonly only?: ReadonlySet<string>;
  /** What to do instead of setting another one. */
  readonly way?: string;
}

const FOREIGN_KEYS: ReadonlySet<string> = new Set(['foreign_keys', 'defer_foreign_keys']);
const OFF: ReadonlySet<string> = new Set(['0', 'OFF', 'NO', 'FALSE']);
/** SQLite makes nothing of a PRAGMA that it does not know: no rows, no columns. */
const NOTHING = 'PRAGMA no_answer';

/** A statement that answers nothing. */
export function noAnswer(): string {
  return NOTHING;
}
/** PRAGMAs that take no value and that SQLite answers from the pages. */
const ASKED: ReadonlySet<string> = new Set([
  'page_count',
  'freelist_count',
  'schema_version',
  'pragma_list',
]);
/** Those that take no value and always answer the same. */
const FIXED: { readonly [name: string]: string } = {
  database_list: "SELECT 0 AS seq, 'main' AS name, '' AS file",
  collation_list:
    "SELECT column1 AS seq, column2 AS name FROM (VALUES (0, 'RTRIM'), (1, 'NOCASE'), (2, 'BINARY'))",
};

/** Those that are refused, at least when they set something: why, and what to do instead. */
const REFUSED: { readonly [name: string]: readonly [why: string, way: string] } = {
  data_version: [
    'it differs from node to node',
    'the index that every answer carries grows with every change',
  ],
  max_page_count: ['it is a setting of the cluster', 'change the cluster setting maxPageCount'],
};

const ANSWERS: { readonly [name: string]: Answer } = {
  // How a node stores and remembers is its own affair.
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
  // Only builds for debugging answer.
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

/** The PRAGMA that the statement of `sql` at `from` is, or null. */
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

/** Throws `SQL_ERROR` when a PRAGMA that is answered has a statement behind it, which would be lost. */
export function refuseMore(sql: string): void {
  const end = skipBlank(sql, endOfStatement(sql, 0), true);
  if (end === sql.length) return;
  throw new QuorliteError('SQL_ERROR', 'more than one statement: send a batch or a transaction', {
    sqliteCode: 'SQLITE_ERROR',
    offset: end,
  });
}

/** Whether the statement begins with a letter that is no P: this is asked of every read. */
function beginsOtherwise(sql: string, from: number): boolean {
  const letter = sql.charCodeAt(from) | 0x20;
  return letter > 0x60 && letter < 0x7b && letter !== 0x70;
}

/** Whether a PRAGMA sets a switch on or off; null when it asks. */
export function switchOf({ value }: Pragma): boolean | null {
  return value === null ? null : !OFF.has(value);
}

/**
 * The text to run in the place of a PRAGMA; null when SQLite is to run it, or to refuse it, as it stands. It asks what
 * users may not always ask, so it is compiled with privilege. Throws `SQL_NOT_ALLOWED`, with a way that works.
 */
export function answerTo(
  { name, value }: Pragma,
  { maxPageCount }: Pick<ClusterSettings, 'maxPageCount'>,
): string | null {
  if (value === null && name === 'max_page_count') return `SELECT ${maxPageCount} AS ${name}`;
  if (name === 'wal_checkpoint') return 'SELECT 0 AS busy, 0 AS log, 0 AS checkpointed';
  if (value === null && ASKED.has(name)) return `PRAGMA ${name}`;
  if (value === null && Object.hasOwn(FIXED, name)) return FIXED[name]!;
  if (Object.hasOwn(REFUSED, name)) throw refusedPragma({ name, value }, ...REFUSED[name]!);
  if (!Object.hasOwn(ANSWERS, name)) return null;
  const { is, column = name, always, only, way } = ANSWERS[name]!;
  if (value !== null && only !== undefined && !only.has(value)) {
    throw refusedPragma({ name, value }, 'it would change what statements do', way);
  }
  if (is === undefined || (value !== null && !always)) return NOTHING;
  const given = always === 'number' && value !== null && /^\d{1,9}$/.test(value);
  return `SELECT ${given ? Number(value) : is} AS ${column}`;
}

/** Whether a PRAGMA lets foreign keys be broken for a while. */
export function isLoosening(pragma: Pragma): boolean {
  const { name } = pragma;
  const on = switchOf(pragma);
  return (
    (name === 'foreign_keys' && on === false) || (name === 'defer_foreign_keys' && on === true)
  );
}

/** The error for one that does so for nothing: a DROP TABLE sent after it would delete what refers to the table. */
export function refusedAlone(pragma: Pragma): QuorliteError {
  return refusedPragma(
    pragma,
    'it holds for the statements behind it in the same command, and there are none',
    'send it together with those statements, as a batch, a transaction or a migration',
  );
}

/** As `answerTo`, for a PRAGMA on its own: that of foreign keys, too. */
export function answerAlone(
  pragma: Pragma,
  settings: Pick<ClusterSettings, 'maxPageCount'>,
): string | null {
  const { name, value } = pragma;
  if (!FOREIGN_KEYS.has(name)) return answerTo(pragma, settings);
  if (isLoosening(pragma)) throw refusedAlone(pragma);
  return value === null ? `SELECT ${name === 'foreign_keys' ? 1 : 0} AS ${name}` : NOTHING;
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
