/**
 * The proxy's HTTP and WebSocket handlers. They serve `/livez` and `/readyz` locally, and never
 * forward the Raft endpoint.
 */
import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import { WebSocketServer } from 'ws';
import { MESSAGE_EXTRA_BYTES } from '../api/stream/limits.ts';
import { RAFT_SOCKET_OPTIONS } from '../runtime/node/links.ts';
import type { UpgradeHandler } from '../runtime/node/upgrade.ts';
import type { Logger } from '../telemetry/logger.ts';
import { QuorliteError } from '../wire/error.ts';
import { STREAM_PATH } from '../wire/stream.ts';
import { clusterUnreachable, type ProxyContext } from './context.ts';
import { forward } from './http/forward.ts';
import { refuse } from './http/response.ts';
import { pathOf } from './http/routing.ts';
import { tunnel } from './http/tunnel.ts';
import { Relay } from './stream/relay.ts';

/** Paths of Hrana's WebSocket. An allowlist cannot be bypassed by another spelling of `/raft`. */
const TUNNELLED: ReadonlySet<string> = new Set(['', '/']);
/** Nodes normalize such paths, and would serve a different route than the one the proxy checked. */
const AMBIGUOUS_PATH = /^[^/]|^[^?]*([\\#]|\/(\.|%2e){1,2}([/?]|$))/i;

export function serveHttp(context: ProxyContext, logger: Logger): RequestListener {
  return (request, response) => {
    if (AMBIGUOUS_PATH.test(request.url!)) {
      const rule = 'the path must begin with / and must not contain \\, #, /./ or /../';
      refuse(response, new QuorliteError('BAD_REQUEST', rule));
      return;
    }
    const path = pathOf(request);
    if (path === '/livez' || path === '/readyz') {
      sendHealth(response, path === '/livez' || context.pool.isReady);
      return;
    }
    function begin(): void {
      forward(context, request, response).catch((error) => failed(request, error, logger));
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

function sendHealth(response: ServerResponse, ok: boolean): void {
  const headers = { 'content-type': 'application/json', 'cache-control': 'no-store' };
  const reasons = ok ? [] : [clusterUnreachable().message];
  response.writeHead(ok ? 200 : 503, headers).end(JSON.stringify({ ok, reasons }));
}

function failed({ socket }: IncomingMessage, error: Error, logger: Logger): void {
  logger.error('request failed', { stack: error.stack });
  socket.destroy();
}
