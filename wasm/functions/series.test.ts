import { execFileSync, spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import {
  AMPLE,
  all,
  CommandHost,
  command,
  failure,
  generator,
  limits,
} from '../../test/support/conformance/engine-support.ts';
import type { Writer } from '../engine.ts';
import { loadSqliteEngine } from '../load/node.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';

/** Queries with their output in the shell of SQLite 3.53. */
const CASES: readonly (readonly [sql: string, output: string])[] = [
  ['SELECT value FROM generate_series(1, 5)', '1 2 3 4 5'],
  ['SELECT value FROM generate_series(5, 1)', ''],
  ['SELECT value FROM generate_series(0, 10, 4)', '0 4 8'],
  ['SELECT value FROM generate_series(10, 0, -4)', '10 6 2'],
  ['SELECT value FROM generate_series(0, 10, -4)', ''],
  ['SELECT value FROM generate_series(1, 3, 0)', '1 2 3'],
  ['SELECT value FROM generate_series(0, 10, 4) ORDER BY value DESC', '8 4 0'],
  ['SELECT value FROM generate_series(10, 0, -4) ORDER BY value', '2 6 10'],
  ['SELECT value FROM generate_series(1, NULL)', ''],
  ['SELECT value FROM generate_series(1, 3, NULL)', ''],
  ["SELECT value FROM generate_series('2', 4.9)", '2 3 4'],
  ['SELECT value FROM generate_series(7) LIMIT 2 OFFSET 1', '8 9'],
  ['SELECT value FROM generate_series(4294967294)', '4294967294 4294967295'],
  ['SELECT value FROM generate_series(1) WHERE value < 4', '1 2 3'],
  [
    'SELECT value FROM generate_series(1, 99999999999, 3) WHERE value > 99999999990',
    '99999999991 99999999994 99999999997',
  ],
  ['SELECT value FROM generate_series(-9, 9, 3) WHERE value BETWEEN -3.5 AND 3.5', '-3 0 3'],
  ['SELECT value FROM generate_series(9, -9, -2) WHERE value > -3.5 AND value < -0.5', '-1 -3'],
  ['SELECT value FROM generate_series(1, 9, 2) WHERE value = 4', ''],
  ['SELECT value FROM generate_series(1, 9, 2) WHERE value IN (9, 4, 3) ORDER BY value', '3 9'],
  [
    'SELECT value FROM generate_series(1, 9, 2) WHERE value IN (9, 4, 3) ORDER BY value DESC',
    '9 3',
  ],
  ['SELECT value FROM generate_series WHERE value BETWEEN -2 AND 1', '-2 -1 0 1'],
  ['SELECT value FROM generate_series WHERE start = 2 AND stop = 6 AND step = 2', '2 4 6'],
  [
    'SELECT value FROM generate_series(9223372036854775806, 9223372036854775807, 5)',
    '9223372036854775806',
  ],
  [
    'SELECT value FROM generate_series(-9223372036854775808, 9223372036854775807, 9223372036854775807)',
    '-9223372036854775808 -1 9223372036854775806',
  ],
  [
    'SELECT value FROM generate_series(9223372036854775807, -9223372036854775808, -9223372036854775808)',
    '9223372036854775807 -1',
  ],
  [
    "SELECT rowid || ':' || start || ':' || stop || ':' || step FROM generate_series(3, 7, 3)",
    '3:3:7:3 6:3:7:3',
  ],
  [
    'SELECT a.value * 10 + b.value FROM generate_series(1, a.value) b, generate_series(1, 3) a ORDER BY 1',
    '11 21 22 31 32 33',
  ],
  [
    'SELECT a.value FROM generate_series(1, 9) a JOIN generate_series(0, 9, 3) b USING (value) ORDER BY 1',
    '3 6 9',
  ],
  ['SELECT value FROM generate_series(1, 4) ORDER BY value % 2, value DESC', '4 2 3 1'],
  ['SELECT sum(value) FROM generate_series(1, 1000000)', '500000500000'],
];

function open(): Writer {
  const store = createMemoryPageStore({ maxBytes: 2 ** 26 });
  const writer = loadSqliteEngine().openWriter(store, new CommandHost(), limits());
  writer.featureLevel = 3;
  return writer;
}

const writer = open();

test.each(CASES)('%s', (sql, output) => {
  expect(command(writer, () => all(writer, sql)).join(' ')).toBe(output);
});

// Before SQLite 3.42, a negative step only reversed the order, so the steps here are positive.
test.skipIf(spawnSync('sqlite3', ['-version']).status !== 0)(
  'random queries agree with sqlite3',
  () => {
    const random = generator(3);
    const number = (): number => random(41) - 20;
    const queries = Array.from({ length: 300 }, () => {
      const bound = (): string =>
        `value ${['<', '<=', '>', '>=', '=', '<>'][random(6)]} ${number() / 2}`;
      const series = `generate_series(${number() - 10}, ${number() + 10}, ${1 + random(5)})`;
      const order = ['', 'ORDER BY value', 'ORDER BY value DESC'][random(3)];
      return `SELECT '=' || total(value) || ifnull(group_concat(value), '') FROM (SELECT value FROM ${series} WHERE ${bound()} AND ${bound()} ${order} LIMIT 5)`;
    });
    const output = execFileSync('sqlite3', [':memory:'], {
      input: queries.join(';\n'),
      encoding: 'utf8',
    });
    expect(queries.map((sql) => all(writer, sql)[0]![0])).toEqual(output.trim().split(/\r?\n/));
  },
);

test('it needs a start, and stops at the step limit', () => {
  expect(failure(() => all(writer, 'SELECT * FROM generate_series')).kind).toBe('sql');
  const endless = () => all(writer, 'SELECT count(*) FROM generate_series(1)');
  expect(failure(() => command(writer, endless, { ...AMPLE, steps: 50 })).kind).toBe('steps');
});

test('it works in views and triggers, and frees its cursors', () => {
  const db = open();
  all(db, 'CREATE TABLE t (n)');
  all(db, 'CREATE VIEW v AS SELECT value FROM generate_series(1, 3)');
  all(
    db,
    'CREATE TRIGGER r INSTEAD OF INSERT ON v BEGIN INSERT INTO t SELECT value FROM generate_series(1, new.value); END',
  );
  all(db, 'INSERT INTO v SELECT value FROM v');
  expect(all(db, 'SELECT count(*) FROM t')).toEqual([[6]]);
  all(db, 'SELECT * FROM v LIMIT 1');
  const heap = db.heapBytes!();
  for (let i = 0; i < 100; i++) all(db, 'SELECT * FROM v LIMIT 1');
  expect(db.heapBytes!()).toBe(heap);
});

test.each([
  ['TABLE', 'AS SELECT 7 AS own'],
  ['VIEW', 'AS SELECT 7 AS own'],
])('a %s may have its name', (kind, definition) => {
  const db = open();
  const series = 'SELECT value FROM generate_series(1, 2)';
  for (let round = 0; round < 2; round++) {
    expect(all(db, series)).toEqual([[1], [2]]);
    expect(failure(() => all(db, `DROP ${kind} generate_series`)).kind).toBe('sql');
    const script = `/**/ DROP ${kind} IF EXISTS "Generate_Series"; SELECT 1`;
    const { statement, next } = db.prepareNext(script, 0);
    expect([statement!.step(), script.slice(next)]).toEqual([false, ' SELECT 1']);
    statement!.finalize();
    all(db, `DROP ${kind} IF EXISTS generate_series`);
    all(db, `CREATE ${kind} generate_series ${definition}`);
    expect(all(db, 'SELECT * FROM generate_series')).toEqual([[7]]);
    all(db, `DROP ${kind} IF EXISTS generate_series`);
  }
  expect(all(db, 'WITH generate_series(a) AS (SELECT 8) SELECT * FROM generate_series')).toEqual([
    [8],
  ]);
});
