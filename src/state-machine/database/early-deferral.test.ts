/** The first attempt of a long write stops early, at the same point on replicas with different histories. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { execute, TEST_WALL, testSeed } from '../../../test/support/entries.ts';
import { expectAlive, select, start, trio } from '../../../test/support/poison.ts';
import { Trio } from '../../../test/support/trio.ts';
import { ENTRY_DEFERS_EARLY } from '../../wire/entry.ts';
import type { Operation } from '../../wire/operation.ts';
import * as Since from '../../wire/since.ts';
import { isDeferred, isPostponed } from '../sessions/deferral.ts';

const count = (rows: number) =>
  `WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows}) INSERT INTO t SELECT max(i) FROM n`;
/** About 900 steps, which is within `softSteps`. */
const LONG = count(50_000);
const INDEX = 'CREATE INDEX IF NOT EXISTS t_x ON t (x)';
const GROW = execute(`WITH n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2100)
  INSERT INTO padding SELECT zeroblob(4000) FROM n`);

function apply(replicas: Trio, ...operations: Operation[]): string[] {
  return replicas.apply(...operations).map((outcome) => {
    if (outcome.ok) return 'ok';
    if (isPostponed(outcome)) return 'postponed';
    return isDeferred(outcome) ? 'deferred' : outcome.error.code;
  });
}

function formsOf(sql: string): Operation[] {
  return [
    execute(sql),
    { op: 'txn', statements: [{ sql: 'INSERT INTO t VALUES (0)' }, { sql }] },
    { op: 'batch', sql: `INSERT INTO t VALUES (0); ${sql}`, atomic: false },
    {
      op: 'migrate',
      migrations: [
        { id: 1, name: 'first', sql: 'INSERT INTO t VALUES (0)' },
        { id: 2, name: 'second', sql },
      ],
    },
  ];
}

beforeAll(() => start('CREATE TABLE t (x)', 'CREATE TABLE padding (x)'));
beforeEach(() => {
  trio.flags = ENTRY_DEFERS_EARLY;
  trio.apply(execute('DELETE FROM t'));
});
afterAll(() => {
  trio.flags = 0;
  expectAlive();
  trio.close();
});

test('a long statement defers its command, and leaves nothing', () => {
  for (const form of formsOf(LONG)) expect(apply(trio, form)).toEqual(['deferred']);
  expect(select('SELECT x FROM t')).toEqual([]);
});

test('the limit applies to each statement, and has a margin', () => {
  const short: Operation = { op: 'batch', sql: `${count(5000)};`.repeat(10), atomic: true };
  expect(apply(trio, short, execute(count(15_000)))).toEqual(['ok', 'ok']);
});

test('an entry without the flag has the ordinary limits', () => {
  trio.flags = 0;
  expect(apply(trio, execute(LONG))).toEqual(['ok']);
});

test('the flag has no effect at an earlier feature level', () => {
  const old = new Trio();
  old.raise(Since.earlyDeferral - 1);
  old.flags = ENTRY_DEFERS_EARLY;
  expect(apply(old, execute('CREATE TABLE t (x)'), execute(LONG))).toEqual(['ok', 'ok']);
  old.close();
});

test('a schema change is deferred without running, only in a large database', () => {
  expect(apply(trio, execute(INDEX), execute('DROP INDEX t_x'), GROW)).toEqual(['ok', 'ok', 'ok']);
  for (const form of formsOf(INDEX).slice(1)) expect(apply(trio, form)).toEqual(['deferred']);
  for (const sql of ['PRAGMA optimize', 'ANALYZE'])
    expect(apply(trio, execute(sql))).toEqual(['deferred']);
  const [before, after] = [1, 2].map((x) => execute('INSERT INTO t VALUES (?)', [x]));
  expect(apply(trio, before!, execute(INDEX), after!)).toEqual(['ok', 'deferred', 'postponed']);

  const resolution = { steps: 10_000, wall: TEST_WALL, seed: testSeed(77) };
  expect(trio.apply({ operation: execute(INDEX), extras: { resolution } })[0]!.ok).toBe(true);
  // It changes nothing now.
  expect(apply(trio, execute(INDEX))).toEqual(['ok']);
  expect(select('SELECT x FROM t INDEXED BY t_x')).toEqual([[1]]);
}, 60_000);
