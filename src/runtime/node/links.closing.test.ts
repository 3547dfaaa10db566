import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { freePorts } from '../../../test/support/process-cluster.ts';
import { allClosed } from '../servers/closing.ts';
import { createWebSocketDialer } from './links.ts';

test('a link that is closed while it connects has no socket after allClosed', async () => {
  const [port] = await freePorts(1);
  const sockets = () =>
    process.getActiveResourcesInfo().filter((kind) => /TCPSocket|Connect/.test(kind));
  await sleep(1);
  const before = sockets();
  const link = createWebSocketDialer().dial(`http://127.0.0.1:${port}`, {
    opened() {},
    message() {},
    closed() {},
  });
  await new Promise(process.nextTick);
  await new Promise(process.nextTick);
  expect(sockets()).not.toEqual(before);
  link.close();
  await allClosed();
  expect(sockets()).toEqual(before);
});
