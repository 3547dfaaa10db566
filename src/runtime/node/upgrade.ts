/** WebSocket upgrades on Node: `/raft` for peers, `/v1/stream` for clients, under the origin rules of the API. */

import { type IncomingMessage, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocketServer } from 'ws';
import { hranaOffer, requireVersion } from '../../api/hrana/offer.ts';
import { problemHeaders, toProblem } from '../../api/problem.ts';
import { STOPS } from '../../transport/contract.ts';
import { asQuorliteError, QuorliteError } from '../../wire/error.ts';
import { GOING_AWAY } from '../close-frame.ts';
import {
  admitUpgrade,
  type Endpoint,
  endpointAt,
  endpointsOf,
  type UpgradeOptions,
} from '../servers/upgrade-rules.ts';
import { linkFromWebSocket, RAFT_SOCKET_OPTIONS } from './links.ts';

/** Upgrades of one node. */
export interface UpgradeHandler {
  /**
   * Takes an upgrade request. False, with the socket untouched, when its path is none of ours: an existing server may
   * then do with it what it likes.
   */
  handle(request: IncomingMessage, socket: Duplex, head: Uint8Array): boolean;
  /** Refuses new upgrades and asks the sockets of clients to close. */
  close(): void;
  /** Cuts what is still open. */
  terminate(): void;
}

/** Makes the handler. */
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
      refuseSocket(
        socket,
        new QuorliteError('BAD_REQUEST', `invalid WebSocket handshake: ${error.message}`),
      );
    });
    endpoints.set(path, { ...endpoint, server });
  }
  let closing = false;

  function handle(request: IncomingMessage, socket: Duplex, head: Uint8Array): boolean {
    const header = (name: string) => one(request.headers[name]);
    const endpoint = endpointAt(endpoints, pathOf(request.url ?? ''), header);
    if (endpoint === undefined) return false;
    const { server, accept, offer } = endpoint;
    // Until the WebSocket has listeners of its own, a broken connection must not throw.
    const ignore = () => {};
    socket.on('error', ignore);
    try {
      admitUpgrade(header, origins, closing);
      requireVersion(offer);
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
        if (!peers) for (const ws of server.clients) ws.close(GOING_AWAY, STOPS);
      }
    },
    terminate() {
      for (const { server } of endpoints.values()) for (const ws of server.clients) ws.terminate();
    },
  };
}

/** The best version of Hrana; of other subprotocols the first. */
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

/** Answers on a bare socket with a problem, then closes it. `status` where the code's own does not fit. */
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
  socket.once('finish', () => socket.destroy());
  socket.end(
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? 'Error'}\r\n${lines.join('')}\r\n${body}`,
  );
}
