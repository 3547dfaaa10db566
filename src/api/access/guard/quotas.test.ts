/** A transaction counts towards its token's quota for as long as the leader has it, whatever steps the client sends. */
import { expect, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../config/limits.ts';
import { badRequest } from '../../../util/error.ts';
import {
  FLAG_DISTANT,
  FLAG_PIPELINED,
  State,
  type Step,
  stepOutcome,
  transactionEnded,
} from '../../../wire/transaction-steps.ts';
import type { Holder } from '../contract.ts';
import { Quotas, type SharedNode } from './quotas.ts';

const TICKET = 7;
const OPEN = stepOutcome({ state: State.reading, ticket: TICKET, results: [] });

function open(flags = FLAG_PIPELINED) {
  const time = { now: 0 };
  const clock = { monotonicMs: () => time.now, wallMs: () => time.now };
  const quotas = new Quotas({ platform: { clock }, limits: DEFAULT_LIMITS } as SharedNode, {
    transactions: 1,
  });
  function send(action: Step['action'], ticket = 0, id = 'first') {
    const statement = action === 'statement' ? new Uint8Array(0) : undefined;
    const step = { action, id, ticket, number: 1, flags, statement };
    return quotas.step(step, { expiresAt: null } as Holder) ?? (() => {});
  }
  return { time, send, another: () => send('deferred', 0, 'second') };
}

const FULL = expect.objectContaining({ code: 'RATE_LIMITED' });

test('statements without a ticket keep the slot, until one aborts the transaction', () => {
  const { time, send, another } = open();
  send('deferred')(OPEN);
  for (let round = 0; round < 3; round++) {
    time.now += DEFAULT_LIMITS.transactionIdleMs - 1;
    send('statement')(OPEN);
  }
  expect(another).toThrow(FULL);
  send('statement')(
    stepOutcome({ state: State.ended, ticket: 0, results: transactionEnded('it failed') }),
  );
  expect(another).not.toThrow();
});

test.each(['statement', 'commit'] as const)(
  'a %s that overtakes the begin does not free the slot',
  (action) => {
    const { send, another } = open();
    const begun = send('deferred');
    send(action)(stepOutcome({ state: State.ended, ticket: 0, results: [] }));
    begun(OPEN);
    expect(another).toThrow(FULL);
  },
);

test('the transaction of a distant client keeps the slot for its longer idle limit', () => {
  const { time, send, another } = open(FLAG_DISTANT);
  send('deferred')(OPEN);
  time.now += 2 * DEFAULT_LIMITS.transactionIdleMs;
  expect(another).toThrow(FULL);
  time.now++;
  expect(another).not.toThrow();
});

test('a commit that the leader rejects as malformed does not free the slot', () => {
  const { send, another } = open();
  send('deferred')(OPEN);
  send('commit', TICKET)({ ok: false, index: 0, error: badRequest('too far ahead') });
  expect(another).toThrow(FULL);
});
