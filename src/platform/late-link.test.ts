import { expect, test } from 'vitest';
import { acceptLate, type TakeLink } from './late-link.ts';
import type { Link } from './links.ts';

interface Seen {
  readonly link: Link;
  readonly log: string[];
  readonly take: TakeLink;
}

function seen(): Seen {
  const log: string[] = [];
  const link: Link = {
    bufferedBytes: 0,
    send: () => {},
    close: (reason) => log.push(`closes: ${reason}`),
  };
  const take: TakeLink = () => ({
    opened: () => {},
    message: (bytes) => log.push(`message ${bytes}`),
    drained: () => log.push('drained'),
    closed: (reason) => log.push(`closed: ${reason}`),
  });
  return { link, log, take };
}

test('what came before the taker is handed on first', async () => {
  const { link, log, take } = seen();
  const taker = Promise.resolve(take);
  const events = acceptLate(link, taker);
  events.message(Uint8Array.of(1));
  events.drained?.();
  events.message(Uint8Array.of(2));
  expect(log).toEqual([]);
  await taker;
  events.message(Uint8Array.of(3));
  events.drained?.();
  events.closed('gone');
  expect(log).toEqual(['message 1', 'message 2', 'message 3', 'drained', 'closed: gone']);
});

test('a link that closed meanwhile is not taken', async () => {
  const { link, log, take } = seen();
  const taker = Promise.resolve(take);
  const events = acceptLate(link, taker);
  events.message(Uint8Array.of(1));
  events.closed('gone');
  await taker;
  expect(log).toEqual([]);
});

test('a link that sends more than a greeting is closed', async () => {
  const { link, log, take } = seen();
  const taker = Promise.resolve(take);
  const events = acceptLate(link, taker);
  events.message(new Uint8Array(60_000));
  events.message(new Uint8Array(60_000));
  events.message(new Uint8Array(1));
  await taker;
  expect(log).toEqual(['closes: too much data before the first response']);
});

test('a link whose taker cannot be loaded is closed', async () => {
  const { link, log } = seen();
  const taker = Promise.reject(new Error('no network'));
  acceptLate(link, taker);
  await taker.catch(() => {});
  expect(log).toEqual(['closes: the handler for this connection cannot be loaded']);
});
