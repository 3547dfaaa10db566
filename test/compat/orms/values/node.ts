/** One node in memory for a test file. */
import { afterAll, beforeAll } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import { connect } from '../../../../src/runtime/servers/connect.ts';

/** A remote client encodes its values, and an embedded one passes them on. */
export interface Clients {
  embedded: Client;
  remote: Client;
}

export function useClients(): Clients {
  const clients = {} as Clients;
  let node: Awaited<ReturnType<typeof startNode>>;
  beforeAll(async () => {
    node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
    Object.assign(clients, { embedded: node.client, remote: connect(node.url) });
  });
  afterAll(async () => {
    await clients.remote?.close();
    await node?.shutdown();
  });
  return clients;
}
