/** UPDATE and DELETE with ORDER BY and LIMIT behave as in a SQLite that is compiled with them. */

import { execFileSync, spawnSync } from 'node:child_process';
import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { withD1Marker } from '../../src/sql/d1-marker.ts';
import * as Since from '../../src/wire/since.ts';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import { SqlError, type SqlValue, type Writer } from '../engine.ts';
import { DEFAULT_ENGINE_LIMITS } from '../limits.ts';
import { loadSqliteEngine } from '../load/node.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';

const SCHEMA = `
  CREATE TABLE t (a, b, "limit");
  CREATE INDEX by_a ON t (a);
  INSERT INTO t VALUES (1, 9, 0), (2, NULL, 0), (3, 7, 0), (4, 'x', 0), (5, 'X', 0), (6, 7, 0), (7, 1.0, 0), (8, 1, 0);
  CREATE TABLE w (a, b, "limit", k DEFAULT 1, PRIMARY KEY (k, a)) WITHOUT ROWID;
  CREATE TABLE r (a, b, "limit", rowid, OID);
  CREATE TABLE s (a, b, "limit", rowid, oid, _rowid_);
  CREATE VIRTUAL TABLE f USING fts5(a, b, "limit");
  CREATE TABLE u (n, m);
  INSERT INTO u SELECT a, 20 - a FROM t WHERE a > 1;
  CREATE TABLE log (what);
  CREATE VIEW v AS SELECT a, b COLLATE NOCASE AS b, "limit" FROM t;
  CREATE TRIGGER vd INSTEAD OF DELETE ON v BEGIN DELETE FROM t WHERE a = old.a; END;
  CREATE TRIGGER vu INSTEAD OF UPDATE ON v BEGIN UPDATE t SET "limit" = new."limit" WHERE a = old.a; END;
  ${[...'wrsf'].map((table) => `INSERT INTO ${table} (a, b, "limit") SELECT * FROM t;`).join('')}`;

/** Debian's `sqlite3` supports the clauses. */
const HAS_REFERENCE =
  spawnSync('sqlite3', [':memory:', 'CREATE TABLE t (a); DELETE FROM t LIMIT 1']).status === 0;

let writer: Writer;

beforeEach(() => {
  const host = { wallMs: () => 0, random() {}, monotonicMs: () => 0 };
  const store = createMemoryPageStore({ maxBytes: 2 ** 26 });
  writer = loadSqliteEngine().openWriter(store, host, DEFAULT_ENGINE_LIMITS);
  writer.featureLevel = Since.limitedViews;
  writer.exec(SCHEMA);
});
afterEach(() => writer.close());

/** Parameter n has the value n. */
function run(sql: string): SqlValue[][] {
  const statement = writer.prepare(sql)!;
  for (let n = 1; n <= statement.parameterCount; n++) statement.bind(n, n);
  const rows: SqlValue[][] = [];
  while (statement.step()) rows.push(statement.row());
  return rows;
}

function errorOf(sql: string): SqlError {
  try {
    writer.prepareNext(sql, 0).statement?.finalize();
  } catch (error) {
    return error as SqlError;
  }
  throw new Error(`${sql} compiles`);
}

/** `$` stands for the table. */
const PARTS = [
  ['', 'WITH c AS (SELECT ? LIMIT 1)'],
  [
    'DELETE FROM $',
    'delete from main."$" AS x',
    'UPDATE $ SET "limit" = ?',
    'UPDATE OR IGNORE [$] SET ("limit") = (a IS DISTINCT FROM ?)',
    'UPDATE $ SET "limit" = b IS NOT DISTINCT FROM 7',
    'UPDATE $ AS x SET "limit" = y.m + ? FROM u AS y WHERE y.n = x.a',
    'UPDATE $ SET "limit" = z.m FROM u JOIN u AS z ON z.n = u.n + ? WHERE u.n = a OR u.n = 99',
  ],
  ['', 'a > ?', "a <> ') limit ?;' OR x'00'", 'a IN (SELECT a FROM t ORDER BY a LIMIT ?4)'],
  ['', 'RETURNING a + ?, "limit"'],
  ['ORDER BY a DESC', 'ORDER BY a % (1 + ?), -1.5e0 * a', 'ORDER BY b NULLS LAST, a'],
  ['LIMIT ?', 'limit 2 offset ?1', 'LIMIT 1, (2)', 'LIMIT -1 OFFSET 3', 'LIMIT 0'],
];

