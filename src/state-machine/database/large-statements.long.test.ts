/** Statements that feature level 8 allows, their refusals at level 7, and the advice beyond the limits. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { MERGED_EXPRESSIONS, mergedQuery } from '../../../test/support/deep-statements.ts';
import {
  applyNext,
  execute,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import { list } from '../../../test/support/large-sql.ts';
import { Trio } from '../../../test/support/trio.ts';
import { TRIGGERS_MAX } from '../../../wasm/limits.ts';
import type { QuorliteError } from '../../util/error.ts';
import type { Operation } from '../../wire/operation.ts';
import type { StateMachine } from '../contract.ts';
import { withHint } from '../validation/refusal-hints.ts';

const OK = [{ ok: true }];
const ROWS = 'CREATE TABLE t (a, b); INSERT INTO t VALUES (5, 5), (999, 999), (1000, 1000);';

function batch(sql: string): Operation {
  return { op: 'batch', sql, atomic: true };
}

function machineWith(schema: string): StateMachine {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  raiseLevel(machine);
  // One entry with thousands of definitions would be deferred.
  for (const part of schema.split('\f')) resultOf(applyNext(machine, batch(part))[0]);
  return machine;
}

function errorOf(machine: StateMachine, operation: Operation): QuorliteError {
  const [outcome] = applyNext(machine, operation);
  if (outcome!.ok) throw new Error('it was applied');
  return withHint(outcome!.error);
}

/** Joins definitions, with a form feed after every hundred. */
function definitions(count: number, define: (i: number) => string): string {
  return list(count, (i) => (i % 100 === 99 ? '\f' : '') + define(i), '');
}

function parentOf(count: number): string {
  const child = (i: number): string =>
    `CREATE TABLE c${i} (id TEXT PRIMARY KEY, p REFERENCES p ON DELETE CASCADE); CREATE INDEX i${i} ON c${i} (p);`;
  return `CREATE TABLE p (id INTEGER PRIMARY KEY); ${definitions(count, child)}
    INSERT INTO p VALUES (1), (2); INSERT INTO c7 VALUES ('x', 1), ('y', 2);`;
}

/** Both match the rows with `a` below `count`. */
const anyOf = (count: number, a = 'a'): string =>
  list(count, (i) => `(${a} = ${i} AND 1=1)`, ' OR ');
const allOf = (count: number, a = 'a'): string =>
  list(count, (i) => `${a} <> ${1000 + i}`, ' AND ');

test.each([
  ['64 cascades', parentOf(64), 'DELETE FROM p', /^more than 64 triggers/],
  ['a chain of OR', ROWS, `DELETE FROM t WHERE ${anyOf(1000)}`, /maximum depth 256/],
  [
    'a view with a chain',
    ROWS,
    `CREATE VIEW v AS SELECT a FROM t WHERE ${allOf(1000)}`,
    /maximum depth 256/,
  ],
  [
    '400 terms',
    ROWS,
    `INSERT INTO t ${list(400, (i) => `SELECT ${i}, 0`, ' UNION ALL ')}`,
    /too many terms/,
  ],
  ['a long pattern', ROWS, `DELETE FROM t WHERE a LIKE '%${'я'.repeat(1000)}%'`, /too complex/],
])('%s: all replicas refuse it at level 7, and apply it at level 8', (_, schema, sql, message) => {
  const trio = new Trio();
  trio.raise(7);
  expect(trio.apply(batch(schema))).toMatchObject(OK);
  expect(trio.apply(execute(sql))).toMatchObject([
    { error: { message: expect.stringMatching(message) } },
  ]);
  trio.raise(8);
  expect(trio.apply(execute(sql))).toMatchObject(OK);
  trio.close();
});

test.each([
  [100, 100],
  [50_000, 4096],
])("level 8 turns an operator's patternBytes of %i into %i", (patternBytes, expected) => {
  const machine = openTestMachine();
  raiseLevel(machine, 7);
  expect(applyNext(machine, { op: 'settings', patch: { patternBytes } })).toMatchObject(OK);
  raiseLevel(machine, 8);
  expect(machine.settings()['patternBytes']).toBe(expected);
  machine.close();
});

test('patternBytes cannot admit a pattern that overflows the stack', () => {
  const machine = machineWith(ROWS);
  const refusal = errorOf(machine, { op: 'settings', patch: { patternBytes: 4097 } });
  expect(refusal.message).toContain('from 16 to 4096');
});

