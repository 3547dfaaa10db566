/** The commands of the recorded logs. They hold what different feature levels handle differently. */
import { moduleOperation } from '../../../../src/wire/modules/operations.ts';
import type { Operation } from '../../../../src/wire/operation.ts';
import type { SqlValue } from '../../../../src/wire/value.ts';
import { hardStepLimit } from '../../../../wasm/limits.ts';
import { list } from '../../../support/conformance/engine-limits-cases.ts';
import { execute } from '../../../support/entries.ts';

export const RESET: string = `DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS parent; DROP TABLE IF EXISTS next;
  DROP TABLE IF EXISTS old;
  CREATE TABLE parent (id INTEGER PRIMARY KEY, name UNIQUE);
  CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE, note);
  INSERT INTO parent VALUES (1, 'a'), (2, 'b'); INSERT INTO child VALUES (1, 'x'), (2, 'y')`;
const COPY = [
  'CREATE TABLE next (id INTEGER PRIMARY KEY, name UNIQUE, more)',
  'INSERT INTO next (id, name) SELECT * FROM parent',
];
const SWAP = ['DROP TABLE parent', 'ALTER TABLE next RENAME TO parent'];
const KEYS_OFF = 'PRAGMA foreign_keys = OFF';

export const SCRIPTS: readonly (readonly string[])[] = [
  // Table rebuilds and foreign keys.
  [...COPY, ...SWAP],
  [KEYS_OFF, ...COPY, ...SWAP, 'PRAGMA foreign_keys = ON'],
  [KEYS_OFF, ...COPY, 'DELETE FROM next WHERE id = 1', ...SWAP, 'PRAGMA foreign_key_check'],
  ['PRAGMA defer_foreign_keys = ON', ...COPY, ...SWAP],
  ['ALTER TABLE parent RENAME TO old', 'CREATE TABLE parent (id)', 'DROP TABLE old'],
  ['DROP TABLE parent'],
  [KEYS_OFF, "REPLACE INTO parent VALUES (1, 'c')", 'PRAGMA foreign_keys'],
  [KEYS_OFF, "INSERT INTO child VALUES (9, 'orphan')"],
  ["INSERT INTO child VALUES (9, 'orphan')", "INSERT OR ROLLBACK INTO parent VALUES (3, 'a')"],
  // State that a statement leaves for the next one.
  ["INSERT INTO parent (name) VALUES ('c')", 'INSERT INTO child VALUES (2, last_insert_rowid())'],
  ['UPDATE child SET note = 1', 'INSERT INTO child VALUES (1, changes()) RETURNING *'],
  ["INSERT INTO child VALUES (1, random() || datetime('now', 'localtime'))"],
  // The limits on generated columns.
  [`CREATE TABLE next (a, ${list(33, (i) => `g${i} AS (a)`)})`],
  [`CREATE TABLE next (a, ${list(32, (i) => `g${i} AS (a)`)})`, 'ALTER TABLE next ADD b AS (a)'],
  [`CREATE TABLE next (a, b AS (a${' + 1'.repeat(20)}))`],
  // Migration directives.
  ['-- +goose Up\nCREATE TABLE next (a)', '\n-- +goose Down\nDROP TABLE next'],
  ['-- migrate:up transaction:false\nCREATE TABLE next (a)', '\n-- migrate:down\nDROP TABLE next'],
  // Where statements begin and end.
  [
    `CREATE TRIGGER g AFTER INSERT ON child BEGIN SELECT CASE 1 WHEN 1 THEN ';' END; END`,
    'SELECT 1',
  ],
  ['SELECT 1 AS [a;], 2 AS `b;`, 3 AS "c;""" /* ; */ -- ;\n', '', ' \v SELECT\v2'],
  ['\ufeffSELECT 1', 'SELECT $a(;)', "SELECT x'3b', 1_000, 1e, .5"],
  ['SELECT 1', "SELECT 'open"],
  ['SELECT 1 /* open', 'SELECT 2'],
  ['BEGIN', 'DELETE FROM child', 'COMMIT'],
  ['SAVEPOINT a', 'DELETE FROM child', 'ROLLBACK TO a'],
  ['pragma/**/main . "foreign_keys"(0)', 'DELETE FROM parent', "ATTACH 'x' AS y"],
];

