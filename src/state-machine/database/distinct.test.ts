/**
 * When the client builds row objects, a write with duplicate column names is rejected and has no
 * effect.
 */
import { expect, test } from 'vitest';
import {
  applyNext,
  execute,
  openTestMachine,
  operationBytes,
  raiseLevel,
  run,
} from '../../../test/support/entries.ts';
import type { Operation } from '../../wire/operation.ts';
import type { StateMachine } from '../contract.ts';

const TWICE = 'INSERT INTO t VALUES (1) RETURNING x, x';

const OPERATIONS: readonly Operation[] = [
  { op: 'execute', sql: TWICE, distinct: true },
  { op: 'txn', statements: [{ sql: 'INSERT INTO t VALUES (0)' }, { sql: TWICE }], distinct: true },
  { op: 'batch', sql: `INSERT INTO t VALUES (0); ${TWICE}`, atomic: true, distinct: true },
];

function count(machine: StateMachine): unknown {
  return run(machine, 'SELECT count(*) FROM t').rows?.[0]?.[0];
}

test('from level 2, duplicate column names roll back the write', () => {
  const machine = openTestMachine();
  raiseLevel(machine);
  run(machine, 'CREATE TABLE t (x)');
  const refused = { ok: false, error: { code: 'BAD_REQUEST', outcome: 'not-applied' } };
  const outcomes = applyNext(machine, ...OPERATIONS, execute('INSERT INTO t VALUES (5)'));
  expect(outcomes).toMatchObject([refused, refused, refused, { ok: true }]);
  expect(count(machine)).toBe(1);
  const each = `${TWICE}; INSERT INTO t VALUES (2)`;
  const [alone] = applyNext(machine, { op: 'batch', sql: each, atomic: false, distinct: true });
  expect(alone).toMatchObject({ result: { results: [{ error: refused.error }, {}] } });
  expect(count(machine)).toBe(2);
  machine.close();
});

test('at level 1 the distinct flag is ignored, as in releases without it', () => {
  const [flagged, plain] = [openTestMachine(), openTestMachine()];
  for (const machine of [flagged, plain]) run(machine, 'CREATE TABLE t (x)');
  const shown = applyNext(flagged, ...OPERATIONS);
  const without = OPERATIONS.map((one) => ({ ...one, distinct: false }) as Operation);
  expect(shown).toEqual(applyNext(plain, ...without));
  expect(flagged.databaseHash()).toBe(plain.databaseHash());
  expect(count(flagged)).toBe(5);
  expect(operationBytes(OPERATIONS[0]!)[1]).toBe(16);
  flagged.close();
  plain.close();
});
