/**
 * The TCP listener in front of an HTTP server on a TLS port. It distinguishes TLS from plaintext by
 * the first byte, and limits the duration and number of pending handshakes. Timeouts are counted in
 * ticks; see `../node/connections.ts` for the reason.
 */
import type { Server as HttpServer } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import type { NodeLimits } from '../../config/limits.ts';
import type { TlsCredentials } from './certificates.ts';

/** The first byte of a TLS handshake. No HTTP method begins with it. */
const HANDSHAKE = 0x16;
const TICK_MS = 1_000;
/**
 * The share of `limits.maxConnections` that may be in a handshake. Beyond it, the oldest is
 * dropped.
 */
const HANDSHAKE_SHARE = 0.5;

export interface TlsListener {
  /** Listens in place of the HTTP server. */
  readonly server: Server;
  /** Destroys the connections that have not reached the HTTP server yet. */
  drain(): void;
  /** Destroys all connections. */
  destroyAll(): void;
}

export interface TlsListenerOptions {
  readonly limits: Pick<NodeLimits, 'headersMs' | 'maxConnections'>;
  /**
   * Whether to request a client certificate. It is checked later, when the request path is known.
   */
  readonly requestCert: boolean;
  credentials(): TlsCredentials;
}

/**
 * Passes connections to `http`. Plaintext connections are passed too, so that they get a readable
 * HTTP error.
 */
export function createTlsListener(
  http: HttpServer,
  { limits, requestCert: asks, credentials }: TlsListenerOptions,
): TlsListener {
  const open = new Set<Socket>();
  /**
   * Pending handshakes, oldest first. Keyed by address, the only thing that a socket shares with
   * the TLS socket that wraps it.
   */
  const handshakes = new Map<string, { readonly socket: Socket; ticks: number }>();
  /** New credentials get a new TLS server, so that no session from the old ones can be resumed. */
  const terminators = new WeakMap<TlsCredentials, Server>();

  function accept(socket: Socket): void {
    const name = addressesOf(socket);
    if (handshakes.size >= limits.maxConnections * HANDSHAKE_SHARE) {
      drop(handshakes.keys().next().value!);
    }
    drop(name);
    open.add(socket);
    handshakes.set(name, { socket, ticks: 0 });
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      open.delete(socket);
      if (handshakes.get(name)?.socket === socket) handshakes.delete(name);
    });
    socket.once('readable', () => sniff(socket));
  }

  function sniff(socket: Socket): void {
    const first: Buffer | null = socket.read();
    if (first === null || socket.destroyed) {
      socket.destroy();
      return;
    }
    socket.unshift(first);
    if (first[0] === HANDSHAKE) terminator().emit('connection', socket);
    else handOver(socket);
  }

  function terminator(): Server {
    const current = credentials();
    const known = terminators.get(current);
    if (known !== undefined) return known;
    const created = createTlsServer({
      ...current.own,
      ...(asks && { ca: [...current.ca], requestCert: true, rejectUnauthorized: false }),
      minVersion: 'TLSv1.2',
    });
    created.on('secureConnection', handOver);
    created.on('tlsClientError', (_, socket: TLSSocket) => socket.destroy());
    terminators.set(current, created);
    return created;
  }

  function handOver(socket: Socket): void {
    handshakes.delete(addressesOf(socket));
    http.emit('connection', socket);
  }

  function drop(name: string): void {
    handshakes.get(name)?.socket.destroy();
    handshakes.delete(name);
  }

  const server = createServer({ noDelay: true }, accept);
  // Deno destroys a connection after each response unless its HTTP server is listening.
  Object.defineProperty(http, 'listening', { get: () => server.listening });
  const timer = setInterval(() => {
    for (const [name, one] of handshakes) if (one.ticks++ * TICK_MS >= limits.headersMs) drop(name);
  }, TICK_MS);
  timer.unref();
  server.once('close', () => {
    clearInterval(timer);
    http.emit('close');
  });
  return {
    server,
    drain() {
      for (const name of handshakes.keys()) drop(name);
    },
    destroyAll() {
      for (const socket of open) socket.destroy();
    },
  };
}

function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
