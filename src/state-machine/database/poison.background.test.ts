/** Each known way to make replicas differ or stop, tried on three of them (rules C5, C7). */
import { afterEach, describe, expect, it } from 'vitest';
import { execute } from '../../../test/support/entries.ts';
import { codes, expectAlive, select, send, start, trio } from '../../../test/support/poison.ts';

afterEach(() => trio.close());

describe('conflicts that end the transaction or leave rows', () => {
  it('OR ROLLBACK: the commands before it stay, its own rows do not', () => {
    start('CREATE TABLE t (id INTEGER PRIMARY KEY, r)', 'INSERT INTO t VALUES (5, 0)');
    expect(
      send(
        'INSERT INTO t VALUES (1, random())',
        'INSERT OR ROLLBACK INTO t VALUES (2, 0), (5, 0)',
        'INSERT INTO t VALUES (3, random())',
        'INSERT OR ROLLBACK INTO t VALUES (1, 0)',
      ),
    ).toEqual(['ok', 'SQL_CONSTRAINT', 'ok', 'SQL_CONSTRAINT']);
    expect(select('SELECT id FROM t ORDER BY id')).toEqual([[1], [3], [5]]);
    expect(trio.live.stats()['redos']).toBe(2);
    expectAlive();
  });

  it('OR FAIL: rows before the conflict are rolled back too', () => {
    start('CREATE TABLE t (id INTEGER PRIMARY KEY)', 'INSERT INTO t VALUES (5)');
    expect(
      send('INSERT INTO t VALUES (1)', 'INSERT OR FAIL INTO t VALUES (2), (3), (5), (6)'),
    ).toEqual(['ok', 'SQL_CONSTRAINT']);
    expect(select('SELECT id FROM t ORDER BY id')).toEqual([[1], [5]]);
    expectAlive();
  });

  it('RAISE(ROLLBACK) and RAISE(FAIL) in triggers', () => {
    start(
      'CREATE TABLE t (n)',
      'CREATE TABLE log (n)',
      `CREATE TRIGGER a AFTER INSERT ON t BEGIN INSERT INTO log VALUES (new.n);
        SELECT CASE new.n WHEN 1 THEN RAISE(ROLLBACK, 'one') WHEN 2 THEN RAISE(FAIL, 'two')
          WHEN 3 THEN RAISE(ABORT, 'three') WHEN 4 THEN RAISE(IGNORE) END; END`,
    );
    const outcomes = send(...[0, 1, 2, 3, 4, 9].map((n) => `INSERT INTO t VALUES (${n})`));
    expect(outcomes).toEqual([
      'ok',
      'SQL_CONSTRAINT',
      'SQL_CONSTRAINT',
      'SQL_CONSTRAINT',
      'ok',
      'ok',
    ]);
    expect(select('SELECT n FROM log')).toEqual([[0], [4], [9]]);
    expectAlive();
  });

  it('inside a transaction and a batch', () => {
    start('CREATE TABLE t (id INTEGER PRIMARY KEY, r)', 'INSERT INTO t VALUES (5, 0)');
    const bad = 'INSERT OR ROLLBACK INTO t VALUES (5, 0)';
    const outcomes = trio.apply(
      execute('INSERT INTO t VALUES (1, random())'),
      { op: 'txn', statements: [{ sql: 'INSERT INTO t VALUES (2, 0)' }, { sql: bad }] },
      { op: 'batch', atomic: true, sql: `INSERT INTO t VALUES (3, 0); ${bad}` },
      {
        op: 'batch',
        atomic: false,
        sql: `INSERT INTO t VALUES (6, random()); ${bad}; INSERT INTO t VALUES (7, random()); ${bad}`,
      },
      execute('INSERT INTO t VALUES (8, random())'),
    );
    expect(codes(outcomes)).toEqual(['ok', 'SQL_CONSTRAINT', 'SQL_CONSTRAINT', 'ok', 'ok']);
    expect(outcomes[1]).toMatchObject({ error: { statement: 1, outcome: 'not-applied' } });
    expect(outcomes[3]).toMatchObject({
      result: {
        results: [
          { rowsAffected: 1 },
          { error: { code: 'SQL_CONSTRAINT', statement: 1 } },
          { rowsAffected: 1, lastInsertRowid: 7 },
          { error: { statement: 3 } },
        ],
      },
    });
    expect(select('SELECT id FROM t ORDER BY id')).toEqual([[1], [5], [6], [7], [8]]);
    expectAlive();
  });
});

