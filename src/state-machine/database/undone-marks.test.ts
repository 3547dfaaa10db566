/** A command that is deferred or undone has changed nothing, so no commit conflicts with it. */
import { afterEach, describe, expect, test } from 'vitest';
import { connectionLog } from '../../../test/support/connection-logs.ts';
import {
  applyNext,
  execute,
  failure,
  openTestMachine,
  raiseLevel,
  resultOf,
  rowsOf,
  run,
  TEST_WALL,
  type TestCommand,
  testSeed,
} from '../../../test/support/entries.ts';
import { MEMORY_MARGIN } from '../../../wasm/limits.ts';
import type { Operation } from '../../wire/operation.ts';
import type { StateMachine } from '../contract.ts';
import { isDeferred } from '../sessions/deferral.ts';

const CREATE = 'CREATE TABLE rebuilt (x NOT NULL)';
/** Holds 30 MB. Like the limit on growth, that on memory undoes only this statement, and not the CREATE before it. */
const COPY = `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1000)
  INSERT INTO rebuilt SELECT length(b) FROM (SELECT DISTINCT i || zeroblob(30000) AS b FROM n)`;
const REBUILD = [CREATE, COPY, 'DROP TABLE t', 'ALTER TABLE rebuilt RENAME TO t'];
const SOFT_BYTES = 4 * 1024 * 1024;

let machine: StateMachine;

function start(level: number): void {
  machine = openTestMachine();
  raiseLevel(machine, level);
  run(machine, 'CREATE TABLE t (x)');
  const patch = { softMemoryBytes: SOFT_BYTES, hardMemoryBytes: SOFT_BYTES + MEMORY_MARGIN };
  resultOf(applyNext(machine, { op: 'settings', patch })[0]);
}

afterEach(() => machine.close());

describe.each([
  [4, true],
  [5, false],
])('at feature level %i', (level, leavesMarks) => {
  test(`a deferred rebuild ${leavesMarks ? 'conflicts with itself' : 'commits'}`, () => {
    start(level);
    const command: TestCommand = { operation: connectionLog(machine.applied.index, REBUILD) };
    expect(isDeferred(applyNext(machine, command)[0]!)).toBe(true);
    const resolution = { steps: 100_000, wall: TEST_WALL, seed: testSeed(7) };
    expect(applyNext(machine, { ...command, extras: { resolution } })).toMatchObject([
      leavesMarks ? failure('CONFLICT') : { ok: true },
    ]);
    expect(rowsOf(machine, 'SELECT count(*) FROM t')).toEqual([[leavesMarks ? 0 : 1000]]);
    if (!leavesMarks) expect(machine.schema!.changedAt()).toBe(machine.applied.index);
  });

  test.each<[string, Operation]>([
    ['transaction', { op: 'txn', statements: [{ sql: CREATE }, { sql: COPY }] }],
    [
      'migration',
      {
        op: 'migrate',
        migrations: [`INSERT INTO t VALUES (1); ${CREATE}`, COPY].map((sql, i) => ({
          id: i + 1,
          name: 'step',
          sql,
        })),
      },
    ],
  ])(`a deferred %s leaves ${leavesMarks ? 'a' : 'no'} mark`, (_, operation) => {
    start(level);
    const before = machine.tableChangedAt('t');
    expect(isDeferred(applyNext(machine, operation)[0]!)).toBe(true);
    expect(machine.tableChangedAt('t') > before).toBe(leavesMarks);
  });
});

test('a schema change keeps its mark when a later command of its entry is deferred', () => {
  start(5);
  const [created, copied] = applyNext(
    machine,
    execute('ALTER TABLE t RENAME TO rebuilt'),
    execute(COPY),
  );
  expect([created!.ok, isDeferred(copied!)]).toEqual([true, true]);
  expect(machine.schema!.changedAt()).toBe(machine.applied.index);
});
