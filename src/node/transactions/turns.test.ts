import { expect, test } from 'vitest';
import { fakeSnapshot } from '../../../test/support/holders.ts';
import type { ActiveDatabase } from './holder.ts';
import { Turns } from './turns.ts';

test.each([
  ['still waits for its snapshot', null, true],
  ['has its snapshot, and runs in the next tick', fakeSnapshot(), false],
])('after a long wait, whether the turn ends of a holder that %s', (_, snapshot, ends) => {
  const ended: unknown[] = [];
  const turns = new Turns({ now: () => 60_000, endTurn: (holder) => ended.push(holder) });
  const state = { name: 'awaitingLock', work: { since: 0 } };
  const holder = { kind: 'transaction', turn: {}, state, snapshot };
  turns.check([{ lock: { holder, waiters: [] } } as unknown as ActiveDatabase]);
  expect(ended).toEqual(ends ? [holder] : []);
});
