/**
 * What stands before an HTTP server on a port with TLS: it tells handshakes from plain requests by their first byte, and cuts
 * those that take too long or are too many. Time counts in ticks, for the reason that `../node/connections.ts` gives.
 */
import type { Server as HttpServer } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { createServer as createTlsServer, type TLSSocket } from 'node:tls';
import type { NodeLimits } from '../../config/limits.ts';
import type { Material } from './certificates.ts';

/** The first byte of a TLS handshake; no HTTP method begins with it. */
const HANDSHAKE = 0x16;
const TICK_MS = 1_000;
/** The part of `limits.maxConnections` that may be in a handshake; beyond it the oldest one goes. */
const UNFINISHED_SHARE = 0.5;

/** A port with TLS. */
export interface Front {
  /** What listens, instead of the HTTP server. */
  readonly server: Server;
  /** Cuts connections that have not reached the HTTP server yet. */
  drain(): void;
  /** Cuts all of them. */
  cut(): void;
}

/** What a front needs. */
export interface FrontOptions {
  readonly limits: Pick<NodeLimits, 'headersMs' | 'maxConnections'>;
  /** Whether callers are asked for a certificate. What they show is judged when their path is known. */
  readonly asks: boolean;
  material(): Material;
}

/** Hands connections to `http`, plain ones too: those are refused there, in words that their senders can read. */
export function createFront(http: HttpServer, { limits, asks, material }: FrontOptions): Front {
  const open = new Set<Socket>();
  /** By their addresses, which is all that a socket and the TLS socket over it share; oldest first. */
  const unfinished = new Map<string, { readonly socket: Socket; ticks: number }>();
  /** A new server for new certificates, so that no session of the old ones is resumed. */
  const terminators = new WeakMap<Material, Server>();

  function accept(socket: Socket): void {
    const name = addressesOf(socket);
    if (unfinished.size >= limits.maxConnections * UNFINISHED_SHARE) {
      drop(unfinished.keys().next().value!);
    }
    drop(name);
    open.add(socket);
    unfinished.set(name, { socket, ticks: 0 });
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      open.delete(socket);
      if (unfinished.get(name)?.socket === socket) unfinished.delete(name);
    });
    socket.once('readable', () => sort(socket));
  }

  function sort(socket: Socket): void {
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
    const current = material();
    const known = terminators.get(current);
    if (known !== undefined) return known;
    const made = createTlsServer({
      ...current.own,
      ...(asks && { ca: [...current.ca], requestCert: true, rejectUnauthorized: false }),
      minVersion: 'TLSv1.2',
    });
    made.on('secureConnection', handOver);
    made.on('tlsClientError', (_, socket: TLSSocket) => socket.destroy());
    terminators.set(current, made);
    return made;
  }

  function handOver(socket: Socket): void {
    unfinished.delete(addressesOf(socket));
    http.emit('connection', socket);
  }

  function drop(name: string): void {
    unfinished.get(name)?.socket.destroy();
    unfinished.delete(name);
  }

  const server = createServer({ noDelay: true }, accept);
  const timer = setInterval(() => {
    for (const [name, one] of unfinished) if (one.ticks++ * TICK_MS >= limits.headersMs) drop(name);
  }, TICK_MS);
  timer.unref();
  server.once('close', () => {
    clearInterval(timer);
    http.emit('close');
  });
  return {
    server,
    drain() {
      for (const name of unfinished.keys()) drop(name);
    },
    cut() {
      for (const socket of open) socket.destroy();
    },
  };
}

function addressesOf({ localAddress, remoteAddress, remotePort }: Socket): string {
  return `${localAddress} ${remoteAddress} ${remotePort}`;
}
