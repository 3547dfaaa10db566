/** The `connection` operation on every kind of replica, compared with a plain SQLite connection. */
import { afterEach, describe, expect, it } from 'vitest';
import { connectionLog, type TestStatement } from '../../../../test/support/connection-logs.ts';
import { Oracle, type Write } from '../../../../test/support/connection-oracle.ts';
import { engineUnderTest } from '../../../../test/support/engine.ts';
import { execute, failure, rowsOf, TEST_WALL } from '../../../../test/support/entries.ts';
import { eventsBehind } from '../../../../test/support/feed-reader.ts';
import {
  expectAlive,
  select,
  send,
  setting,
  start,
  startWith,
  trio,
} from '../../../../test/support/poison.ts';
import { Trio } from '../../../../test/support/trio.ts';
import { Setting } from '../../../wire/connection-log.ts';
import { decodeOperation } from '../../../wire/operation-reader.ts';
import type { CommandOutcome } from '../../../wire/result.ts';

const { foreignKeys, doubleQuotedStrings, trustedSchema } = Setting;
const { fts5 } = engineUnderTest().capabilities;
const FULL_TEXT = fts5 ? ['CREATE VIRTUAL TABLE f USING fts5(v)'] : [];
const FAMILY = [
  'CREATE TABLE p (id INTEGER PRIMARY KEY)',
  'CREATE TABLE c (p REFERENCES p ON DELETE CASCADE)',
  'INSERT INTO p VALUES (1), (2)',
  'INSERT INTO c VALUES (1), (2)',
];

function logNow(statements: readonly TestStatement[], settings: number = foreignKeys) {
  return { operation: connectionLog(trio.live.applied.index, statements, { settings }) };
}

function commit(statements: readonly TestStatement[], settings?: number): CommandOutcome {
  return trio.apply(logNow(statements, settings))[0]!;
}

function mustCommit(statements: readonly TestStatement[], settings?: number): void {
  const outcome = commit(statements, settings);
  if (!outcome.ok) throw outcome.error;
}

function contentOf(rows: (sql: string) => unknown[][]): unknown {
  const schema = rows('SELECT type, name, sql FROM sqlite_schema ORDER BY name');
  const tables = schema.filter(([type, name]) => type === 'table' && !/_data$/.test(`${name}`));
  return {
    schema,
    rows: tables.map(([, name]) => rows(`SELECT * FROM ${name}`).map(String).sort()),
    header: [rows('PRAGMA user_version'), rows('PRAGMA application_id')],
  };
}

afterEach(() => trio.close());

