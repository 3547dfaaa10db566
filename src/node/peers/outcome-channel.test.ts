import { expect, test } from 'vitest';
import { QuorliteError } from '../../util/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { isLongOutcomes, readFrame } from './frames.ts';
import { OutcomeChannel } from './outcome-channel.ts';

const rows = Array.from({ length: 5000 }, (_, i) => [`row number ${i}`]);
const columns = [{ name: 'v', decltype: null }];
const LONG: CommandOutcome = {
  ok: true,
  index: 7,
  result: { type: 'statement', result: { rowsAffected: 0, lastInsertRowid: 0, columns, rows } },
};
const SHORT: CommandOutcome = { ok: true, index: 8, result: { type: 'done' } };
const NOT_KEPT: CommandOutcome = {
  ok: false,
  index: 7,
  error: new QuorliteError('RESULT_NOT_KEPT', 'too big'),
};

/** Responses that are looped back to their sender. Every clock reading advances time by 1 ms. */
function looped() {
  let now = 0;
  const due: (() => void)[] = [];
  const timers = {
    soon: (run: () => void) => due.push(run),
    after: (_: number, run: () => void) => due.push(run),
  };
  const link = { open: true, room: true };
  const heard: [number, CommandOutcome][] = [];
  const failures: unknown[] = [];
  const answers: OutcomeChannel = new OutcomeChannel(
    { clock: { monotonicMs: () => now++ }, timers } as never,
    {
      isOpen: () => link.open,
      send: (frame) => link.room && due.push(() => arrive(frame)) > 0,
      heard: (id, outcome) => heard.push([id, outcome]),
      failed: (error) => failures.push(error),
    },
  );
  function arrive(bytes: Uint8Array): void {
    const frame = isLongOutcomes(bytes) ? null : readFrame(bytes);
    if (frame?.kind !== 'outcomes') answers.takeLong(bytes);
    else for (const { id, outcome } of frame.outcomes) answers.take(id, outcome);
  }
  function run(turns = 1000): void {
    for (let i = 0; i < turns; i++) due.shift()?.();
  }
  return { answers, link, heard, failures, due, run };
}

test('the refusal of a second attempt never overtakes the result of the first', () => {
  for (let turns = 0; turns < 30; turns++) {
    const { answers, heard, run } = looped();
    answers.give(1, LONG);
    run(turns);
    answers.give(2, NOT_KEPT);
    run();
    expect(
      heard.map(([id]) => id),
      `after ${turns} turns`,
    ).toEqual([1, 2]);
  }
});

test('a short result does not wait for a long one', () => {
  const { answers, heard, run } = looped();
  answers.give(1, LONG);
  answers.give(2, SHORT);
  run();
  expect(heard).toEqual([
    [2, SHORT],
    [1, LONG],
  ]);
});

test('responses wait in order while the connection is full', () => {
  const { answers, link, heard, run } = looped();
  link.room = false;
  answers.give(1, LONG);
  run();
  link.room = true;
  answers.give(2, NOT_KEPT);
  answers.flush();
  run();
  expect(heard.map(([id]) => id)).toEqual([1, 2]);
});

test('responses stop retrying when the connection closes', () => {
  const { answers, link, due, run } = looped();
  link.room = false;
  answers.give(1, SHORT);
  run();
  expect(due).toHaveLength(1);
  link.open = false;
  run();
  expect(due).toEqual([]);
});

test('a malformed frame does not block later frames', () => {
  const { answers, heard, failures, run } = looped();
  answers.takeLong(Uint8Array.of(3, 1));
  answers.take(2, NOT_KEPT);
  run();
  expect(failures).toMatchObject([{ code: 'BAD_REQUEST' }]);
  expect(heard).toEqual([[2, NOT_KEPT]]);
});
