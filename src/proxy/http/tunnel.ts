/** Tunnels Hrana's WebSockets unchanged to the node that leads when they open. */
import type { IncomingMessage } from 'node:http';
import { type Duplex, pipeline } from 'node:stream';
import { refuseSocket } from '../../runtime/node/upgrade.ts';
import { clusterUnreachable, type ProxyContext } from '../context.ts';
import { headOf } from '../upstream/connection.ts';
import type { Upstream } from '../upstream/upstream.ts';
import { forwardedHeaders } from './headers.ts';

/**
 * Offers the upgrade to each node until one responds. Bytes that the client sent after the request
 * wait in `client`.
 */
export async function tunnel(
  { pool, onShutdown: lasting }: ProxyContext,
  request: IncomingMessage,
  client: Duplex,
): Promise<void> {
  const cut = (): void => void client.destroy();
  lasting.add(cut);
  client.once('close', () => lasting.delete(cut));
  const tried = new Set<Upstream>();
  while (!client.destroyed) {
    const node = pool.choose('leader', tried);
    if (node === null) break;
    tried.add(node);
    if (await offer(node, request, client)) return;
  }
  refuseSocket(client, clusterUnreachable());
}

function offer(node: Upstream, request: IncomingMessage, client: Duplex): Promise<boolean> {
  const headers = { ...forwardedHeaders(request), connection: 'Upgrade', upgrade: 'websocket' };
  const head = headOf({ method: 'GET', target: node.basePath + request.url, headers });
  const socket = node.connect(() => socket.write(head, 'latin1'));
  const cut = (): void => void socket.destroy();
  node.inFlight.add(cut);
  client.once('close', cut);
  return new Promise((resolve) => {
    socket.on('error', cut).once('close', () => {
      node.inFlight.delete(cut);
      resolve(false);
    });
    socket.once('data', (first: Buffer) => {
      client.write(first);
      pipeline(socket, client, () => client.destroy());
      // After a refused upgrade, the node would read the client's bytes as requests that the proxy
      // has not checked.
      if (first.toString('latin1', 0, 13) === 'HTTP/1.1 101 ') client.pipe(socket);
      else socket.end();
      resolve(true);
    });
  });
}
