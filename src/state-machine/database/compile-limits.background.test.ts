/** The limits on compiling, for writes at each feature level and for reads on the event loop. */
import { describe, expect, test } from 'vitest';
import { engineUnderTest } from '../../../test/support/engine.ts';
import {
  applyNext,
  execute,
  openTestMachine,
  operationBytes,
  raiseLevel,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import { doubling, list, MANY_NAMES, manyCtes } from '../../../test/support/large-sql.ts';
import { Trio } from '../../../test/support/trio.ts';
import type { Operation } from '../../wire/operation.ts';
import type { StateMachine } from '../contract.ts';
import { ThreadRequired } from '../reads/prepare.ts';

const { memoryLimit } = engineUnderTest().capabilities;
const NOT_ALLOWED = { code: 'SQL_NOT_ALLOWED' };

function machineAt(level: number): StateMachine {
  const machine = openTestMachine();
  if (level > 1) raiseLevel(machine, level);
  run(machine, 'CREATE TABLE t (a)');
  return machine;
}

describe('a write with too many names', () => {
  const sql = `INSERT INTO t ${manyCtes(6000)}`;
  const trigger = `CREATE TRIGGER g AFTER DELETE ON t BEGIN SELECT 1; ${manyCtes(6000)}; END`;
  const operations: Operation[] = [
    { op: 'execute', sql },
    { op: 'execute', sql: trigger },
    { op: 'txn', statements: [{ sql: 'INSERT INTO t VALUES (1)' }, { sql }] },
    { op: 'batch', sql: `INSERT INTO t VALUES (1); ${sql}; SELECT 1`, atomic: true },
    { op: 'migrate', migrations: [{ id: 1, name: 'one', sql }] },
  ];

  test('is refused by every replica at level 3', () => {
    const machine = machineAt(3);
    for (const operation of operations)
      expect(applyNext(machine, operation)).toMatchObject([{ ok: false, error: NOT_ALLOWED }]);
    expect(rowsOf(machine, 'SELECT * FROM t')).toEqual([]);
    machine.close();
  });

  test('keeps its effect if it is in the log of level 2', () => {
    const machine = machineAt(2);
    expect(run(machine, sql).rowsAffected).toBe(1);
    machine.close();
  });

  test.each([2, 3])('counts names per statement of a script at level %i', (level) => {
    const machine = machineAt(level);
    const script = list(3000, (i) => `INSERT INTO t SELECT ${i} AS ${'n'.repeat(60)}${i}`, ';');
    const operation: Operation = { op: 'batch', sql: script, atomic: true };
    machine.validate(operationBytes(operation));
    expect(applyNext(machine, operation)).toMatchObject([{ ok: true }]);
    machine.close();
  });
});

test.each([
  { level: 2, columns: 500, terms: 100 },
  { level: 3, columns: 2000, terms: 250 },
])('level $level allows $columns columns and $terms terms', ({ level, columns, terms }) => {
  const trio = new Trio();
  trio.raise(2);
  trio.apply(execute('CREATE TABLE t (a)'));
  if (level === 3) trio.raise(3);
  const table = (count: number) => execute(`CREATE TABLE w (${list(count, (i) => `c${i}`)})`);
  const view = (count: number) =>
    execute(`CREATE VIEW v AS ${list(count, (i) => `SELECT ${i}`, ' UNION ALL ')}`);
  const refused = { ok: false, error: { code: 'SQL_ERROR' } };
  expect(trio.apply(table(columns + 1), view(terms + 1))).toMatchObject([refused, refused]);
  expect(trio.apply(table(columns), view(terms))).toMatchObject([{ ok: true }, { ok: true }]);
  // Some of the replicas restart in between, and load this schema.
  for (let i = 0; i < 6; i++) {
    const insert = execute(`INSERT INTO w (c${columns - 1}) SELECT count(*) FROM v`);
    expect(trio.apply(insert)).toMatchObject([{ ok: true }]);
  }
  expect(rowsOf(trio.live, 'SELECT DISTINCT * FROM w').map((row) => row.at(-1))).toEqual([terms]);
  trio.close();
});

test('at level 3, random numbers do not depend on whether a replica has the statement cached', () => {
  const trio = new Trio();
  trio.raise();
  trio.apply(execute('CREATE TABLE t (a)'));
  // SQLite draws random numbers to make these column names unique.
  const duplicates = `(SELECT ${list(8, () => '1 AS a')})`;
  const sql = `INSERT INTO t SELECT random() FROM ${duplicates}`;
  for (let i = 0; i < 8; i++) {
    trio.apply(execute(sql), execute(`SELECT * FROM ${duplicates}`));
    trio.apply({ op: 'txn', statements: [{ sql: 'INSERT INTO t VALUES (random())' }, { sql }] });
  }
  expect(rowsOf(trio.live, 'SELECT count(DISTINCT a) FROM t')).toEqual([[24]]);
  trio.close();
});

test.each(Object.keys(MANY_NAMES))('without threads, a read is refused: %s', (kind) => {
  const machine = machineAt(2);
  expect(() => rowsOf(machine, MANY_NAMES[kind]!)).toThrow(expect.objectContaining(NOT_ALLOWED));
  machine.close();
});

describe.runIf(memoryLimit)('on an event loop that has threads', () => {
  const values = list(20_000, (i) => i);

  function readInline(machine: StateMachine, sql: string): unknown {
    const bounds = { deadlineMs: 10, maxRows: Infinity, maxBytes: Infinity };
    return machine.readNow({ sql, compileMode: 'inline', ...bounds })?.rows;
  }

  test('a statement that may be slow to compile needs a thread, also next to a long list', () => {
    const machine = machineAt(3);
    run(machine, `CREATE VIEW v AS ${doubling(13)}`);
    const slow = [doubling(13), 'SELECT a FROM v', manyCtes(2000), ...Object.values(MANY_NAMES)];
    slow.push(`${doubling(13)} WHERE 1 IN (${values})`, `SELECT a IN (${values}) FROM v`);
    for (const sql of slow)
      expect(() => readInline(machine, sql), sql.slice(0, 60)).toThrow(ThreadRequired);
    expect(rowsOf(machine, 'SELECT a FROM v')).toEqual([]);
    machine.close();
  });

  test('long lists of values are compiled without a thread', () => {
    const machine = machineAt(3);
    expect(readInline(machine, `SELECT a FROM t WHERE a IN (${values})`)).toEqual([]);
    const rows = list(3000, (i) => `(${i}, 'x')`);
    expect(readInline(machine, `WITH v AS (VALUES ${rows}) SELECT * FROM v LIMIT 0`)).toEqual([]);
    machine.close();
  });

  test('a cached statement is compiled under the limit again when its view changes', () => {
    const machine = machineAt(3);
    run(machine, 'CREATE VIEW v AS SELECT a FROM t');
    expect(readInline(machine, 'SELECT a FROM v')).toEqual([]);
    applyNext(machine, execute('DROP VIEW v'), execute(`CREATE VIEW v AS ${doubling(13)}`));
    expect(() => readInline(machine, 'SELECT a FROM v')).toThrow(ThreadRequired);
    machine.close();
  });

  test('a large schema does not count towards the limit', () => {
    const machine = machineAt(3);
    expect(readInline(machine, 'SELECT a FROM t')).toEqual([]);
    const columns = list(200, (i) => `column_${i}`);
    const sql = list(100, (i) => `CREATE TABLE w${i} (${columns})`, ';');
    applyNext(machine, { op: 'batch', sql, atomic: true });
    expect(readInline(machine, 'SELECT column_1 FROM w99')).toEqual([]);
    machine.close();
  });
});