test
  .skipIf(!HAS_REFERENCE)
  .each([
    ...[...'twrsvf'].map((table) => [table, Since.rewrittenStatements] as const),
    ...[...'sv'].map((table) => [table, Since.limitedViews] as const),
    ...[...'tv'].map((table) => [table, Since.limitedJoins] as const),
  ])('on %s at feature level %i, the results are those of sqlite3', async (table, level) => {
  writer.featureLevel = level;
  const parts = fc.tuple(...PARTS.map((choices) => fc.constantFrom(...choices)));
  const blank = fc.constantFrom(' ', '/* where ? */', ' -- limit (\n');
  const samples = await fc.sample(fc.tuple(parts, blank), { seed: 1, numRuns: 120 });
  const statements = samples
    .map(([[ctes, head, where, returning, ...rest], by]) => {
      const filter = where && `${head!.includes('WHERE') ? 'AND' : 'WHERE'} ${where}`;
      // Virtual tables have no RETURNING, and that of a view has changed between SQLite's releases.
      const returned = 'vf'.includes(table) ? '' : returning;
      return [ctes, head!.replace('$', table), filter, returned, ...rest].join(by) + by;
    })
    // For a virtual table with FROM, sqlite3 3.40 can update more rows than the limit.
    .filter((sql) => table !== 'f' || !sql.includes('FROM u'));
  const content = `SELECT group_concat(a || ':' || "limit") FROM (SELECT * FROM ${table} ORDER BY a)`;
  const input = [
    ...[1, 2, 3, 4, 5, 6, 7, 8, 9].map((n) => `.parameter set ?${n} ${n}`),
    SCHEMA,
    ...statements.map((sql) => `BEGIN; ${sql}; ${content}; ROLLBACK; SELECT '#';`),
  ];
  const output = execFileSync('sqlite3', ['-bail'], {
    input: input.join('\n'),
    encoding: 'utf8',
  });
  const expected = output.replaceAll('\r\n', '\n').split('#\n');
  for (const [i, sql] of statements.entries()) {
    writer.exec('BEGIN');
    const lines = [...run(sql), ...run(content)].map((row) => row.join('|'));
    writer.exec('ROLLBACK');
    expect(lines.sort(), sql).toEqual(expected[i]!.slice(0, -1).split('\n').sort());
  }
});

test.each([
  ['DELETE FROM t LIMIT 2', 6],
  ['DELETE FROM t INDEXED BY by_a WHERE a > 6 LIMIT 5', 6],
  ['DELETE FROM t NOT INDEXED LIMIT 1', 7],
  ['WITH t AS (SELECT 1 AS a) DELETE FROM t WHERE t.a > 1 LIMIT 3', 5],
  ['DELETE FROM v ORDER BY 1 DESC LIMIT 3', 5],
  ['EXPLAIN DELETE FROM t LIMIT 1', 8],
])('%s leaves %i rows', (sql, count) => {
  run(sql);
  expect(run('SELECT count(*) FROM t')).toEqual([[count]]);
});

test('rows of a view differ by type, case and NULL', () => {
  writer.exec(`CREATE VIEW only_b AS SELECT b FROM v;
    CREATE TRIGGER bd INSTEAD OF DELETE ON only_b BEGIN INSERT INTO log VALUES (quote(old.b)); END`);
  for (const where of ['b IS NULL', 'b = 1', "b = 'x'"])
    run(`DELETE FROM only_b WHERE ${where} LIMIT 1`);
  expect(run('SELECT what FROM log').flat()).toEqual(['NULL', '1.0', "'x'"]);
});

