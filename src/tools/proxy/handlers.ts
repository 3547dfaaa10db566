/**
 * The proxy's HTTP and WebSocket handlers. They serve `/livez` and `/readyz` locally, and never
 * forward the Raft endpoint.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { type Duplex, pipeline } from 'node:stream';
import { WebSocketServer } from 'ws';
import { MESSAGE_EXTRA_BYTES } from '../../api/stream/limits.ts';
import type { Logger } from '../../platform/logger.ts';
import { RAFT_SOCKET_OPTIONS } from '../../runtime/node/links.ts';
import { refuseSocket, type UpgradeHandler } from '../../runtime/node/upgrade.ts';
import { badRequest } from '../../util/error.ts';
import { STREAM_PATH } from '../../wire/stream/stream.ts';
import { clusterUnreachable, type ProxyContext } from './context.ts';
import { forward } from './http/forward.ts';
import { forwardedHeaders } from './http/headers.ts';
import { refuse } from './http/response.ts';
import { pathOf } from './http/routing.ts';
import { Relay } from './stream/relay.ts';
import type { Upstream } from './upstream/upstream.ts';

/** Paths of Hrana's WebSocket. An allowlist cannot be bypassed by another spelling of `/raft`. */
const TUNNELLED: ReadonlySet<string> = new Set(['', '/']);
/** Nodes normalize such paths, and would serve a different route than the one the proxy checked. */
const AMBIGUOUS_PATH = /^[^/]|^[^?]*([\\#]|\/(\.|%2e){1,2}([/?]|$))/i;

export function serveHttp(context: ProxyContext, logger: Logger): RequestListener {
  return (request, response) => {
    if (AMBIGUOUS_PATH.test(request.url!)) {
      const rule = 'the path must begin with / and must not contain \\, #, /./ or /../';
      refuse(response, badRequest(rule));
      return;
    }
    const path = pathOf(request);
    if (path === '/livez' || path === '/readyz') {
      sendHealth(response, path === '/livez' || context.pool.isReady, isPending(context, request));
      return;
    }
    function begin(): void {
      context.pendingCalls
        .track(request.headers.accept, forward(context, request, response))
        .catch((error) => failed(request, error, logger));
    }
    // Pipelined requests run serially. Otherwise they would overtake each other, and each use a
    // connection to a node.
    if (response.socket === null) response.once('socket', begin);
    else begin();
  };
}

export function serveUpgrades(context: ProxyContext, logger: Logger): UpgradeHandler {
  const maxPayload = context.limits.maxBodyBytes + MESSAGE_EXTRA_BYTES;
  const server = new WebSocketServer({ noServer: true, ...RAFT_SOCKET_OPTIONS, maxPayload });
  return {
    handle(request, socket, head) {
      if (AMBIGUOUS_PATH.test(request.url!)) return false;
      const path = pathOf(request);
      if (path !== STREAM_PATH && !TUNNELLED.has(path)) return false;
      context.traffic.webSockets++;
      socket.on('error', () => {}).once('close', () => context.traffic.webSockets--);
      if (path === STREAM_PATH) {
        server.handleUpgrade(request, socket, Buffer.from(head), (ws) => {
          new Relay(context, ws, request);
        });
        return true;
      }
      socket.unshift(head);
      tunnel(context, request, socket).catch((error) => failed(request, error, logger));
      return true;
    },
    close() {
      server.close();
      for (const leave of [...context.onShutdown]) leave();
    },
    terminate() {
      for (const ws of server.clients) ws.terminate();
    },
  };
}

/** A proxy without a ready node denies the request of a client that has other URLs, so that the client tries them. */
function isPending(
  { pool, pendingCalls }: ProxyContext,
  { headers }: IncomingMessage,
): boolean | undefined {
  return (
    pendingCalls.has(headers.accept) && (pool.isReady || !headers.accept!.includes('failover=1'))
  );
}

function sendHealth(response: ServerResponse, ok: boolean, pending: boolean | undefined): void {
  const headers = {
    'content-type': 'application/json',
    'cache-control': 'no-store',
    'access-control-allow-origin': '*',
  };
  const reasons = ok ? [] : [clusterUnreachable().message];
  response.writeHead(ok ? 200 : 503, headers).end(JSON.stringify({ ok, reasons, pending }));
}

function failed({ socket }: IncomingMessage, error: Error, logger: Logger): void {
  logger.error('request failed', { stack: error.stack });
  socket.destroy();
}

/**
 * Tunnels a Hrana WebSocket unchanged, offering the upgrade to each node until one responds, the
 * leader first. Bytes that the client sent after the request wait in `client`.
 */
async function tunnel(
  { pool, onShutdown }: ProxyContext,
  request: IncomingMessage,
  client: Duplex,
): Promise<void> {
  const cut = (): void => void client.destroy();
  onShutdown.add(cut);
  client.once('close', () => onShutdown.delete(cut));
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
  // The server's parser has rejected line breaks in all of these strings.
  const fields = Object.entries(headers).filter(([name]) => name !== 'content-length');
  const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`).join('');
  const head = `GET ${node.basePath}${request.url} HTTP/1.1\r\n${lines}\r\n`;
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
