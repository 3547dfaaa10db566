/**
 * What an error of SQLite or of the log says to do about it. Hints are found when an error is shown: what a session
 * keeps of an outcome counts towards limits that all replicas must reach at the same command, whatever their release
 * says about it.
 */
import {
  COLUMNS_MAX,
  COMPOUND_TERMS_MAX,
  EXPRESSION_DEPTH_MAX,
  NAMED_PARAMETERS_MAX,
} from '../../wasm/limits.ts';
import { amendError, type ErrorCode, type QuorliteError } from '../wire/error.ts';

/** PRAGMAs that are answered though SQLite does not see them. */
const ANSWERED =
  'analysis_limit, auto_vacuum, automatic_index, busy_timeout, cache_size, cache_spill, case_sensitive_like, checkpoint_fullfsync, collation_list, database_list, defer_foreign_keys, encoding, foreign_keys, freelist_count, fullfsync, ignore_check_constraints, incremental_vacuum, journal_mode, journal_size_limit, legacy_alter_table, locking_mode, max_page_count, mmap_size, page_count, page_size, pragma_list, query_only, read_uncommitted, recursive_triggers, reverse_unordered_selects, schema_version, secure_delete, shrink_memory, synchronous, temp_store, threads, trusted_schema, wal_autocheckpoint, wal_checkpoint, writable_schema';

const HINTS: readonly (readonly [code: ErrorCode, message: RegExp, hint: string])[] = [
  [
    'SQL_ERROR',
    /^too many terms in compound SELECT/,
    `at most ${COMPOUND_TERMS_MAX} SELECTs are joined by UNION and its like; write rows as VALUES (…), (…), which may be as many as you like`,
  ],
  [
    'SQL_ERROR',
    /^Expression tree is too large/,
    `an expression nests at most ${EXPRESSION_DEPTH_MAX} deep: compare with many values by IN (…), and put parentheses around the halves of long chains of AND, OR or ||`,
  ],
  [
    'SQL_ERROR',
    /^near "(ORDER|LIMIT)": syntax error$/i,
    'DELETE and UPDATE choose their rows with WHERE id IN (SELECT id FROM … ORDER BY … LIMIT 1); in a SELECT ORDER BY comes before LIMIT; a name that is a keyword stands in double quotes',
  ],
  [
    'SQL_ERROR',
    /^(too many SQL variables|variable number must be between)/,
    `a statement has at most 32,766 parameters, of which ${NAMED_PARAMETERS_MAX} have names: send the values as one JSON text and read them with json_each(?), or run the statement once per row: txn([{ sql, many }])`,
  ],
  [
    'SQL_ERROR',
    /^too many columns/,
    `a table, a result and a GROUP BY have at most ${COLUMNS_MAX} columns`,
  ],
  [
    'SQL_ERROR',
    /^no such module: (fts5|rtree)/,
    "full text search and R-Tree need the engine 'sqlite'",
  ],
  [
    'SQL_NOT_ALLOWED',
    /^(migration .* failed: )?(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE) is not allowed/,
    'leave it out of a batch or a migration, which are transactions already; statements known beforehand go into txn([…]) (POST /v1/txn), reads that decide about writes into transaction(async (tx) => …) or begin() (POST /v1/transactions), which has savepoints, changes of the schema into migrate',
  ],
  [
    'SQL_NOT_ALLOWED',
    /PRAGMA (defer_)?foreign_keys is not allowed: /,
    'foreign keys are enforced; to rebuild a table send the statements as one migration (migrate, POST /v1/migrate) with PRAGMA foreign_keys = OFF among them',
  ],
  [
    'SQL_NOT_ALLOWED',
    /PRAGMA \S+ is not allowed: Quorlite makes/,
    `answered as SQLite does, as statements but not as tables (pragma_…), and in writes once all nodes run Quorlite 0.2, are also ${ANSWERED}; reads have module_list, too`,
  ],
  [
    'BAD_REQUEST',
    /^the statement has \d+ parameters?, \d+ given/,
    'pass an array with one value for each parameter, or an object with their names',
  ],
  [
    'BAD_REQUEST',
    /^plain \? and numbered parameters cannot be mixed/,
    'write ?1, ?2 … for all of them, or ? alone',
  ],
  [
    'RESULT_TOO_LARGE',
    /^the statement is too large/,
    'send a long list as one JSON text and read it with json_each(?): WHERE id IN (SELECT value FROM json_each(?))',
  ],
  [
    'RESULT_TOO_LARGE',
    /^a batch may have/,
    'send several batches, or raise the cluster setting resultRows',
  ],
  ['OVERLOADED', /idempotency keys are in use/, 'raise the cluster setting keys'],
  ['OVERLOADED', /^this token has used/, 'raise the cluster setting keysPerToken'],
  ['IDEMPOTENCY_MISMATCH', /./, 'take a new key for each request that is not a retry'],
  ['CONFLICT', /^table /, 'read again and send the write anew; transaction does so by itself'],
  [
    'RESULT_NOT_KEPT',
    /too big to be kept/,
    'read what the write did; the cluster settings keptResultBytes and keptBytes bound what is kept',
  ],
];

/** The error with what to do about it, where it does not say so itself. */
export function withHint(error: QuorliteError): QuorliteError {
  if (error.hint !== undefined) return error;
  const found = HINTS.find(([code, message]) => code === error.code && message.test(error.message));
  return found === undefined ? error : amendError(error, { hint: found[2] });
}
