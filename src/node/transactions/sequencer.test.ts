import { expect, test } from 'vitest';
import { pendingWrite } from '../../../test/support/holders.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { PIPELINE_MAX } from '../../wire/transaction-steps.ts';
import { Sequencer } from './sequencer.ts';

const NOT_KEPT = { ok: false, error: { code: 'RESULT_NOT_KEPT' } };

function response(index: number): CommandOutcome {
  return { ok: true, index, result: { type: 'done' } };
}

/** A sequencer whose steps from 1 to `last` have finished. */
function after(last: number, isPipelined: boolean, bytes: number = 0): Sequencer {
  const steps = new Sequencer(pendingWrite(), 1, isPipelined);
  for (let number = 1; number <= last; number++) {
    if (number > 1) steps.start(number, [pendingWrite()]);
    steps.finish(response(number), bytes, true);
  }
  return steps;
}

test('a duplicate waits for the running step, and replaces abandoned attempts', () => {
  const [first, second] = [pendingWrite(1), pendingWrite(2)];
  const steps = new Sequencer(first, 1, false);
  first.done = null;
  expect(steps.isAwaited).toBe(false);
  expect(steps.repeat(second, 1)).toBe('waits');
  expect([steps.waiting, steps.isAwaited]).toEqual([[second], true]);
});

test('without pipelining, only the newest response is retained', () => {
  const steps = after(3, false, 5000);
  expect(steps.repeat(pendingWrite(), 3)).toEqual(response(3));
  expect(steps.repeat(pendingWrite(), 2)).toBe('outOfOrder');
});

test('a response that does not fit is not retained', () => {
  const steps = after(0, false);
  steps.finish(response(1), 5000, false);
  expect(steps.repeat(pendingWrite(), 1)).toMatchObject(NOT_KEPT);
});

test('with pipelining, the small responses of all steps that may be in flight are retained', () => {
  const steps = after(PIPELINE_MAX + 1, true, 1024);
  expect(steps.repeat(pendingWrite(), 2)).toEqual(response(2));
  expect(steps.repeat(pendingWrite(), 1)).toMatchObject(NOT_KEPT);
  expect(steps.repeat(pendingWrite(), 99)).toBe('outOfOrder');
  expect(after(2, true, 1025).repeat(pendingWrite(), 1)).toMatchObject(NOT_KEPT);
});

test('a pipelined step and its duplicates wait until their predecessor has finished', () => {
  const steps = after(1, true);
  const [third, again, fourth] = [pendingWrite(1), pendingWrite(2), pendingWrite(3)];
  expect(steps.queues(fourth, 4)).toBe(true);
  expect(steps.queues(third, 3)).toBe(true);
  expect(steps.queues(pendingWrite(), 2)).toBe(false);
  steps.start(2, []);
  expect(steps.queues(pendingWrite(), 2)).toBe(false);
  expect(steps.queues(again, 3)).toBe(true);
  expect(steps.finish(response(2), 0, true)).toEqual([third, again]);
  expect(steps.takeQueued()).toEqual([fourth]);
  expect(steps.takeQueued()).toEqual([]);
});

test('the number of steps in flight is limited', () => {
  const steps = after(1, true);
  expect(steps.queues(pendingWrite(), 1 + PIPELINE_MAX)).toBe(true);
  expect(() => steps.queues(pendingWrite(), 2 + PIPELINE_MAX)).toThrow(
    expect.objectContaining({ code: 'BAD_REQUEST' }),
  );
});