describe('a limit among equal rows', () => {
  const SPLIT = /^LIMIT selects only some of several equal rows/;
  const logged = (): SqlValue[] => run('SELECT what FROM log').flat();

  beforeEach(() => {
    writer.exec(`CREATE VIEW thirds AS SELECT a / 3 AS n FROM t;
      CREATE TRIGGER td INSTEAD OF DELETE ON thirds BEGIN INSERT INTO log VALUES (old.n); END;
      CREATE TRIGGER tu INSTEAD OF UPDATE ON thirds BEGIN INSERT INTO log VALUES (old.n); END;
      UPDATE s SET a = a / 3, b = 0`);
  });

  test.each([
    'DELETE FROM thirds LIMIT 1',
    'DELETE FROM thirds ORDER BY n LIMIT 3',
    'DELETE FROM thirds ORDER BY n LIMIT -1 OFFSET 1',
    'UPDATE thirds SET n = ? WHERE n = 1 LIMIT 2',
    'UPDATE thirds AS x SET n = 9 FROM u WHERE u.n = x.n LIMIT 1',
    'UPDATE v SET "limit" = m FROM u WHERE a = 1 LIMIT 1',
    'DELETE FROM s ORDER BY a LIMIT 3',
    'UPDATE OR FAIL s SET b = 1 ORDER BY a LIMIT 3',
  ])('fails without any effect: %s', (sql) => {
    const before = run('SELECT total_changes()');
    expect(() => run(sql)).toThrow(SPLIT);
    expect(run('SELECT total_changes()')).toEqual(before);
  });

  test('succeeds if it selects all of them, or none', () => {
    run('DELETE FROM thirds ORDER BY n LIMIT 3 OFFSET 2');
    run('DELETE FROM thirds LIMIT 0');
    run('UPDATE thirds SET n = 9 WHERE n = 0 LIMIT 100');
    expect(logged()).toEqual([1, 1, 1, 0, 0]);
  });

  test('selects all of them at earlier feature levels, whose statement is not reused', () => {
    const sql = 'DELETE FROM thirds WHERE n = 1 LIMIT 1';
    writer.featureLevel = Since.limitedViews - 1;
    run(sql);
    expect(logged()).toEqual([1, 1, 1]);
    writer.featureLevel = Since.limitedViews;
    expect(() => run(sql)).toThrow(SPLIT);
  });
});

describe('a random function in UPDATE with FROM', () => {
  const TWICE = /would evaluate the non-deterministic function \w+\(\) twice/;

  beforeEach(() => {
    writer.exec(`CREATE VIEW sample AS SELECT * FROM u WHERE random() > 0;
      CREATE TRIGGER logs AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (random()); END`);
  });

  test.each([
    'UPDATE t SET b = m FROM u WHERE n = a AND RANDOM() > ? LIMIT 2',
    'UPDATE w SET b = u.m FROM u JOIN u AS z ON uuid4() > uuid7() LIMIT 2',
    'UPDATE t SET b = m FROM sample WHERE n = a LIMIT 2',
    'WITH c AS (SELECT randomblob(1) AS r) UPDATE t SET b = r FROM c ORDER BY r LIMIT 2',
  ])('is refused, but not at earlier feature levels: %s', (sql) => {
    run(sql);
    writer.featureLevel = Since.limitedJoins;
    expect(() => run(sql)).toThrow(TWICE);
    expect(errorOf(sql).message).toMatch(TWICE);
  });

  test("is refused in D1's dialect, after a double-quoted string", () => {
    writer.featureLevel = Since.limitedJoins;
    const sql = withD1Marker('UPDATE t SET b = m FROM u WHERE n <> "text" AND n = a');
    expect(run(`${sql} RETURNING a LIMIT 2`)).toHaveLength(2);
    expect(() => run(`${sql} AND random() > 0 LIMIT 2`)).toThrow(TWICE);
  });

  test.each([
    'UPDATE t SET b = random() FROM u WHERE n = a RETURNING random() ORDER BY random() LIMIT 2',
    'UPDATE t SET b = m FROM (SELECT * FROM u ORDER BY random() LIMIT 2) WHERE n = a RETURNING a',
    'UPDATE t SET b = 0 WHERE random() NOT NULL RETURNING a LIMIT 2',
  ])('is allowed where it is evaluated once: %s', (sql) => {
    writer.featureLevel = Since.limitedJoins;
    expect(run(sql)).toHaveLength(2);
  });
});

test('a statement has the text, parameters and columns that the caller wrote', () => {
  const sql = 'UPDATE t SET b = :b WHERE a > ? RETURNING a + @c, ?7 ORDER BY :b LIMIT $n OFFSET ?2';
  const statement = writer.prepare(sql)!;
  const names = Array.from({ length: statement.parameterCount }, (_, i) =>
    statement.parameterName(i + 1),
  );
  expect(names).toEqual([':b', '?2', '@c', null, null, null, '?7', '$n']);
  expect(statement.columnNames()).toEqual(['a + @c', '?7']);
  expect(statement).toMatchObject({ sql, from: 0, readonly: false });
  expect(statement.tables().written).toEqual(['t']);
  expect(writer.prepare(sql)).toBe(statement);
});