const LEVEL_3_SCRIPTS: readonly (readonly string[])[] = [
  // Generated keys.
  [
    'CREATE TABLE next (id DEFAULT (uuid7()), n)',
    'INSERT INTO next (n) VALUES (uuid4()), (random()) RETURNING *',
  ],
  [
    'CREATE TABLE next (id INTEGER PRIMARY KEY AUTOINCREMENT)',
    'INSERT INTO next VALUES (NULL)',
    'UPDATE sqlite_sequence SET seq = 9',
    'INSERT INTO next VALUES (NULL) RETURNING id',
  ],
  ['CREATE TEMP TABLE few AS SELECT 1', 'DELETE FROM child ORDER BY note LIMIT 1'],
  [
    'CREATE TABLE next (e F32_BLOB(2))',
    'CREATE INDEX near ON next (libsql_vector_idx(e))',
    "INSERT INTO next VALUES (vector32('[1, 2]'))",
  ],
];

export const ALL_SCRIPTS: readonly (readonly string[])[] = [...SCRIPTS, ...LEVEL_3_SCRIPTS];

/** Writes on both sides of a low step budget, with small and large values. */
const COSTLY: readonly Operation[] = [
  'upper(v)',
  "v REGEXP 'a+b'",
  'sha256(v)',
  'CAST(v AS BLOB)',
  'v < v || 1',
].flatMap((expression) =>
  [
    [10, 1000],
    [10, 10_000],
    [10, 100_000],
    [10_000, 1000],
    [500_000, 20],
  ].map(([bytes, rows]) =>
    execute(`INSERT INTO child SELECT 1, sum(length(${expression}))
      FROM (SELECT hex(zeroblob(${bytes} / 2)) || value AS v FROM generate_series(1, ${rows}))`),
  ),
);

export const LEVEL_3_OPERATIONS: readonly Operation[] = [
  call('webhooks.update', 'w', null, null, '0', 5000),
  call('cache.reserve', 'c', 'reserved'),
  { op: 'settings', patch: { softSteps: 100, hardSteps: hardStepLimit(100) } },
  ...COSTLY,
];

const LIMITS = JSON.stringify({ maxBytes: 100_000 });

/** Operations, each with the id of its database. The catalog numbers databases from 1. */
export const LEVEL_4_OPERATIONS: readonly (readonly [number, Operation])[] = [
  [0, call('databases.create', 'acme', LIMITS)],
  [0, call('databases.create', 'acme', null)],
  [1, { op: 'batch', sql: RESET, atomic: true }],
  [1, execute('INSERT INTO child VALUES (1, zeroblob(200000))')],
  [1, call('counters.add', 'n', 2, null, null, null)],
  [0, call('databases.fork', 'acme', 'preview', null)],
  [2, execute('DELETE FROM parent WHERE id = 1')],
  [2, execute('VACUUM')],
  [0, call('databases.setLimits', 'preview', '{"maxBytes":null}')],
  [2, execute('INSERT INTO child VALUES (2, randomblob(200000))')],
  [0, call('databases.delete', 'acme')],
  [1, execute('DELETE FROM child')],
  [0, call('databases.create', 'acme', null)],
  [3, execute('SELECT * FROM child')],
];

/** Each way in which a script can enter the log. */
export function formsOf(statements: readonly string[], number: number): Operation[][] {
  const sql = statements.join(';');
  return [
    statements.map((one) => execute(one)),
    [execute(sql)],
    [{ op: 'batch', sql, atomic: true }],
    [{ op: 'batch', sql, atomic: false }],
    [{ op: 'txn', statements: statements.map((one) => ({ sql: one })) }],
    [0, number + 1, number + 1].map((id) => ({
      op: 'migrate',
      migrations: [{ id, name: 'change', sql }],
    })),
  ];
}

export function call(name: string, ...params: SqlValue[]): Operation {
  return { op: 'call', code: moduleOperation(name)!.code, params };
}

export const MODULE_CALLS: readonly Operation[] = [
  { op: 'settings', patch: { cacheEntries: 3, changeMs: 600_000 } },
  { op: 'settings', patch: { unknown: 1 } },
  ...[...'abcadbe'].map((key) => call('cache.set', 'c', key, '{"n":1}', 60_000, null, 0, 1)),
  call('cache.set', 'c', 'e', Uint8Array.of(1), null, 'absent', 0, 1),
  call('cache.set', 'c', 'e', 'not JSON', null, 1, 0, 0),
  call('cache.delete', 'c', 'missing', null, 1),
  call('cache.delete', 'c', 'e', null, 1),
  call('counters.add', 'n', 2, null, null, null),
  call('locks.acquire', 'job', 10_000, 1, 'me', 1),
  call('topics.publish', 'orders', '{"id":7}'),
  call('topics.take', 'orders', 'billing', 10_000, 5, null),
];
