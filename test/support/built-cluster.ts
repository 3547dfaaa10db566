/** Clusters of the built package inside the test's process, for tests that need real sockets and files but kill no node. */
import { createRequire } from 'node:module';
import type { NodeConfig, RunningNode } from '../../src/exports/index.ts';
import { ensureBuilt } from './build.ts';
import { engineUnderTest } from './engine.ts';
import { freePorts } from './process-cluster.ts';

export interface BuiltCluster {
  readonly urls: readonly string[];
  dispose(): Promise<void>;
}

/** Starts a node for each configuration, and waits until all are ready. */
export async function startBuiltCluster(configs: readonly NodeConfig[]): Promise<BuiltCluster> {
  ensureBuilt();
  // Vitest would transform the bundle if it were imported.
  const { startNode } = createRequire(import.meta.url)('../../dist/node/index.js');
  const urls = (await freePorts(configs.length)).map((port) => `http://127.0.0.1:${port}`);
  const nodes = Object.fromEntries(urls.map((url, at) => [at + 1, url]));
  const common = { nodes, engine: engineUnderTest().id.name, log: 'error' };
  const running: RunningNode[] = [];
  async function dispose(): Promise<void> {
    await Promise.all(running.map((node) => node.shutdown()));
  }
  try {
    for (const [at, given] of configs.entries()) {
      const config = { ...common, id: at + 1, ...given } as NodeConfig;
      const node: RunningNode = await startNode(config);
      node.reloadFrom(() => config);
      running.push(node);
    }
    await Promise.all(running.map((node) => node.client.ready({ timeoutMs: 60_000 })));
  } catch (error) {
    await dispose();
    throw error;
  }
  return { urls, dispose };
}
