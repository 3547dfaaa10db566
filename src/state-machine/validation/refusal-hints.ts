/**
 * Hints for errors of SQLite and of the log. They are added only when an error is shown. Stored
 * outcomes count towards replicated limits, so their size must not depend on the release.
 */
import {
  COLUMNS_MAX,
  COMPOUND_TERMS_MAX,
  EXPRESSION_DEPTH_MAX,
  LIMITS_BELOW_LEVEL_8,
  NAMED_PARAMETERS_MAX,
} from '../../../wasm/limits.ts';
import { amendError, type ErrorCode, type QuorliteError } from '../../util/error.ts';

/** The emulated PRAGMAs. */
const EMULATED_PRAGMAS =
  'analysis_limit, auto_vacuum, automatic_index, busy_timeout, cache_size, cache_spill, case_sensitive_like, checkpoint_fullfsync, collation_list, database_list, defer_foreign_keys, encoding, foreign_keys, freelist_count, fullfsync, ignore_check_constraints, incremental_vacuum, journal_mode, journal_size_limit, legacy_alter_table, locking_mode, max_page_count, mmap_size, page_count, page_size, pragma_list, query_only, read_uncommitted, recursive_triggers, reverse_unordered_selects, schema_version, secure_delete, shrink_memory, synchronous, temp_store, threads, trusted_schema, wal_autocheckpoint, wal_checkpoint, writable_schema';