describe('expressions that SQLite merges from nested queries', () => {
  const SUM = MERGED_EXPRESSIONS['sums']!(200);
  const TOO_DEEP = { code: 'SQL_NOT_ALLOWED', message: expect.stringContaining('nested too deep') };
  const insert = (query: string): Operation => batch(`INSERT INTO t (a) ${query}`);

  test('all replicas keep the results of level 7, and refuse them at level 8', () => {
    const trio = new Trio();
    onTestFinished(() => trio.close());
    trio.raise(7);
    trio.apply(batch(ROWS));
    const [four, eight] = [4, 8].map((n) => execute(`${mergedQuery('t', SUM, n)} LIMIT 1`));
    expect(trio.apply(four!)).toMatchObject(OK);
    expect(trio.apply(eight!)).toMatchObject([{ error: { sqliteCode: 'SQLITE_CORRUPT' } }]);
    trio.raise(8);
    const other = execute('DELETE FROM t WHERE a = 5');
    expect(trio.apply(four!, other, eight!)).toMatchObject([
      { error: TOO_DEEP },
      { result: { result: { rowsAffected: 1 } } },
      { error: TOO_DEEP },
    ]);
  });

  test.each(Object.entries(MERGED_EXPRESSIONS))('%s work as the hint describes', (_, of) => {
    const machine = machineWith(ROWS);
    const refusal = errorOf(machine, insert(mergedQuery('t', of(200), 8)));
    expect(refusal).toMatchObject({ ...TOO_DEEP, hint: expect.stringContaining('MATERIALIZED') });
    expect(applyNext(machine, insert(mergedQuery('t', of(250), 8, 'MATERIALIZED')))).toMatchObject(
      OK,
    );
  });

  test('reads and writes refuse subqueries, views and triggers alike', () => {
    const view = (i: number): string => `CREATE VIEW v${i + 1} AS SELECT ${SUM} AS a FROM v${i};`;
    const nested = `${`(SELECT ${SUM} AS a FROM `.repeat(8)}t${')'.repeat(8)}`;
    const machine = machineWith(`${ROWS} CREATE VIEW v0 AS SELECT a FROM t; ${list(8, view, '')}
      CREATE TRIGGER deep AFTER DELETE ON t BEGIN SELECT a FROM ${nested}; END`);
    for (const query of ['SELECT a FROM v8', `SELECT a FROM ${nested}`]) {
      expect(errorOf(machine, insert(query))).toMatchObject(TOO_DEEP);
      expect(() => rowsOf(machine, query)).toThrow('nested too deep');
    }
    expect(errorOf(machine, batch('DELETE FROM t'))).toMatchObject(TOO_DEEP);
    expect(rowsOf(machine, 'SELECT max(a) FROM v1')).toEqual([[1200]]);
  });
});

describe('cascades', () => {
  test('a table can have 1,000', () => {
    const machine = machineWith(parentOf(1000));
    run(machine, 'DELETE FROM p WHERE id = 1');
    expect(rowsOf(machine, 'SELECT id FROM c7')).toEqual([['y']]);
    run(machine, 'INSERT OR REPLACE INTO p VALUES (2)');
    expect(rowsOf(machine, 'SELECT id FROM c7')).toEqual([]);
    run(machine, 'DROP TABLE p');
  });

  test('beyond the limit, the batch that the hint describes deletes the row', () => {
    const machine = machineWith(parentOf(TRIGGERS_MAX));
    const remove = 'DELETE FROM p WHERE id = 1';
    run(machine, 'DELETE FROM p WHERE id = 2');
    run(machine, 'CREATE TABLE last (p REFERENCES p ON DELETE CASCADE)');
    const { code, hint } = errorOf(machine, execute(remove));
    expect([code, hint]).toEqual([
      'SQL_NOT_ALLOWED',
      expect.stringContaining('foreign_keys = OFF'),
    ]);
    const unchecked = `PRAGMA foreign_keys = OFF; ${remove};`;
    expect(errorOf(machine, batch(unchecked)).code).toBe('SQL_CONSTRAINT');
    expect(applyNext(machine, batch(`${unchecked} DELETE FROM c7 WHERE p = 1`))).toMatchObject(OK);
  });

  test('beyond the limit, merged triggers run', () => {
    const body = 'UPDATE n SET n = n + 1;';
    const trigger = (name: string, steps: string): string =>
      `CREATE TRIGGER ${name} AFTER DELETE ON t BEGIN ${steps} END;`;
    const count = TRIGGERS_MAX + 1;
    const schema = `${ROWS} CREATE TABLE n AS SELECT 0 AS n;`;
    const remove = 'DELETE FROM t WHERE a = 5';
    const separate = machineWith(schema + definitions(count, (i) => trigger(`r${i}`, body)));
    expect(errorOf(separate, execute(remove)).hint).toContain('merge the triggers');
    const merged = machineWith(schema + trigger('r', body.repeat(count)));
    run(merged, remove);
    expect(rowsOf(merged, 'SELECT n FROM n')).toEqual([[count]]);
  });
});

describe.each([
  ['OR', anyOf],
  ['AND', allOf],
])('a chain of %s', (_, chain) => {
  const MATCHES = [[5], [999]];

  test.each([
    'SELECT a FROM t WHERE @',
    'SELECT a FROM (SELECT a, @ AS matches FROM t LIMIT 9) WHERE matches',
    'SELECT a FROM (SELECT DISTINCT a FROM t) WHERE @',
    'SELECT a FROM t GROUP BY a HAVING @',
    'SELECT a FROM (SELECT b AS c FROM t LIMIT 9) CROSS JOIN t ON b = c AND (@)',
    'SELECT a FROM t WHERE a IN (SELECT a FROM t WHERE a IN (SELECT a FROM t WHERE @))',
    'SELECT/*ql:d1*/ a FROM t WHERE a <> "text" AND (@)',
  ])('has 1,000 terms in %s', (query) => {
    const machine = machineWith(ROWS);
    const sql = query.replace('@', chain(1000));
    expect(rowsOf(machine, sql)).toEqual(MATCHES);
    expect(run(machine, sql).rows).toEqual(MATCHES);
  });

  test.each([200, 1000])('has %i terms in the schema', (count) => {
    const machine = machineWith(`
      CREATE TABLE t (a CHECK (${chain(count)} OR a = -1), b AS (${chain(count)})); -- é
      CREATE INDEX i ON t (a) WHERE ${chain(count)};
      CREATE VIEW v AS SELECT 'é' FROM t WHERE EXISTS (SELECT 1 WHERE ${chain(count)});
      CREATE TRIGGER g AFTER INSERT ON t WHEN (SELECT ${chain(count, 'new.a')}) BEGIN
        UPDATE OR IGNORE t SET a = 6 WHERE ${chain(count)};
      END;
      INSERT INTO t VALUES (5); ALTER TABLE t RENAME a TO c`);
    expect(rowsOf(machine, 'SELECT * FROM t, v')).toEqual([[6, 1, 'é']]);
    expect(errorOf(machine, execute('INSERT INTO t VALUES (1000)')).code).toBe('SQL_CONSTRAINT');
  });

  test('has 1,000 terms in a DELETE with LIMIT', () => {
    const machine = machineWith(ROWS);
    const sql = `DELETE FROM t WHERE ${chain(1000)} RETURNING a ORDER BY a DESC LIMIT 1`;
    expect(run(machine, sql).rows).toEqual([[999]]);
  });

  test("reports the offset of an error in the caller's SQL", () => {
    const sql = `DELETE FROM t WHERE 'é' AND ${chain(1000)} AND missing AND ${chain(20)}`;
    expect(errorOf(machineWith(ROWS), execute(sql)).offset).toBe(sql.indexOf('missing'));
  });

  test('cannot make a chain of generated columns deeper', () => {
    const columns = list(32, (i) => `c${i + 1} AS (${i ? `c${i}` : chain(20, 'c0')})`);
    const error = errorOf(machineWith(ROWS), execute(`CREATE TABLE g (c0, ${columns})`));
    expect(error.message).toMatch(/in a chain of generated columns/);
  });
});

test('a chain of 1,000 parameters on a compound key uses the index', () => {
  const machine = machineWith(`${ROWS} CREATE UNIQUE INDEX key ON t (a, b)`);
  const values = Array.from({ length: 1000 }, (_, i) => i);
  const named = `SELECT a FROM t WHERE ${list(1000, (i) => `a = :value${i} AND b = :value${i}`, ' OR ')}`;
  const params = Object.fromEntries(values.map((i) => [`value${i}`, i]));
  expect(run(machine, named, params).rows).toEqual([[5], [999]]);
  const plain = `SELECT a FROM t WHERE ${list(1000, () => '(a = ? AND b = ?)', ' OR ')}`;
  const pairs = values.flatMap((i) => [i, i]);
  expect(run(machine, plain, pairs).rows).toEqual([[5], [999]]);
  expect(run(machine, `EXPLAIN QUERY PLAN ${plain}`, pairs).rows![0]).toContain('MULTI-INDEX OR');
});

test('a sum that is too deep works with the parentheses that the hint describes', () => {
  const machine = machineWith(ROWS);
  const half = list(150, () => 1, ' + ');
  expect(errorOf(machine, execute(`SELECT ${half} + ${half}`)).hint).toContain('parentheses');
  expect(run(machine, `SELECT (${half}) + (${half})`).rows).toEqual([[300]]);
});

test('too many SELECTs work as the VALUES that the hint describes', () => {
  const machine = machineWith(ROWS);
  const selects = `INSERT INTO t ${list(401, (i) => `SELECT ${i}, 0`, ' UNION ALL ')}`;
  expect(errorOf(machine, execute(selects)).hint).toContain('VALUES');
  expect(run(machine, `INSERT INTO t VALUES ${list(401, (i) => `(${i}, 0)`)}`).rowsAffected).toBe(
    401,
  );
});

test('the rows of a long UNION ALL can be counted as the hint describes', () => {
  const machine = machineWith(ROWS);
  const rows = `(${list(400, () => 'SELECT a FROM t', ' UNION ALL ')})`;
  expect(errorOf(machine, execute(`SELECT count(*) FROM ${rows}`)).hint).toContain('count(1)');
  expect(run(machine, `SELECT count(1) FROM ${rows}`).rows).toEqual([[1200]]);
});
