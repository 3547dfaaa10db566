import { expect, onTestFinished, test } from 'vitest';
import type { NodeConfig } from '../../config/node-config.ts';
import type { LinkEvents } from '../../platform/links.ts';
import type { ThreadEvents } from '../../platform/reader-threads.ts';
import { createWebSocketDialer } from '../node/links.ts';
import { listenNode } from '../node/server.ts';
import { createUpgradeHandler } from '../node/upgrade.ts';
import { EventGuard } from './event-guard.ts';
import { createNodePlatform } from './platform.ts';
import { runNode } from './run-node.ts';

const BUG = new Error('a bug');

function raise(): never {
  throw BUG;
}

test.each<[string, NodeConfig]>([
  ['member', {}],
  ['observer', { observe: ['http://127.0.0.1:1'] }],
])('an exception in a timer stops the %s', async (_, config) => {
  const platform = createNodePlatform();
  let isBroken = false;
  function monotonicMs(): number {
    if (!isBroken) return platform.clock.monotonicMs();
    isBroken = false;
    throw BUG;
  }
  const node = await runNode(
    { storage: 'memory', log: 'silent', ...config },
    {
      platform: { ...platform, clock: { ...platform.clock, monotonicMs } },
      loadApiServers: () => import('./api-servers.ts'),
      createDialer: createWebSocketDialer,
      dialCluster: () => ({ send() {}, close() {}, bufferedBytes: 0 }),
      listen: listenNode,
      mount: createUpgradeHandler,
    },
  );
  onTestFinished(() => node.shutdown());
  if (node.observing === null) await node.client.ready();
  await new Promise((resolve) => setTimeout(resolve, 20));
  isBroken = true;
  expect(await node.stopped).toMatchObject({ code: 'STORAGE_FAILED', cause: BUG });
  await expect(node.client.status()).resolves.toBeDefined();
});

test('exceptions of links and threads stop the node, even if stopping throws too', () => {
  const guard = new EventGuard({ error() {} });
  const failures: Error[] = [];
  guard.stopWith((error) => {
    failures.push(error);
    raise();
  });
  const link: LinkEvents = guard.link({
    opened: raise,
    message: raise,
    closed: raise,
    drained: raise,
  });
  link.opened();
  link.message(new Uint8Array());
  link.closed('');
  link.drained!();
  expect(link.refused).toBeUndefined();

  function start(events: ThreadEvents) {
    events.message(null);
    events.failed(BUG);
    return { send() {}, terminate() {} };
  }
  guard.threads({ processors: 1, start })!.start({ message: raise, failed: raise });
  expect(failures).toEqual(Array(6).fill(BUG));
});

test('an exception during the start stops the node once it exists', () => {
  const guard = new EventGuard({ error() {} });
  guard.wrap(raise)();
  const failures: Error[] = [];
  guard.stopWith((error) => failures.push(error));
  expect(failures).toEqual([BUG]);
});
