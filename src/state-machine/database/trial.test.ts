/** A follower starts the leader's trial only on the state that the leader had. */
import { expect, onTestFinished, test } from 'vitest';
import {
  applyNext,
  execute,
  MemoryCheckpoint,
  openTestMachine,
  operationBytes,
  raiseLevel,
  TEST_WALL,
  testSeed,
} from '../../../test/support/entries.ts';
import { EMPTY_MEMBERSHIP } from '../../wire/membership.ts';
import type { Operation } from '../../wire/operation.ts';
import type { StateMachine } from '../contract.ts';

const INSERT = execute('INSERT INTO t VALUES (1)');

function open(): StateMachine {
  const machine = openTestMachine();
  onTestFinished(() => machine.close());
  raiseLevel(machine);
  applyNext(machine, execute('CREATE TABLE t (x)'));
  return machine;
}

function starts(machine: StateMachine, after: number): boolean {
  let hasRun = false;
  const run = { steps: 10_000, wall: TEST_WALL, seed: testSeed(1), scope: '', after };
  machine.trial({ ...run, body: operationBytes(INSERT), progress() {} }, (end) => {
    hasRun = end !== null;
  });
  return hasRun;
}

test.each<[string, Operation, boolean]>([
  ['a tick', { op: 'tick' }, true],
  ['SQL', INSERT, false],
  ['a new setting', { op: 'settings', patch: { resultRows: 5000 } }, false],
])('after an entry with %s', (_, operation, expected) => {
  const machine = open();
  const { index } = machine.applied;
  applyNext(machine, operation);
  expect(starts(machine, index)).toBe(expected);
  expect(starts(machine, index + 1)).toBe(true);
});

test('after a snapshot', () => {
  const source = open();
  const { index } = source.applied;
  applyNext(source, INSERT);
  const checkpoint = new MemoryCheckpoint().add(source.cut(0, EMPTY_MEMBERSHIP)).content();
  const machine = openTestMachine({ checkpoint });
  onTestFinished(() => machine.close());
  expect(starts(machine, index)).toBe(false);
  expect(starts(machine, index + 1)).toBe(true);
});
