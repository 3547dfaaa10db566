/** WebSocket upgrades on Node: `/raft` for peers, `/v1/stream` for clients, under the origin rules of the API. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { hranaOffer } from '../../api/hrana-offer.ts';
import { NODE_STOPPING } from '../../transport/contract.ts';
import { asQuorliteError, badRequest, type QuorliteError } from '../../util/error.ts';
import { problemHeaders, toProblem } from '../../wire/problem.ts';
import {
  type AcceptLink,
  admitUpgrade,
  type Endpoint,
  endpointAt,
  endpointsOf,
  negotiate,
  type UpgradeOptions,
} from '../servers/upgrade-rules.ts';
import { GOING_AWAY } from '../websocket.ts';
import { linkFromWebSocket, RAFT_SOCKET_OPTIONS } from './links.ts';

export interface UpgradeHandler {
  /**
   * Handles an upgrade request. Returns false and leaves the socket untouched if the path is not
   * the node's.
   */
  handle(request: IncomingMessage, socket: Duplex, head: Uint8Array): boolean;
  /** Refuses new upgrades and starts closing client sockets. */
  close(): void;
  /** Destroys the remaining sockets. */
  terminate(): void;
}

export function createUpgradeHandler(options: UpgradeOptions): UpgradeHandler {
  const { origins } = options;
  const endpoints = new Map<string, Endpoint & { readonly server: WebSocketServer }>();
  for (const [path, endpoint] of endpointsOf(options)) {
    const maxPayload = endpoint.messageBytes;
    const server = new WebSocketServer({
      noServer: true,
      ...RAFT_SOCKET_OPTIONS,
      maxPayload,
      handleProtocols,
    });
    server.on('wsClientError', (error, socket) => {
      refuseSocket(socket, badRequest(`invalid WebSocket handshake: ${error.message}`));
    });
    endpoints.set(path, { ...endpoint, server });
  }
  let closing = false;

  function handle(request: IncomingMessage, socket: Duplex, head: Uint8Array): boolean {
    const header = (name: string) => one(request.headers[name]);
    const endpoint = endpointAt(endpoints, pathOf(request.url ?? ''), header);
    if (endpoint === undefined) return false;
    const { server, offer } = endpoint;
    let accept: AcceptLink;
    // A socket error must not throw before the WebSocket has attached its own listeners.
    const ignore = () => {};
    socket.on('error', ignore);
    try {
      admitUpgrade(header, origins, closing);
      accept = negotiate(endpoint, header);
    } catch (error) {
      refuseSocket(socket, asQuorliteError(error, 'not-applied'));
      return true;
    }
    server.handleUpgrade(request, socket, Buffer.from(head), (ws) => {
      socket.off('error', ignore);
      const tcp = socket as Socket;
      const link = linkFromWebSocket(ws, tcp, offer !== undefined);
      link.listen(accept(link, `${tcp.remoteAddress}:${tcp.remotePort}`, offer));
    });
    return true;
  }

  return {
    handle,
    close() {
      closing = true;
      for (const { peers, server } of endpoints.values()) {
        if (!peers) for (const ws of server.clients) ws.close(GOING_AWAY, NODE_STOPPING);
      }
    },
    terminate() {
      for (const { server } of endpoints.values()) for (const ws of server.clients) ws.terminate();
    },
  };
}

/** Picks the best Hrana version, or otherwise the first subprotocol. */
function handleProtocols([first]: Set<string>, { headers }: IncomingMessage): string {
  return hranaOffer('', (name) => one(headers[name]))?.protocol ?? first!;
}

function pathOf(url: string): string {
  const end = url.indexOf('?');
  return end < 0 ? url : url.slice(0, end);
}

function one(header: string | string[] | undefined): string | null {
  return typeof header === 'string' ? header : null;
}

/** Writes a problem response to a raw socket and closes it. `status` overrides the error's own. */
export function refuseSocket(
  socket: Duplex,
  error: QuorliteError,
  status: number = error.status,
): void {
  if (socket.destroyed || !socket.writable) return;
  const body = JSON.stringify(toProblem(error, status));
  const headers = {
    ...problemHeaders(error),
    connection: 'close',
    'content-length': String(Buffer.byteLength(body)),
  };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  // An import of this module would also load Node's `fetch` and HTTP/2.
  const { STATUS_CODES } = process.getBuiltinModule('node:http');
  socket.once('finish', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\n${lines.join('')}\r\n${body}`,
  );
}
