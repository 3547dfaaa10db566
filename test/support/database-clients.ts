/** Clients of virtual clusters whose URLs select a database. */
import type { Client } from '../../src/client/contract.ts';
import { type ConnectOptions, connect } from '../../src/runtime/connect.ts';
import { clientRuntime, type ServedCluster } from './virtual-clients.ts';
import { urlOf } from './virtual-cluster.ts';

/** The virtual network matches whole URLs, so each name needs a listener. */
export function serveDatabase(cluster: ServedCluster, name: string): void {
  for (const [id, server] of cluster.servers) {
    const url = `${urlOf(id).replace(/^http/, 'ws')}/databases/${name}/v1/stream`;
    cluster.opened(id).process.listen(url, (link, remote) => server.accept(link, remote, name));
  }
}

export function connectByUrl(
  cluster: ServedCluster,
  id: number,
  name: string,
  options: ConnectOptions = {},
): Client {
  const runtime = clientRuntime(
    cluster.world.createProcess(`client${cluster.world.processes.length}`),
  );
  return connect(`${urlOf(id)}/databases/${name}`, { runtime, ...options });
}

export function followerOf(cluster: ServedCluster): number {
  return (cluster.leader()!.id % 3) + 1;
}
