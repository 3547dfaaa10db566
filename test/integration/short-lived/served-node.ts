import { onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import * as StreamFrame from '../../../src/wire/stream/frames.ts';
import { readQuery } from '../../../src/wire/stream/requests.ts';
import { readFrames } from '../../../src/wire/stream/stream.ts';
import { SECRET } from '../../support/access.ts';
import { MockBinding } from '../../support/mock-binding.ts';

export const INSERT = 'INSERT INTO t VALUES (?)';

export interface ServedNode {
  readonly node: RunningNode;
  readonly admin: Client;
  readonly binding: MockBinding;
  /** The values in the table `t`, in the order of their inserts. */
  values(): Promise<unknown[]>;
}

/** A node for one test, behind a binding. */
export async function servedNode(config: NodeConfig = {}): Promise<ServedNode> {
  const node = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    log: 'silent',
    secretApi: SECRET,
    ...config,
  });
  onTestFinished(() => node.shutdown());
  await node.client.execute('CREATE TABLE IF NOT EXISTS t (a)');
  return {
    node,
    admin: node.client,
    binding: new MockBinding(node, { token: SECRET }),
    values: () => node.client.queryColumn('SELECT a FROM t ORDER BY rowid'),
  };
}

/** `OK`, or the code and the outcome of the error. */
export function endOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'OK',
    (error) => `${error.code} ${error.outcome}`,
  );
}

/** Collects the `minIndex` of each later read through the binding. */
export function recordMinIndexes({ binding, node }: ServedNode): number[] {
  const asked: number[] = [];
  binding.node = {
    async fetch(request) {
      readFrames(new Uint8Array(await request.clone().arrayBuffer()), {
        frame(type, _request, input, end) {
          if (type === StreamFrame.query) asked.push(readQuery(input, end).minIndex);
        },
      });
      return node.fetch(request);
    },
  };
  return asked;
}