describe('runs as on a plain connection', () => {
  const REBUILD = [
    'CREATE TABLE n (id INTEGER PRIMARY KEY)',
    'INSERT INTO n SELECT * FROM p',
    'DROP TABLE p',
    'ALTER TABLE n RENAME TO p',
  ];
  const LOGGED = [
    'CREATE TABLE t (v UNIQUE CHECK (v <> 0))',
    'CREATE TABLE log (v)',
    "INSERT INTO t VALUES ('a'), ('A')",
  ];
  /** A case with a setting also runs without it, and must then have another result. */
  const CASES: readonly (readonly [string, number, readonly Write[]])[] = [
    [
      'key actions',
      foreignKeys,
      [...FAMILY, 'DELETE FROM p WHERE id = 1', 'INSERT INTO c VALUES (9)'],
    ],
    ['a rebuild', foreignKeys, [...FAMILY, ...REBUILD]],
    [
      'deferred keys',
      Setting.deferForeignKeys,
      [...FAMILY, 'INSERT INTO c VALUES (9)', 'INSERT INTO p VALUES (9)'],
    ],
    [
      'recursive_triggers',
      Setting.recursiveTriggers,
      [
        ...LOGGED,
        'CREATE TRIGGER d AFTER DELETE ON t BEGIN INSERT INTO log VALUES (old.v); END',
        "REPLACE INTO t VALUES ('a')",
      ],
    ],
    [
      'legacy_alter_table',
      Setting.legacyAlterTable,
      [...LOGGED, 'CREATE VIEW v AS SELECT * FROM t', 'ALTER TABLE t RENAME TO u'],
    ],
    [
      'case_sensitive_like',
      Setting.caseSensitiveLike,
      [
        ...LOGGED,
        ...FULL_TEXT,
        'ALTER TABLE log RENAME COLUMN v TO w',
        "DELETE FROM t WHERE v LIKE 'a%'",
      ],
    ],
    [
      'ignore_check_constraints',
      Setting.ignoreCheckConstraints,
      [...LOGGED, 'INSERT INTO t VALUES (0)'],
    ],
    [
      'reverse_unordered_selects',
      Setting.reverseUnorderedSelects,
      [...LOGGED, 'INSERT INTO log SELECT v FROM t LIMIT 1'],
    ],
    [
      'failures that keep rows',
      0,
      [
        ...LOGGED,
        "CREATE TRIGGER b BEFORE INSERT ON t WHEN new.v = 7 BEGIN INSERT INTO log VALUES (7); SELECT raise(FAIL, 'no'); END",
        "INSERT OR FAIL INTO t VALUES (1), ('a'), (2)",
        "INSERT INTO t VALUES (3), ('a')",
        'INSERT INTO t VALUES (7)',
      ],
    ],
    [
      'parameters',
      0,
      [
        'CREATE TABLE t (a, b, c, d, e)',
        [
          'INSERT INTO t VALUES (?, :x, ?5, typeof($y), :x) RETURNING *',
          2n ** 62n,
          'é',
          0,
          0,
          Uint8Array.of(1),
          { $real: 2 },
        ],
        ['INSERT INTO t VALUES (?, :x, ?5, typeof($y), :x) RETURNING *', 1.5],
      ],
    ],
    [
      'time, random numbers and counters',
      0,
      [
        'CREATE TABLE t (a DEFAULT (random()), b DEFAULT CURRENT_TIMESTAMP)',
        'INSERT INTO t DEFAULT VALUES RETURNING a, b',
        'INSERT INTO t (rowid, b) VALUES (40, hex(randomblob(40))), (41, random())',
        "INSERT INTO t VALUES (last_insert_rowid() || ' ' || changes(), total_changes())",
      ],
    ],
    [
      'the header, sequences and statistics',
      0,
      [
        'CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)',
        'INSERT INTO t (v) VALUES (1)',
        'UPDATE sqlite_sequence SET seq = 50',
        'INSERT INTO t (v) VALUES (2)',
        'PRAGMA user_version = 7',
        'PRAGMA main.application_id = -3',
        'ANALYZE',
        'REINDEX',
      ],
    ],
    [
      'TEMP objects',
      0,
      [
        'CREATE TEMP TABLE s (v)',
        'INSERT INTO s VALUES (1), (2)',
        'CREATE TEMP VIEW w AS SELECT v * 2 AS v FROM s',
        'CREATE TABLE t AS SELECT * FROM w',
      ],
    ],
  ];

  it.each(CASES)('%s', (_name, bit, writes) => {
    const results = [...new Set([foreignKeys | bit, foreignKeys & ~bit])].map((settings, i) => {
      if (i > 0) trio.close();
      start('SELECT 1');
      const oracle = new Oracle();
      mustCommit(oracle.record(settings, writes));
      const expected = contentOf((sql) => oracle.rows(sql));
      oracle.close();
      expect(contentOf((sql) => rowsOf(trio.live, sql))).toEqual(expected);
      expect(select('SELECT name FROM sqlite_temp_schema')).toEqual([]);
      expectAlive();
      return expected;
    });
    if (bit !== 0) expect(results[1]).not.toEqual(results[0]);
  });

  it('checks deferred keys at the end', () => {
    start(...FAMILY);
    expect(
      commit(['INSERT INTO c VALUES (9)'], foreignKeys | Setting.deferForeignKeys),
    ).toMatchObject(failure('SQL_CONSTRAINT', { sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY' }));
    expect(select('SELECT count(*) FROM c')).toEqual([[2]]);
  });

  it('trusts the schema, except with values that differ between replicas', () => {
    start(
      'CREATE TABLE t (v)',
      'CREATE TABLE log (v)',
      "CREATE TRIGGER a AFTER INSERT ON t BEGIN INSERT INTO log SELECT name FROM pragma_table_info('t'); END",
      'CREATE TRIGGER b AFTER DELETE ON t BEGIN SELECT 1; INSERT INTO log SELECT * FROM pragma_data_version; END',
    );
    expect(commit(['INSERT INTO t VALUES (1)'])).toMatchObject(failure('SQL_ERROR'));
    mustCommit(['INSERT INTO t VALUES (1)'], trustedSchema);
    expect(select('SELECT * FROM log')).toEqual([['v']]);
    expect(commit(['DELETE FROM t'], trustedSchema)).toMatchObject(failure('SQL_NOT_ALLOWED'));
  });
});

describe('leaves a database that other clients can use', () => {
  const PROBES = [
    'INSERT INTO c VALUES (9)',
    'INSERT INTO t VALUES (0)',
    'INSERT INTO t VALUES ("text")',
    "INSERT INTO log SELECT 'a' LIKE 'A'",
    'INSERT INTO log SELECT id FROM p LIMIT 1',
    'REPLACE INTO t VALUES (1)',
  ];

  it.each([
    ['succeeds', []],
    ['fails', ['INSERT INTO missing VALUES (1)']],
  ])('with no setting in force after a command that %s', (_name, last) => {
    start(
      ...FAMILY,
      'CREATE TABLE t (v UNIQUE CHECK (v <> 0))',
      'CREATE TABLE log (v)',
      'CREATE TRIGGER d AFTER DELETE ON t BEGIN INSERT INTO log VALUES (-1); END',
      'INSERT INTO t VALUES (1)',
    );
    const functions = select('SELECT count(*) FROM pragma_function_list');
    const loose = logNow([...PROBES, 'DELETE FROM log', ...last], 1023 & ~foreignKeys);
    expect(send(loose, ...PROBES)).toEqual([
      last.length === 0 ? 'ok' : 'SQL_ERROR',
      ...['SQL_CONSTRAINT', 'SQL_CONSTRAINT', 'SQL_ERROR', 'ok', 'ok', 'ok'],
    ]);
    expect(select('SELECT * FROM log')).toEqual([[1], [1]]);
    expect(select('SELECT count(*) FROM pragma_function_list')).toEqual(functions);
  });

  it('with violated foreign keys', () => {
    start(
      'CREATE TABLE p (id INTEGER PRIMARY KEY)',
      'CREATE TABLE c (p REFERENCES p DEFERRABLE INITIALLY DEFERRED)',
    );
    mustCommit(['INSERT INTO c VALUES (1), (1), (2), (2), (3)'], 0);
    const repair = logNow(['INSERT INTO c VALUES (1)', 'INSERT INTO p VALUES (1)']);
    expect(
      send(
        repair,
        'INSERT INTO c VALUES (9)',
        'INSERT INTO p VALUES (2)',
        'DELETE FROM c WHERE p = 3',
      ),
    ).toEqual(['ok', 'SQL_CONSTRAINT', 'ok', 'ok']);
  });

  it('with double-quoted strings in its schema', () => {
    start('SELECT 1');
    mustCommit(
      [
        'CREATE VIEW early AS SELECT "v", "view" FROM t',
        'CREATE TABLE "t" ("v" CHECK ("v" <> "bad"), g AS ("v" || "!"))',
        'CREATE INDEX i ON t ("later", lower("v")) WHERE v <> "it\'s"',
        'CREATE TRIGGER a AFTER INSERT ON t BEGIN UPDATE t SET v = "set" WHERE v = "new"; END',
        'INSERT INTO t VALUES ("a")',
        'ALTER TABLE t ADD COLUMN later DEFAULT 5',
        'DELETE FROM t',
      ],
      doubleQuotedStrings,
    );
    expect(
      send(
        "INSERT INTO t (v) VALUES ('new')",
        "INSERT INTO t (v) VALUES ('bad')",
        'ALTER TABLE t RENAME TO u',
      ),
    ).toEqual(['ok', 'SQL_CONSTRAINT', 'ok']);
    expect(rowsOf(trio.live, 'SELECT * FROM early, u')).toEqual([
      ['set', 'view', 'set', 'set!', 5],
    ]);
    expect(select('PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it.runIf(fts5)('with full-text search in its triggers and views', () => {
    start('CREATE TABLE t (v)', 'CREATE VIRTUAL TABLE f USING fts5(v)');
    mustCommit(
      [
        'CREATE TRIGGER a AFTER INSERT ON t BEGIN INSERT INTO f VALUES (new.v); END',
        "CREATE VIEW hits AS SELECT v FROM f('word') ORDER BY rank",
        "INSERT INTO t VALUES ('word')",
      ],
      trustedSchema,
    );
    expect(send("INSERT INTO t VALUES ('other')")).toEqual(['ok']);
    expect(rowsOf(trio.live, 'SELECT * FROM hits')).toEqual([['word']]);
  });

  it.each([
    [
      'an index that depends on the case of LIKE',
      Setting.caseSensitiveLike,
      ["CREATE INDEX i ON t (v) WHERE v LIKE 'a'"],
    ],
    [
      'a constraint that needs a trusted schema',
      trustedSchema,
      ['CREATE TABLE u (v CHECK (rtreedepth(v)))'],
    ],
    [
      'a corrupt TEMP index',
      doubleQuotedStrings,
      [
        'CREATE TEMP TABLE s (a)',
        'CREATE INDEX i ON s ("b")',
        'INSERT INTO s VALUES (1)',
        'ALTER TABLE s ADD b',
        'DELETE FROM s WHERE rowid = 1',
      ],
    ],
  ])('by refusing %s', (_name, settings, statements) => {
    start('CREATE TABLE t (v)');
    expect(commit(statements, settings).ok).toBe(false);
    expect(select('SELECT name FROM sqlite_schema')).toEqual([['t']]);
    expectAlive();
  });

  it('by refusing a case-sensitive write beside an index that uses LIKE', () => {
    start('CREATE TABLE t (v)', "CREATE INDEX i ON t (v) WHERE v LIKE 'a'");
    expect(commit(["INSERT INTO t VALUES ('A')"], Setting.caseSensitiveLike)).toMatchObject(
      failure('SQL_NOT_ALLOWED'),
    );
  });
});

describe('conflicts', () => {
  const CHANGES = [
    'INSERT INTO other VALUES (1)',
    'CREATE TABLE n (v)',
    'PRAGMA user_version = 1',
    'ANALYZE',
    'VACUUM',
  ];

  it('with any change after its base, in an earlier entry or in its own', () => {
    start('CREATE TABLE t (v)', 'CREATE TABLE other (v)');
    for (const change of CHANGES) {
      const stale = logNow(['INSERT INTO t VALUES (1)']);
      expect([...send(change), ...send(stale)], change).toEqual(['ok', 'CONFLICT']);
    }
    for (const change of ['DELETE FROM other', 'PRAGMA application_id = 1', 'DROP TABLE n'])
      expect(send(change, logNow(['INSERT INTO t VALUES (1)'])), change).toEqual([
        'ok',
        'CONFLICT',
      ]);
    const twice = logNow(['PRAGMA user_version = 2']);
    expect(send(twice, twice)).toEqual(['ok', 'CONFLICT']);
    expect(select('SELECT * FROM t')).toEqual([]);
    expectAlive();
  });

  it('not with reads, failures, or itself in a redo', () => {
    start('CREATE TABLE t (v UNIQUE)');
    const log = logNow(['INSERT INTO t VALUES (1)']);
    expect(send('SELECT 1', 'INSERT INTO t VALUES (2), (2)', { op: 'tick' })).toEqual([
      'ok',
      'SQL_CONSTRAINT',
      'ok',
    ]);
    expect(send(log, 'INSERT OR ROLLBACK INTO t VALUES (1)')).toEqual(['ok', 'SQL_CONSTRAINT']);
    expect(select('SELECT * FROM t')).toEqual([[1]]);
  });

  it('and makes guards conflict', () => {
    start('CREATE TABLE t (v)');
    const guard = { index: trio.live.applied.index, tables: ['t'] };
    expect(
      send(logNow(['INSERT INTO t VALUES (1)']), { op: 'txn', guard, statements: [] }),
    ).toEqual(['ok', 'CONFLICT']);
  });
});

describe('refuses', () => {
  const INSERT = 'INSERT INTO t VALUES (2) RETURNING v';
  const SAME = { errorCode: 0, changes: 1, rows: [[2]] };

  it.each([
    ['rows', { sql: INSERT, outcome: { ...SAME, rows: [[3]] } }],
    ['no rows', { sql: INSERT, outcome: { ...SAME, rows: [] } }],
    ['changes', { sql: INSERT, outcome: { ...SAME, changes: 2 } }],
    ['success', { sql: INSERT, outcome: { ...SAME, errorCode: 2067 } }],
    ['failure', { sql: 'INSERT INTO t VALUES (1)', outcome: { ...SAME, changes: null, rows: [] } }],
    [
      'rollback',
      {
        sql: 'INSERT OR ROLLBACK INTO t VALUES (1)',
        outcome: { errorCode: 2067, changes: null, rows: [] },
      },
    ],
  ])('another result: %s', (_name, statement) => {
    start('CREATE TABLE t (v UNIQUE)');
    const message = expect.stringContaining('gave a different result on the cluster');
    expect(commit(['INSERT INTO t VALUES (1)', statement])).toMatchObject(
      failure('SQL_ERROR', { statement: 1, message }),
    );
    expect(select('SELECT * FROM t')).toEqual([]);
  });

  it.runIf(fts5)('what no client may do, with any settings', () => {
    start('CREATE VIRTUAL TABLE f USING fts5(v)');
    trio.apply({ op: 'migrate', migrations: [{ id: 1, name: 'one', sql: 'SELECT 1' }] });
    const before = trio.live.databaseHash();
    for (const sql of [
      'DELETE FROM quorlite_migrations',
      'CREATE TABLE quorlite_mine (v)',
      'DELETE FROM f_data',
      'UPDATE sqlite_temp_master SET sql = 1',
      'COMMIT',
      'SAVEPOINT s',
      'PRAGMA writable_schema = ON',
      'PRAGMA optimize',
      'VACUUM',
      "ATTACH ':memory:' AS other",
      'SELECT 1',
      'EXPLAIN DELETE FROM f',
      'ANALYZE; DELETE FROM quorlite_migrations',
      '',
    ])
      expect(commit(['CREATE TABLE kept (v)', sql], 1023), sql).toMatchObject({
        ok: false,
        error: { statement: 1 },
      });
    expect(trio.live.databaseHash()).toBe(before);
  });

  it('malformed logs', () => {
    start('CREATE TABLE t (v)');
    const sql = 'INSERT INTO t VALUES (?)';
    const { operation } = logNow([sql, sql]);
    const logs = [
      { operation: operation.subarray(0, -1) },
      { operation: Uint8Array.of(...operation, 0) },
      { operation: connectionLog(1000, [sql]) },
      logNow([sql, sql, { sql, position: 0 }]),
      logNow([{ sql, position: 2 ** 31 }]),
      logNow([{ sql, wallMs: 2 ** 52 }]),
      logNow([{ sql, settings: 1024 }]),
      logNow([{ sql, values: [1, 2] }]),
    ];
    expect(send(...logs)).toEqual(logs.map(() => 'BAD_REQUEST'));
    expect(select('SELECT * FROM t')).toEqual([]);
  });

  it('the operation below feature level 4', () => {
    startWith(new Trio());
    trio.raise(3);
    const log = logNow(['CREATE TABLE t (v)']);
    expect(send(log)).toEqual(['BAD_REQUEST']);
  });
});

it("does not move the cluster's clock", () => {
  start('CREATE TABLE t (v)');
  const sql = "INSERT INTO t VALUES (strftime('%Y'))";
  trio.apply(logNow([{ sql, wallMs: Date.UTC(9000, 1) }]), execute(sql));
  expect(select('SELECT * FROM t')).toEqual([['9000'], ['2026']]);
  expect(trio.live.wall).toBeLessThan(TEST_WALL + 60_000);
});

it('has each SQL string once, in its encoding and in listings', () => {
  start('CREATE TABLE t (v)');
  const texts = ['INSERT INTO t VALUES (?)', 'DELETE FROM t WHERE v = ? - 3'];
  const outcome = { errorCode: 0, changes: null, rows: [] };
  const log = logNow(
    Array.from({ length: 100 }, (_, i) => ({ sql: texts[i % 2]!, values: [i], outcome })),
  );
  expect(log.operation.length).toBeLessThan(900);
  expect(decodeOperation(log.operation)).toMatchObject({
    op: 'txn',
    statements: texts.map((sql) => ({ sql, many: { length: 50 } })),
  });
  expect(send(log)).toEqual(['ok']);
  expect(select('SELECT * FROM t')).toEqual([[98]]);
});

// An engine without FTS5 also lacks the hook that reports rows.
it.runIf(fts5)('reports in the change feed what failed statements have kept', () => {
  start('SELECT 1');
  setting({ changeMs: 600_000 });
  const oracle = new Oracle();
  function changesOf(...writes: Write[]): unknown {
    const after = trio.live.applied.index;
    mustCommit(oracle.record(0, writes));
    return eventsBehind(trio.live, after).flatMap(({ changes }) => changes);
  }
  changesOf('CREATE TABLE t (id INTEGER PRIMARY KEY)', 'CREATE TABLE log (v)');
  expect(
    changesOf(
      'INSERT OR FAIL INTO t VALUES (1), (1), (2)',
      'INSERT INTO t VALUES (3), (1)',
      'INSERT INTO t VALUES (4)',
    ),
  ).toMatchObject([{ after: { id: 1 } }, { after: { id: 4 } }]);
  changesOf(
    "CREATE TRIGGER b BEFORE DELETE ON t BEGIN INSERT INTO log VALUES (1); SELECT raise(FAIL, 'no'); END",
  );
  expect(changesOf('DELETE FROM t')).toContainEqual(
    expect.objectContaining({ op: 'reset', table: 'log' }),
  );
  oracle.close();
  expectAlive();
});
