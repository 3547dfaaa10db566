import dns from 'node:dns';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocketServer } from 'ws';
import { createWebSocketDialer } from './links.ts';

test('while a lookup hangs, dials use the previous address and start no other lookup', async () => {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 });
  await once(server, 'listening');
  onTestFinished(() => server.close());
  // Its lookup never ends in this process, so no other test may use this name.
  const url = `http://hanging.localhost:${(server.address() as AddressInfo).port}`;
  function dial(): Promise<void> {
    return new Promise((opened, closed) => {
      const link = createWebSocketDialer().dial(url, { opened, closed, message() {} });
      onTestFinished(() => link.close());
    });
  }
  const original = dns.lookup;
  const lookup = vi
    .spyOn(dns, 'lookup')
    .mockImplementation((_host, ...rest) => Reflect.apply(original, dns, ['127.0.0.1', ...rest]));
  onTestFinished(() => lookup.mockRestore());
  await dial();
  lookup.mockClear().mockImplementation(() => {});
  await dial();
  await dial();
  expect(lookup).toHaveBeenCalledOnce();
});
