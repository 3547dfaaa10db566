/** Tests the memory bounds of write deduplication. */
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import type { CommandHeader } from '../../wire/command.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { Senders } from './senders.ts';

const DONE: CommandOutcome = { ok: true, index: 1, result: { type: 'done' } };

/** Whether the write is executed rather than deduplicated. */
function runs(senders: Senders, session: number, sequence: number, acknowledged = 1): boolean {
  let hasRun = false;
  senders.once({ session, sequence, acknowledged } as CommandHeader, 1, () => {
    hasRun = true;
    return DONE;
  });
  return hasRun;
}

function liveBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().heapUsed;
}

test('a session that starts at the end of its window uses the memory of one write', () => {
  const senders = new Senders();
  const before = liveBytes();
  for (let session = 1; session <= 5000; session++) runs(senders, session, 4096);
  expect((liveBytes() - before) / 5000).toBeLessThan(2000);
  expect(runs(senders, 1, 4096)).toBe(false);
});

test('unacknowledged outcomes are bounded: the least recently active sender is evicted', () => {
  const senders = new Senders();
  const fill = (session: number): void => {
    for (let sequence = 1; sequence <= 4000; sequence++) runs(senders, session, sequence);
  };
  for (let session = 1; session <= 102; session++) fill(session);
  // Acknowledging frees capacity.
  runs(senders, 102, 4000, 4001);
  senders.begin(1000);
  expect([2, 101, 1].map((session) => runs(senders, session, 7))).toEqual([false, false, true]);
});
