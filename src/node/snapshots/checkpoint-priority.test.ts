import { expect, test } from 'vitest';
import type { Replica } from '../replica/replica.ts';
import { CheckpointPriority } from './checkpoint-priority.ts';

/** Shows how slices are scheduled at these applied indexes: `-` immediately, `p` after a pause. */
function paceOf(indexes: readonly number[], state: Partial<Replica> = {}): string {
  let pace = '';
  const timers = { soon: () => (pace += '-'), after: () => (pace += 'p').length, cancel() {} };
  const applied = { index: 0 };
  const replica = {
    stateMachine: { applied },
    appliedMs: 0,
    replay: null,
    throttleApplying() {},
    ...state,
  };
  const priority = new CheckpointPriority(timers, () => replica as Replica);
  for (applied.index of indexes) priority.slice(() => {});
  return pace;
}

test('a checkpoint pauses only while entries are applied', () => {
  expect(paceOf([5, 5, 6, 7, 7, 7, 7, 7, 7])).toBe('--ppppp--');
});

test('a checkpoint does not pause when it is overdue or during startup replay', () => {
  expect(paceOf([5, 6, 7], { appliedMs: 2000 })).toBe('---');
  expect(paceOf([5, 6, 7], { replay: { applied: 5, entries: 9 } })).toBe('---');
});
