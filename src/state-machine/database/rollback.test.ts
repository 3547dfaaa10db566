/**
 * When a statement of a batch rolls back the transaction, earlier statements stay applied, and the
 * work is not quadratic.
 */
import { afterEach, beforeEach, expect, it } from 'vitest';
import {
  applyNext,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
} from '../../../test/support/entries.ts';
import type { StateMachine } from '../contract.ts';

let machine: StateMachine;
beforeEach(() => {
  machine = openTestMachine();
  run(machine, 'CREATE TABLE t (id INTEGER PRIMARY KEY, a)');
  run(machine, 'CREATE TABLE strict (id INTEGER PRIMARY KEY ON CONFLICT ROLLBACK)');
});
afterEach(() => machine.close());

const each = (sql: string) => applyNext(machine, { op: 'batch', sql, atomic: false })[0]!;

it.each([
  [1, 3],
  [2, 0],
  [3, 0],
])('at feature level %i OR ROLLBACK makes others run again %i times', (level, redos) => {
  if (level > 1) raiseLevel(machine, level);
  const result = resultOf(
    each('INSERT INTO t (a) VALUES (1); INSERT OR ROLLBACK INTO t VALUES (1, 1);'.repeat(3)),
  );
  const failure = { error: { code: 'SQL_CONSTRAINT', sqliteCode: 'SQLITE_CONSTRAINT_PRIMARYKEY' } };
  expect(result).toMatchObject({
    results: [1, 2, 3].flatMap((id) => [{ lastInsertRowid: id }, failure]),
  });
  expect(rowsOf(machine, 'SELECT id FROM t')).toEqual([[1], [2], [3]]);
  expect(machine.stats()['redos']).toBe(redos);
});

it('a batch with too many rollbacks fails as a whole', () => {
  raiseLevel(machine);
  const few = each('INSERT INTO strict VALUES (1);'.repeat(30));
  expect(few).toMatchObject({ ok: true });
  const many = each(
    `INSERT INTO t (a) VALUES (1); ${'INSERT INTO strict VALUES (1);'.repeat(460)}`,
  );
  expect(many).toMatchObject({ error: { code: 'TRANSACTION_TOO_LARGE', outcome: 'not-applied' } });
  expect(rowsOf(machine, 'SELECT * FROM t')).toEqual([]);
  run(machine, 'INSERT INTO t (a) VALUES (2)');
});

it.each([
  ['INSTEAD OF INSERT ON v BEGIN INSERT', 'INSERT OR FAIL INTO v VALUES (1)'],
  ['INSTEAD OF INSERT ON v BEGIN INSERT OR FAIL', 'INSERT INTO v VALUES (1)'],
  [
    'BEFORE INSERT ON strict BEGIN INSERT',
    'WITH x AS (SELECT 1) INSERT OR FAIL INTO strict VALUES (1)',
  ],
])('FAIL leaves no row of a trigger %s', (trigger, sql) => {
  run(machine, 'CREATE VIEW v AS SELECT id FROM t');
  run(machine, `CREATE TRIGGER twice ${trigger} INTO t (id) VALUES (1), (1); END`);
  function rowsLeft(): unknown {
    const outcomes = applyNext(
      machine,
      { op: 'execute', sql: 'DELETE FROM t' },
      { op: 'execute', sql },
    );
    expect(outcomes).toMatchObject([{ ok: true }, { error: { code: 'SQL_CONSTRAINT' } }]);
    return rowsOf(machine, 'SELECT id FROM t');
  }
  // Level 1 behaves like release 0.1.
  expect(rowsLeft()).toEqual([[1]]);
  raiseLevel(machine);
  expect(rowsLeft()).toEqual([]);
});