test('a script continues after the statement', () => {
  const sql = "SELECT 'é'; DELETE FROM t WHERE b <> 'é' LIMIT 1 /* ; */; SELECT 2";
  const from = sql.indexOf(' DELETE');
  const { statement, next } = writer.prepareNext(sql, from);
  expect([statement!.from, sql.slice(next)]).toEqual([from, ' SELECT 2']);
  const last = writer.prepareNext(sql, next).statement!;
  expect(last.step() && last.row()).toEqual([2]);
  for (const one of [statement!, last]) one.finalize();
  expect(() => writer.prepare('DELETE FROM t LIMIT 1; SELECT 1')).toThrow(SqlError);
});

test.each([
  ["DELETE FROM t WHERE 'é' = ^missing LIMIT 1", 'no such column: missing'],
  ['UPDATE t SET a = ? RETURNING ^missing LIMIT ?', 'no such column: missing'],
  ["UPDATE t SET a = :é RETURNING ? ORDER BY ?, 'é', ^missing LIMIT ?", 'no such column: missing'],
  ['DELETE FROM t LIMIT 1 ^RETURNING a', 'near "RETURNING": syntax error'],
  ['DELETE FROM t LIMIT 1 ^ORDER BY a', 'near "ORDER": syntax error'],
  ['DELETE FROM t WHERE a ^GROUP BY b LIMIT 1', 'near "GROUP": syntax error'],
  ['DELETE FROM t WHERE ^LIMIT 1', 'near "LIMIT": syntax error'],
  ['DELETE FROM t ^LIMIT 1) OR (1', 'near "LIMIT": syntax error'],
  [
    'CREATE TRIGGER g AFTER INSERT ON t BEGIN DELETE FROM u ^LIMIT 1; END',
    'near "LIMIT": syntax error',
  ],
  ['DELETE FROM t LIMIT', 'incomplete input'],
  ['DELETE FROM t ORDER BY a', 'ORDER BY without LIMIT on DELETE'],
  ['DELETE FROM missing LIMIT 1', 'no such table: missing'],
])('%s fails at the mark', (marked, message) => {
  const error = errorOf(marked.replace('^', ''));
  expect([error.kind, error.message, error.offset]).toEqual(['sql', message, marked.indexOf('^')]);
});

test('the authorizer applies', () => {
  writer.exec('CREATE TABLE quorlite_x (a)');
  expect(errorOf('DELETE FROM quorlite_x LIMIT 1').kind).toBe('not-allowed');
  expect(errorOf('DELETE FROM t LIMIT (SELECT * FROM pragma_data_version)').kind).toBe(
    'not-allowed',
  );
});

test('a rewrite for a table that was rolled back is not reused', () => {
  const sql = 'DELETE FROM w LIMIT 1';
  writer.exec('BEGIN; SAVEPOINT s; DROP TABLE w; CREATE TABLE w (a)');
  run(sql);
  writer.exec('ROLLBACK TO s');
  run(sql);
  expect(run('SELECT count(*) FROM w')).toEqual([[7]]);
});

test('any sequence of tokens compiles or fails with an ordinary error', async () => {
  const word = fc.constantFrom(
    ...'t v FROM SET a = WHERE RETURNING ORDER BY LIMIT LIMIT 1 , ( ) ? ?0 :a : #1 ; \' " -- /*'.split(
      ' ',
    ),
  );
  const head = fc.constantFrom(
    'DELETE',
    'DELETE FROM t',
    'UPDATE v SET a = 1',
    'WITH',
    'UPDATE OR',
  );
  for (const [first, words] of await fc.sample(fc.tuple(head, fc.array(word, { maxLength: 6 })), {
    seed: 1,
    numRuns: ciOrCampaign(750, 3000),
  })) {
    const sql = [first, ...words].join(' ');
    try {
      writer.prepare(sql);
    } catch (error) {
      expect(error, sql).toMatchObject({ kind: 'sql' });
    }
  }
});
