/**
 * One port for HTTP, clients and peers on Node; how long a request may take to arrive, how long idle connections are
 * kept, how large headers may be.
 */
import { createServer, type IncomingMessage, type RequestListener } from 'node:http';
import type { AddressInfo, Server as Listener } from 'node:net';
import type { Duplex } from 'node:stream';
import type { Api } from '../../api/app.ts';
import { formatHostPort } from '../../config/address.ts';
import { DEFAULT_LIMITS } from '../../config/limits.ts';
import { QuorliteError } from '../../wire/error.ts';
import {
  boundServer,
  closeWithin,
  explainBind,
  type ListenOptions,
  type NodeServer,
  nothingHere,
  requireSecrets,
} from '../servers/listening.ts';
import { offersWebSocket, type UpgradeOptions } from '../servers/upgrade-rules.ts';
import type { Tls } from '../tls/tls.ts';
import { type Connections, watchConnections } from './connections.ts';
import { ignoreUpgrade } from './ignore-upgrade.ts';
import { serveRequests } from './requests.ts';
import { createUpgradeHandler, refuseSocket, type UpgradeHandler } from './upgrade.ts';

/** Receiving a whole request, body included, milliseconds. */
const REQUEST_MS = 120_000;
/** An idle connection is kept a little longer than proxies usually do, so that they never meet a closed one. */
const KEEP_ALIVE_MS = 65_000;
const MAX_HEADER_BYTES = 16 * 1024;
/** So many clients may leave as much untaken as one may, before some of them are cut. */
const SLOW_CLIENTS = 8;

/** A port that takes TLS. It stands apart from `ListenOptions`, which programs without Node's types see. */
export interface Secured {
  readonly tls?: Tls | undefined;
}

const NO_API: Api = { fetch: async () => nothingHere(), answer: async () => nothingHere() };

/**
 * Binds the port. Rejects with `CONFIG_INVALID` when it is taken or not allowed, with the fix in the message.
 *
 * @example
 * const server = await listenNode({ host: '127.0.0.1', port: 4001, app, origins, secrets, onRaft, onStream });
 */
export async function listenNode(options: ListenOptions & Secured): Promise<NodeServer> {
  const { host, app = NO_API, secrets } = options;
  requireSecrets(host, secrets);
  return listenHttp(options, createUpgradeHandler(options), (clientOf) =>
    serveRequests(app, host, (incoming) => ({ client: clientOf(incoming) })),
  );
}

/** Binds a port with a node's defences against slow and broken clients, for whoever serves its requests and upgrades. */
export async function listenHttp(
  options: Omit<ListenOptions, keyof UpgradeOptions | 'app' | 'secrets'> &
    Secured &
    Pick<UpgradeOptions, 'onRaft'>,
  upgrades: UpgradeHandler,
  serve: (clientOf: Connections['clientOf']) => RequestListener,
): Promise<NodeServer> {
  const { host, port, tls, limits = DEFAULT_LIMITS } = options;
  const listener = serve((incoming) => connections.clientOf(incoming));
  const server = createServer(
    {
      // `watchConnections` does this without counting time in which the process stood still.
      headersTimeout: 0,
      requestTimeout: 0,
      keepAliveTimeout: KEEP_ALIVE_MS,
      maxHeaderSize: MAX_HEADER_BYTES,
    },
    tls?.doors.guard(listener) ?? listener,
  );
  const connections: Connections = watchConnections(server, {
    headersMs: limits.headersMs,
    requestMs: Math.max(REQUEST_MS, limits.headersMs),
    maxUntakenBytes: SLOW_CLIENTS * limits.maxClientBufferBytes,
    expired: refuseLate,
  });
  const hasPeers = options.onRaft !== undefined;
  const front = tls?.front(server, limits, hasPeers);
  const outer = front?.server ?? server;
  limitConnections(outer, limits.maxConnections, options.onFull);
  server.on('clientError', refuseGarbage);
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Uint8Array) => {
    if (!offersWebSocket(request.headers.upgrade)) {
      ignoreUpgrade(server, request, socket, head);
      return;
    }
    const refusal = tls?.doors.refuseUpgrade(request, hasPeers);
    if (!refusal && upgrades.handle(request, socket, head)) return;
    socket.on('error', () => {});
    refuseSocket(
      socket,
      refusal ?? new QuorliteError('NOT_FOUND', 'there is no WebSocket endpoint at this path'),
    );
  });
  await bind(outer, host, port);

  const close = (): Promise<void> =>
    closeWithin(limits.shutdownMs, upgrades, {
      stop: () =>
        new Promise<void>((resolve) => {
          outer.close(() => resolve());
          front?.drain();
          connections.drain();
        }),
      cut: () => (front ? front.cut() : server.closeAllConnections()),
    });
  return boundServer(host, (outer.address() as AddressInfo).port, close, tls ? 'https' : 'http');
}

/** Whoever is cut hears no reason, so the node has to tell. */
function limitConnections(server: Listener, most: number, onFull?: () => void): void {
  let full = false;
  server.maxConnections = most;
  server.on('connection', () => {
    full = false;
  });
  server.on('drop', () => {
    if (!full) onFull?.();
    full = true;
  });
}

function bind(server: Listener, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    function failed(error: NodeJS.ErrnoException): void {
      reject(explainBind(error, formatHostPort({ host, port })));
    }
    server.once('error', failed);
    // The clients of a node that died come all at once; whom the system drops tries again only after seconds.
    server.listen({ host, port, backlog: server.maxConnections }, () => {
      server.off('error', failed);
      resolve();
    });
  });
}

/** Headers or a body that do not come. */
function refuseLate(socket: Duplex): void {
  refuseSocket(socket, new QuorliteError('BAD_REQUEST', 'the request did not arrive in time'), 408);
}

/** What Node's parser refuses: garbage and oversized headers. */
function refuseGarbage(error: NodeJS.ErrnoException, socket: Duplex): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  socket.on('error', () => {});
  if (error.code === 'HPE_HEADER_OVERFLOW') {
    const message = `the headers exceed ${MAX_HEADER_BYTES} bytes`;
    refuseSocket(socket, new QuorliteError('BAD_REQUEST', message), 431);
  } else {
    refuseSocket(socket, new QuorliteError('BAD_REQUEST', 'the request is not valid HTTP'));
  }
}
