/** WebSockets of other protocols, such as Hrana, go through the proxy byte for byte, to the node that leads when they open. */
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { type Duplex, pipeline } from 'node:stream';
import { refuseSocket } from '../../runtime/node/upgrade.ts';
import type { Upstream } from '../cluster/upstream.ts';
import { clusterAway, type ProxyContext } from '../context.ts';
import { endToEnd, forwardedHeaders } from './headers.ts';

/** Offers an upgrade to one node after the other, until one answers. What the caller sent behind it waits in `client`. */
export async function tunnel(
  context: ProxyContext,
  request: IncomingMessage,
  client: Duplex,
): Promise<void> {
  const tried = new Set<Upstream>();
  while (!client.destroyed) {
    const node = context.pool.choose('leader', tried);
    if (node === null) break;
    tried.add(node);
    if (await offer(context, node, request, client)) return;
  }
  refuseSocket(client, clusterAway());
}

function offer(
  { lasting }: ProxyContext,
  node: Upstream,
  request: IncomingMessage,
  client: Duplex,
): Promise<boolean> {
  const headers = { ...upgradeHeaders(request), connection: 'Upgrade', upgrade: 'websocket' };
  const outgoing = node.request('GET', request.url!, headers);
  const cut = (): void => void client.destroy();
  node.users.add(cut);
  lasting.add(cut);
  client.once('close', () => {
    node.users.delete(cut);
    lasting.delete(cut);
    outgoing.destroy();
  });
  return new Promise((resolve) => {
    outgoing.on('error', () => {
      node.users.delete(cut);
      resolve(false);
    });
    outgoing.on('response', (answer) => {
      client.write(headOf(answer, { ...endToEnd(answer), connection: 'close' }));
      pipeline(answer, client, cut);
      resolve(true);
    });
    outgoing.on('upgrade', (answer, socket, head) => {
      socket.setTimeout(0);
      client.write(Buffer.concat([headOf(answer, answer.headers), head]));
      pipeline(client, socket, () => {});
      pipeline(socket, client, cut);
      resolve(true);
    });
    outgoing.end();
  });
}

/** The headers with which an upgrade goes to a node: it has no body, whatever it says. */
export function upgradeHeaders(request: IncomingMessage): OutgoingHttpHeaders {
  const headers = forwardedHeaders(request);
  delete headers['content-length'];
  delete headers['transfer-encoding'];
  return headers;
}

function headOf(
  { statusCode, statusMessage }: IncomingMessage,
  headers: OutgoingHttpHeaders,
): Buffer {
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  return Buffer.from(`HTTP/1.1 ${statusCode} ${statusMessage}\r\n${lines.join('')}\r\n`, 'latin1');
}