const HINTS: readonly (readonly [code: ErrorCode, message: RegExp, hint: string])[] = [
  [
    'SQL_ERROR',
    /^too many terms in compound SELECT/,
    `UNION, EXCEPT and INTERSECT can combine at most ${COMPOUND_TERMS_MAX} SELECTs (${LIMITS_BELOW_LEVEL_8.compoundTerms} in a write below feature level 8); write rows as VALUES (…), (…), which has no such limit`,
  ],
  [
    'SQL_ERROR',
    /^Expression tree is too large/,
    `the maximum expression depth is ${EXPRESSION_DEPTH_MAX}; group a long chain of operators with parentheses, as in (a + b) + (c + d), also in the views and triggers that the statement uses; over a long UNION ALL, write count(1) for count(*)`,
  ],
  [
    'SQL_NOT_ALLOWED',
    /triggers and cascading deletes/,
    'merge the triggers of each table, or send one batch that begins with PRAGMA foreign_keys = OFF and also deletes the child rows; the keys are checked at its end',
  ],
  [
    'SQL_NOT_ALLOWED',
    /the statement is nested too deep/,
    'SQLite merges the expressions of nested subqueries and views into one; a common table expression with AS MATERIALIZED prevents that',
  ],
  [
    'SQL_ERROR',
    /^near "(ORDER|LIMIT)": syntax error$/i,
    'the order of clauses is WHERE, RETURNING, ORDER BY, LIMIT; UPDATE and DELETE accept the last two, but not in a trigger; put double quotes around a name that is a keyword',
  ],
  [
    'SQL_ERROR',
    /no such table: (main\.)?dbstat$/i,
    "only query can read dbstat, outside a transaction and with the engine 'sqlite'",
  ],
  [
    'SQL_ERROR',
    /^(too many SQL variables|variable number must be between)/,
    `a statement can have at most 32,766 parameters, or ${NAMED_PARAMETERS_MAX} named ones; send the values as one JSON string and read them with json_each(?), or run the statement once per row: txn([{ sql, many }])`,
  ],
  [
    'SQL_ERROR',
    /no such table: (main\.)?generate_series$/i,
    "generate_series is available with the engine 'sqlite'; WITH RECURSIVE works everywhere",
  ],
  [
    'SQL_ERROR',
    /(no such|unknown) function: |unsafe use of \w+\(\)/,
    'PRAGMA function_list shows the built-in functions; one from the option functions works only in reads on a node that has it, not in writes, interactive transactions or the schema, because every replica repeats those: compute the value first and bind it as a parameter',
  ],
  [
    'SQL_ERROR',
    /no such column: (\w+\.)*(rowid|oid|_rowid_)$/i,
    'views, WITHOUT ROWID tables and, since SQLite 3.55, fts5vocab tables have no rowid; use their named columns',
  ],
  [
    'SQL_ERROR',
    /^too many columns/,
    `a table, a result or a GROUP BY can have at most ${COLUMNS_MAX} columns`,
  ],
  [
    'SQL_ERROR',
    /^no such module: (fts5|rtree)/,
    "full-text search and R-Tree require the engine 'sqlite'",
  ],
  [
    'SQL_NOT_ALLOWED',
    /^(migration .* failed: )?(BEGIN|COMMIT|END|ROLLBACK|SAVEPOINT|RELEASE) is not allowed/,
    'remove it from a batch or a migration, which is already a transaction; use txn([…]) (POST /v1/txn) for statements known in advance, transaction(async (tx) => …) or begin() (POST /v1/transactions) when writes depend on reads, begin() for savepoints, and migrate for schema changes',
  ],
  [
    'SQL_NOT_ALLOWED',
    /PRAGMA (defer_)?foreign_keys is not allowed: /,
    'foreign keys are enforced; to rebuild a table, send the statements as one migration (migrate, POST /v1/migrate) that includes PRAGMA foreign_keys = OFF',
  ],
  [
    'SQL_NOT_ALLOWED',
    /PRAGMA \S+ is not allowed: Quorlite makes/,
    `these PRAGMAs are also accepted, as statements but not as pragma_… tables: ${EMULATED_PRAGMAS}; reads also accept module_list`,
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
    'send a long list as one JSON string and read it with json_each(?): WHERE id IN (SELECT value FROM json_each(?))',
  ],
  [
    'RESULT_TOO_LARGE',
    /^a batch may have/,
    'send several batches, or raise the cluster setting resultRows',
  ],
  [
    'SQL_ERROR',
    /(^|: )(database disk image is malformed|malformed database schema|file is not a database|the SQL engine failed on)/,
    'the data of this database is damaged, equally on all nodes: run PRAGMA integrity_check, then REINDEX or restore a backup',
  ],
  ['OVERLOADED', /idempotency keys are in use/, 'raise the cluster setting keys'],
  ['OVERLOADED', /^this token has used/, 'raise the cluster setting keysPerToken'],
  ['IDEMPOTENCY_MISMATCH', /./, 'use a new key for each request that is not a retry'],
  ['CONFLICT', /^table /, 'read again and retry the write; transaction() does this automatically'],
  [
    'RESULT_NOT_KEPT',
    /too big to be kept/,
    'query the data to see the effect of the write; the cluster settings keptResultBytes and keptBytes limit the results stored for retries',
  ],
];

/** Adds a hint if the error has none. */
export function withHint(error: QuorliteError): QuorliteError {
  if (error.hint !== undefined) return error;
  const found = HINTS.find(([code, message]) => code === error.code && message.test(error.message));
  return found === undefined ? error : amendError(error, { hint: found[2] });
}

const LOWERED_SETTING =
  /settings? (?:valueBytes and )?(maxPageCount|counters|locks|cacheBytes|topicBytes)/;

/** Names a database's own limit where the stored hint names the cluster setting that it lowers. */
export function withDatabaseLimit(
  error: QuorliteError,
  limitOf: ((setting: string) => number | undefined) | undefined,
): QuorliteError {
  const setting = LOWERED_SETTING.exec(error.hint ?? '')?.[1];
  const limit = setting && limitOf?.(setting);
  if (!limit) return error;
  if (setting !== 'maxPageCount')
    return amendError(error, {
      hint: `the limit ${setting} of this database is ${limit}; raise it with databases.setLimits`,
    });
  return amendError(error, {
    message: `${error.message} of ${limit} bytes (limit maxBytes of this database)`,
    hint: 'delete rows, or raise that limit with databases.setLimits',
  });
}