describe('deferred foreign keys', () => {
  const SCHEMA = [
    'CREATE TABLE p (id INTEGER PRIMARY KEY)',
    'CREATE TABLE c (p REFERENCES p (id) DEFERRABLE INITIALLY DEFERRED)',
  ];

  it('a command that leaves a violation fails alone', () => {
    start(...SCHEMA);
    expect(
      send('INSERT INTO p VALUES (1)', 'INSERT INTO c VALUES (2)', 'INSERT INTO c VALUES (1)', {
        op: 'txn',
        statements: [{ sql: 'INSERT INTO c VALUES (3)' }, { sql: 'INSERT INTO p VALUES (3)' }],
      }),
    ).toEqual(['ok', 'SQL_CONSTRAINT', 'ok', 'ok']);
    expect(select('SELECT p FROM c')).toEqual([[1], [3]]);
    expectAlive();
  });

  it('are checked after a txn, a batch and each statement of a non-atomic batch', () => {
    start(...SCHEMA);
    const outcomes = trio.apply(
      {
        op: 'txn',
        statements: [{ sql: 'INSERT INTO c VALUES (2)' }, { sql: 'INSERT INTO p VALUES (1)' }],
      },
      { op: 'batch', atomic: true, sql: 'INSERT INTO c VALUES (2); INSERT INTO p VALUES (1)' },
      { op: 'batch', atomic: false, sql: 'INSERT INTO c VALUES (2); INSERT INTO p VALUES (4)' },
    );
    expect(codes(outcomes)).toEqual(['SQL_CONSTRAINT', 'SQL_CONSTRAINT', 'ok']);
    expect(outcomes[2]).toMatchObject({
      result: { results: [{ error: { sqliteCode: 'SQLITE_CONSTRAINT_FOREIGNKEY' } }, {}] },
    });
    expect(select('SELECT (SELECT count(*) FROM c), (SELECT group_concat(id) FROM p)')).toEqual([
      [0, '4'],
    ]);
    expectAlive();
  });

  it('PRAGMA defer_foreign_keys and foreign_keys are refused', () => {
    start(...SCHEMA);
    expect(send('PRAGMA defer_foreign_keys = ON', 'PRAGMA foreign_keys = OFF')).toEqual([
      'SQL_NOT_ALLOWED',
      'SQL_NOT_ALLOWED',
    ]);
    expectAlive();
  });
});

describe('forbidden statements', () => {
  it.each([
    "ATTACH ':memory:' AS other",
    'DETACH main',
    'BEGIN',
    'COMMIT',
    'END',
    'ROLLBACK',
    'SAVEPOINT quorlite',
    'RELEASE txn',
    "VACUUM INTO 'file.db'",
    'PRAGMA writable_schema = ON',
    'PRAGMA hard_heap_limit = 1',
    'PRAGMA main.max_page_count = 1',
    "INSERT INTO sqlite_stat1 VALUES ('t', NULL, '1000000')",
    'DELETE FROM sqlite_stat1',
    'CREATE TABLE quorlite_x (y)',
    "INSERT INTO quorlite_migrations VALUES (9, 'x', 'y', 1)",
    'DROP TABLE quorlite_migrations',
    'ALTER TABLE t RENAME TO quorlite_t',
    'CREATE VIRTUAL TABLE v USING dbstat',
    "SELECT load_extension('x')",
  ])('%s', (sql) => {
    start('CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT)', 'INSERT INTO t VALUES (1)');
    send({ op: 'migrate', migrations: [{ id: 1, name: 'one', sql: 'SELECT 1' }] });
    send('ANALYZE');
    expect(['SQL_NOT_ALLOWED', 'SQL_ERROR']).toContain(send(sql)[0]);
    const statements = [{ sql: 'INSERT INTO t VALUES (9)' }, { sql }];
    expect(send({ op: 'txn', statements })[0]).not.toBe('ok');
    expect(
      send({ op: 'batch', atomic: true, sql: `INSERT INTO t VALUES (9); ${sql}` })[0],
    ).not.toBe('ok');
    expect(select('SELECT id FROM t')).toEqual([[1]]);
    expectAlive();
  });

  it('VACUUM and PRAGMA optimize cannot share an entry', () => {
    start('CREATE TABLE t (x)');
    const mixed = send(
      'INSERT INTO t VALUES (1)',
      'VACUUM',
      'PRAGMA optimize',
      'ANALYZE',
      'REINDEX',
    );
    expect(mixed).toEqual(['ok', 'SQL_NOT_ALLOWED', 'SQL_NOT_ALLOWED', 'ok', 'ok']);
    expect(send({ op: 'batch', atomic: true, sql: 'ANALYZE; VACUUM' })).toEqual([
      'SQL_NOT_ALLOWED',
    ]);
    expect(send('/* alone */ VACUUM;')).toEqual(['ok']);
    expect(send('-- alone\n PRAGMA optimize')).toEqual(['ok']);
    expectAlive();
  });
});

