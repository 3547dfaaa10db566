/**
 * Access control on a TLS port. Rejects plaintext requests, and peers or clients without a trusted
 * and allowed certificate.
 */
import { X509Certificate } from 'node:crypto';
import type { IncomingMessage, RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { hranaOffer } from '../../api/hrana-offer.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import type { Logger } from '../../platform/logger.ts';
import { QuorliteError } from '../../util/error.ts';
import { problemHeaders, toProblem } from '../../wire/problem.ts';
import { RAFT_PATH } from '../websocket.ts';
import { isAllowed, isMemberCertificate, namesOf } from './names.ts';

export type CallerKind = 'peers' | 'clients' | 'probes';

/** Kubernetes and load balancers request these paths without a client certificate. */
const PROBES: ReadonlySet<string> = new Set(['/livez', '/readyz']);

/** Each reason is logged at most once in this interval. */
const LOG_MS = 60_000;

export function needsCertificate(config: ResolvedTls, kind: CallerKind): boolean {
  return kind !== 'probes' && (config[kind].length > 0 || (kind === 'peers' && config.auto));
}

export class ClientAuth {
  readonly #config: ResolvedTls;
  readonly #logger: Logger | undefined;
  /** Caches each connection's certificate, or the reason why it has none. */
  readonly #presented = new WeakMap<Socket, X509Certificate | string>();
  /** The open connections of clients that were admitted with a certificate of a built-in CA. */
  readonly #builtIn = new Map<Socket, X509Certificate>();
  readonly #logged = new Set<string>();
  #loggedSince = 0;

  constructor(config: ResolvedTls, logger: Logger | undefined) {
    this.#config = config;
    this.#logger = logger;
  }

  /** Wraps `serve` so that it receives only admitted requests. */
  guard(serve: RequestListener): RequestListener {
    return (request, response) => {
      const kind = PROBES.has(request.url ?? '') ? 'probes' : 'clients';
      const error = this.#refusal(request.socket, kind);
      if (error === null) return serve(request, response);
      response.writeHead(error.status, { ...problemHeaders(error), connection: 'close' });
      response.end(JSON.stringify(toProblem(error)));
    };
  }

  /**
   * The error that rejects a WebSocket upgrade, or null. `hasPeers`: the port serves the Raft
   * endpoint.
   */
  refuseUpgrade(
    { socket, headers, url = '' }: IncomingMessage,
    hasPeers: boolean,
  ): QuorliteError | null {
    const path = url.split('?')[0]!;
    // A Hrana path ends with an arbitrary database name, which may look like the Raft path.
    const isHrana = hranaOffer(path, (name) => String(headers[name] ?? '')) !== undefined;
    const isPeer = hasPeers && path.endsWith(RAFT_PATH) && !isHrana;
    return this.#refusal(socket, isPeer ? 'peers' : 'clients');
  }

  /** Disconnects the clients whose built-in CA is not among `ca`. The transport checks the secrets of peers. */
  closeUntrusted(ca: readonly string[]): void {
    const keys = ca.map((pem) => new X509Certificate(pem).publicKey);
    for (const [socket, certificate] of this.#builtIn)
      if (!keys.some((key) => certificate.verify(key))) socket.destroy();
  }

  #track(socket: Socket, certificate: X509Certificate): void {
    if (this.#builtIn.has(socket) || socket.destroyed || !isMemberCertificate(certificate)) return;
    this.#builtIn.set(socket, certificate);
    socket.once('close', () => this.#builtIn.delete(socket));
  }

  #refusal(socket: Socket, kind: CallerKind): QuorliteError | null {
    const error = this.#check(socket as TLSSocket, kind);
    if (error !== null) this.#logRefusal(socket, kind, error);
    return error;
  }

  #check(socket: TLSSocket, kind: CallerKind): QuorliteError | null {
    const config = this.#config;
    if (!socket.encrypted) {
      if (config.allowPlain) return null;
      return new QuorliteError('NOT_SUPPORTED', 'this port requires TLS', {
        hint: 'use an https:// URL',
      });
    }
    if (kind === 'probes' || !needsCertificate(config, kind)) return null;
    const presented = this.#presented.get(socket) ?? certificateOf(socket);
    this.#presented.set(socket, presented);
    if (typeof presented !== 'string' && isAllowed(presented, config[kind])) {
      if (kind === 'clients') this.#track(socket, presented);
      return null;
    }
    const reason =
      typeof presented === 'string' ? presented : `${namesOf(presented)} is not in tls.${kind}`;
    return new QuorliteError('FORBIDDEN', `${kind} must present a certificate: ${reason}`, {
      hint:
        config[kind].length > 0
          ? `set tls.cert and tls.key to a certificate that the node's tls.ca and tls.${kind} allow`
          : 'set tls = "auto" and the same secret on all nodes',
    });
  }

  #logRefusal(socket: Socket, kind: CallerKind, { message: reason }: QuorliteError): void {
    if (performance.now() - this.#loggedSince > LOG_MS) {
      this.#logged.clear();
      this.#loggedSince = performance.now();
    }
    if (this.#logged.has(kind + reason)) return;
    this.#logged.add(kind + reason);
    this.#logger?.warn('a connection was refused', {
      from: `${socket.remoteAddress}`,
      door: kind,
      reason,
    });
  }
}

/**
 * The caller's verified certificate, or the reason why there is none. A resumed session can be
 * `authorized` without a certificate.
 */
function certificateOf(socket: TLSSocket): X509Certificate | string {
  const raw = socket.getPeerCertificate()?.raw;
  if (!raw) return 'none was presented';
  if (!socket.authorized)
    return `the presented certificate is not trusted (${socket.authorizationError})`;
  return new X509Certificate(raw);
}
