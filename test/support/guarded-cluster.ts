/**
 * Three in-process servers that require a token, each with its own data directory. Observer tests
 * follow them.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeConfig } from '../../src/config/node-config.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../src/runtime/servers/running-node.ts';
import { engineUnderTest } from './engine.ts';
import { freePorts } from './process-cluster.ts';

/** Grants every right except membership. */
export const TOKEN = 'the API secret of this suite';

/** A cluster whose nodes may be stopped one by one. */
export interface GuardedCluster {
  readonly urls: readonly string[];
  /** Indexed by node id minus one. */
  readonly nodes: RunningNode[];
  readonly directory: string;
  restart(id: number): Promise<void>;
  close(): Promise<void>;
}

/** Resolves when the cluster has a leader. `config` applies to all nodes. */
export async function startGuardedCluster(config: NodeConfig = {}): Promise<GuardedCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'quorlite-observed-'));
  const ports = await freePorts(3);
  const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
  const start = (id: number): Promise<RunningNode> =>
    startNode({
      id,
      nodes,
      dataDir: join(directory, String(id)),
      engine: engineUnderTest(),
      secretRaft: 'the Raft secret of this suite',
      secretApi: TOKEN,
      log: 'silent',
      ...config,
    });
  const started = await Promise.all([1, 2, 3].map(start));
  await started[0]!.client.ready();
  return {
    urls: Object.values(nodes),
    nodes: started,
    directory,
    async restart(id) {
      started[id - 1] = await start(id);
    },
    async close() {
      await Promise.all(started.map((node) => node.shutdown()));
      rmSync(directory, { recursive: true, force: true });
    },
  };
}