describe('state of the connection', () => {
  it('last_insert_rowid(), changes() and total_changes() do not remember other commands', () => {
    start('CREATE TABLE t (id INTEGER PRIMARY KEY, a, b, c)');
    const seen = 'INSERT INTO t (a, b, c) VALUES (last_insert_rowid(), changes(), total_changes())';
    expect(send('INSERT INTO t (id) VALUES (77)', seen)).toEqual(['ok', 'SQL_NOT_ALLOWED']);
    expect(send(seen)).toEqual(['SQL_NOT_ALLOWED']);
    const statements = [{ sql: 'INSERT INTO t (id) VALUES (70)' }, { sql: seen }];
    expect(send({ op: 'txn', statements })).toEqual(['ok']);
    expect(select('SELECT a, b, c FROM t WHERE id > 77')).toEqual([[70, 1, 1]]);
    expectAlive();
  });

  it('PRAGMAs that would change later commands are rejected', () => {
    start('CREATE TABLE t (x)');
    expect(send('PRAGMA case_sensitive_like = ON', 'PRAGMA recursive_triggers = ON')).toEqual([
      'SQL_NOT_ALLOWED',
      'SQL_NOT_ALLOWED',
    ]);
    expect(select("SELECT 'A' LIKE 'a'")).toEqual([[1]]);
    expectAlive();
  });

  it('user_version and application_id are replicated', () => {
    start('CREATE TABLE t (x)');
    expect(send('PRAGMA user_version = 7', 'PRAGMA application_id = 9')).toEqual(['ok', 'ok']);
    expect(select('PRAGMA user_version')).toEqual([[7]]);
    expectAlive();
  });
});

describe('time and randomness', () => {
  it('come from the entry, in defaults and triggers as well', () => {
    start(
      'CREATE TABLE t (r DEFAULT (random()), at DEFAULT CURRENT_TIMESTAMP, b DEFAULT (randomblob(8)), x)',
      "CREATE TRIGGER g AFTER INSERT ON t WHEN new.x = 1 BEGIN INSERT INTO t (x) VALUES (strftime('%f')); END",
    );
    expect(send('INSERT INTO t (x) VALUES (1)', 'INSERT INTO t (x) VALUES (1)')).toEqual([
      'ok',
      'ok',
    ]);
    expect(
      select('SELECT count(DISTINCT r), count(DISTINCT at), count(DISTINCT b) FROM t'),
    ).toEqual([[4, 1, 4]]);
    expect(send('INSERT INTO t (x) SELECT x FROM t ORDER BY random() LIMIT 2')).toEqual(['ok']);
    expectAlive();
  });
});

describe('malformed commands', () => {
  it('are rejected without affecting other commands', () => {
    start('CREATE TABLE t (x)');
    const bytes = (...list: number[]) => ({ operation: Uint8Array.from(list) });
    const good = execute('INSERT INTO t VALUES (1)');
    const outcomes = send(
      good,
      bytes(0),
      bytes(99),
      bytes(1),
      bytes(1, 0, 200),
      bytes(1, 0, 1, 0xff, 0),
      bytes(1, 0, 8, 83, 69, 76, 69, 67, 84, 32, 49, 0, 77),
      bytes(2, 0, 200, 200),
      bytes(3, 1, 255, 255, 255, 255, 255, 255, 255),
      bytes(4, 255, 1),
      bytes(24, 3, 1),
      good,
    );
    expect(outcomes).toEqual(['ok', ...Array(10).fill('BAD_REQUEST'), 'ok']);
    expectAlive();
  });
});
