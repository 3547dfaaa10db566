/** Many clients in one process that connect concurrently. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { streamLimits } from '../../api/stream/limits.ts';
import type { Client } from '../../client/contract.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { startNode } from '../node/start-node.ts';
import { connect } from './connect.ts';
import { MAX_CONCURRENT_LOGINS } from './shared-logins.ts';

const CLIENTS = MAX_CONCURRENT_LOGINS + 50;

function closedLater(client: Client): Client {
  onTestFinished(() => client.close());
  return client;
}

/** A node has no setting for this timeout. Returns a function that counts the postponed timers. */
function postponeHandshakeTimeouts(): () => number {
  const { handshakeMs } = streamLimits(DEFAULT_LIMITS);
  const original = setTimeout;
  let count = 0;
  vi.stubGlobal('setTimeout', (callback: () => void, ms: number, ...args: []) => {
    if (ms !== handshakeMs) return original(callback, ms, ...args);
    count++;
    return original(callback, 100_000, ...args);
  });
  onTestFinished(() => void vi.unstubAllGlobals());
  return () => count;
}

test('concurrent logins are limited per address, and a closed client frees its slot', async () => {
  const dialled: string[] = [];
  class Silent {
    constructor(url: string) {
      dialled.push(new URL(url).port);
    }
    close(): void {}
  }
  // Fake timers prevent redials and the HTTP fallback.
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  function open(port: number): Client {
    const client = closedLater(connect(`http://127.0.0.1:${port}`, { webSocket: Silent }));
    client.query('SELECT 1').catch(() => {});
    return client;
  }
  async function until(isSo: () => boolean): Promise<void> {
    while (!isSo()) await new Promise(setImmediate);
  }
  const first = open(1);
  await until(() => dialled.length === 1);
  for (let i = 1; i < CLIENTS; i++) open(1);
  await until(() => dialled.length >= MAX_CONCURRENT_LOGINS);
  open(2);
  await until(() => dialled.includes('2'));
  expect(dialled).toHaveLength(MAX_CONCURRENT_LOGINS + 1);
  await first.close();
  await until(() => dialled.length > MAX_CONCURRENT_LOGINS + 1);
  expect(dialled.slice(MAX_CONCURRENT_LOGINS + 1)).toEqual(['1']);
}, 60_000);

test('all clients are served, and the keys of their token are derived once', async () => {
  const token = 'a secret of more than thirty-two characters';
  const config = { listen: '127.0.0.1:0', storage: 'memory', log: 'silent' } as const;
  const node = await startNode({ ...config, secretApi: token });
  onTestFinished(() => node.shutdown());
  // All logins share this thread, so they can take longer than either side allows.
  const postponed = postponeHandshakeTimeouts();
  const options = { token, timeoutMs: 100_000, limits: { connectMs: 100_000 } };
  const ask = (): Promise<unknown> =>
    closedLater(connect(node.url, options)).query('SELECT 1 AS one');
  await ask();
  const derive = vi.spyOn(crypto.subtle, 'deriveBits');
  onTestFinished(() => derive.mockRestore());
  const answers = await Promise.all(Array.from({ length: CLIENTS }, ask));
  expect(answers).toEqual(answers.map(() => [{ one: 1 }]));
  expect(derive).not.toHaveBeenCalled();
  expect(postponed()).toBeGreaterThan(CLIENTS);
}, 120_000);
