/** A node in this process, from the sources, with real threads. */
import type { NodeConfig } from '../../src/config/node-config.ts';
import type { Platform } from '../../src/platform/contract.ts';
import type { ReaderThreads } from '../../src/platform/reader-threads.ts';
import { createWebSocketDialer } from '../../src/runtime/node/links.ts';
import { listenNode } from '../../src/runtime/node/server.ts';
import { createUpgradeHandler } from '../../src/runtime/node/upgrade.ts';
import { createNodePlatform } from '../../src/runtime/servers/platform.ts';
import { runNode } from '../../src/runtime/servers/run-node.ts';
import type { RunningNode } from '../../src/runtime/servers/running-node.ts';

/** Starts a node, in memory by default, and waits until it is ready. */
export async function startThreaded(
  threads: ReaderThreads,
  config: NodeConfig = {},
  platform: Platform = createNodePlatform(),
): Promise<RunningNode> {
  const node = await runNode(
    { listen: '127.0.0.1:0', storage: 'memory', log: 'silent', ...config },
    {
      platform,
      threads,
      loadApiServers: () => import('../../src/runtime/servers/api-servers.ts'),
      createDialer: createWebSocketDialer,
      listen: listenNode,
      mount: createUpgradeHandler,
    },
  );
  await node.client.ready();
  return node;
}

/** Reads a metric. `name` omits the prefix `quorlite_`. */
export function metricOf(node: RunningNode, name: string): number {
  return node.service.metrics().find((one) => one.name === `quorlite_${name}`)!.value;
}
