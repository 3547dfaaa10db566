import { expect, test } from 'vitest';
import { acceptDeferred, type LinkHandler } from './deferred-link.ts';
import type { Link } from './links.ts';

interface RecordedLink {
  readonly link: Link;
  readonly log: string[];
  readonly take: LinkHandler;
}

function recordedLink(): RecordedLink {
  const log: string[] = [];
  const link: Link = {
    bufferedBytes: 0,
    send: () => {},
    close: (reason) => log.push(`closes: ${reason}`),
  };
  const take: LinkHandler = () => ({
    opened: () => {},
    message: (bytes) => log.push(`message ${bytes}`),
    drained: () => log.push('drained'),
    closed: (reason) => log.push(`closed: ${reason}`),
  });
  return { link, log, take };
}

test('messages that arrive before the handler is loaded are delivered first', async () => {
  const { link, log, take } = recordedLink();
  const handler = Promise.resolve(take);
  const events = acceptDeferred(link, handler);
  events.message(Uint8Array.of(1));
  events.drained?.();
  events.message(Uint8Array.of(2));
  expect(log).toEqual([]);
  await handler;
  events.message(Uint8Array.of(3));
  events.drained?.();
  events.closed('gone');
  expect(log).toEqual(['message 1', 'message 2', 'message 3', 'drained', 'closed: gone']);
});

test('a link that closes during loading is not passed to the handler', async () => {
  const { link, log, take } = recordedLink();
  const handler = Promise.resolve(take);
  const events = acceptDeferred(link, handler);
  events.message(Uint8Array.of(1));
  events.closed('gone');
  await handler;
  expect(log).toEqual([]);
});

test('a link that sends more than a handshake during loading is closed', async () => {
  const { link, log, take } = recordedLink();
  const handler = Promise.resolve(take);
  const events = acceptDeferred(link, handler);
  events.message(new Uint8Array(60_000));
  events.message(new Uint8Array(60_000));
  events.message(new Uint8Array(1));
  await handler;
  expect(log).toEqual(['closes: too much data before the first response']);
});

test('a link whose handler cannot be loaded is closed', async () => {
  const { link, log } = recordedLink();
  const handler = Promise.reject(new Error('no network'));
  acceptDeferred(link, handler);
  await handler.catch(() => {});
  expect(log).toEqual(['closes: the handler for this connection cannot be loaded']);
});
