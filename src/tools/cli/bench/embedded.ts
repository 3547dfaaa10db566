/** The cluster of `quorlite bench --embedded`: an in-process leader and child followers. */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { environmentLayer } from '../../../config/layers.ts';
import type { NodeConfig } from '../../../config/node-config.ts';
import { ProcessLog } from '../../../runtime/servers/process-log.ts';
import type { RunningNode } from '../../../runtime/servers/running-node.ts';
import { loadStartNode } from '../../../runtime/servers/select-runtime.ts';
import { temporaryDirectory } from '../../../runtime/servers/system.ts';
import { QuorliteError } from '../../../util/error.ts';
import { type ChildNode, startChild } from '../dev/child.ts';
import { freePorts } from '../dev/ports.ts';
import type { Output } from '../output.ts';

const EMBEDDED_ID = 1;
const NODES = 3;

export interface EmbeddedCluster {
  readonly node: RunningNode;
  /** Stops everything and removes the data. */
  close(): Promise<void>;
}

export interface EmbeddedOptions {
  readonly sync: NodeConfig['sync'];
  /** Parent of the data directory. Default: the system's temporary directory. */
  readonly parent: string | undefined;
  readonly output: Output;
  /** The variables with the encryption keys. */
  readonly keys: NodeJS.ProcessEnv;
}

/** Resolves when the node in this process is the leader. */
export async function startEmbedded(options: EmbeddedOptions): Promise<EmbeddedCluster> {
  const { sync = 'durable', parent = temporaryDirectory(), output } = options;
  const folder = await mkdtemp(join(parent, 'quorlite-bench-'));
  const urls = (await freePorts(NODES)).map((port) => `http://127.0.0.1:${port}`);
  const nodes = Object.fromEntries(urls.map((url, i) => [i + 1, url]));
  const list = urls.map((url, i) => `${i + 1}=${url}`).join(',');
  const children = urls.slice(1).map((_, i) => {
    const id = String(i + 2);
    const own = ['--id', id, '--nodes', list, '--data-dir', join(folder, `node-${id}`)];
    const args = ['serve', '--config', 'none', ...own, '--sync', sync, '--log', 'warn,pretty'];
    return startChild(args, Number(id), output, options.keys);
  });
  const startNode = await loadStartNode();
  let node: RunningNode | null = null;
  async function close(): Promise<void> {
    await node?.shutdown();
    for (const child of children) child.stop();
    await Promise.all(children.map((child) => child.ended));
    await rm(folder, { recursive: true, force: true });
  }
  try {
    node = await startNode({
      id: EMBEDDED_ID,
      nodes,
      sync,
      dataDir: join(folder, 'node-1'),
      ...environmentLayer(options.keys).values,
      log: new ProcessLog({ log: 'warn', logFormat: null }, { node: EMBEDDED_ID }),
    });
    await Promise.race([becomeLeader(node), ...children.map(rejectOnExit)]);
    return { node, close };
  } catch (error) {
    await close();
    throw error;
  }
}

async function becomeLeader({ client }: RunningNode): Promise<void> {
  await client.ready();
  if ((await client.cluster.status()).leader !== EMBEDDED_ID)
    await client.cluster.transfer(EMBEDDED_ID);
}

async function rejectOnExit(child: ChildNode): Promise<never> {
  const end = await child.ended;
  throw new QuorliteError('NOT_READY', `node ${child.id} exited (${end})`);
}
