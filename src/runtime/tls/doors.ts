/** Who is refused at a port with TLS: plain requests, and peers or clients without a certificate that is trusted and named. */
import { X509Certificate } from 'node:crypto';
import type { IncomingMessage, RequestListener } from 'node:http';
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { hranaOffer } from '../../api/hrana/offer.ts';
import { problemHeaders, toProblem } from '../../api/problem.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import type { Logger } from '../../telemetry/logger.ts';
import { QuorliteError } from '../../wire/error.ts';
import { RAFT_PATH } from '../raft-endpoint.ts';
import { isNamed, namesOf } from './names.ts';

/** What a request wants: to be a peer, to be a client, or only to know whether the node lives. */
export type Door = 'peers' | 'clients' | 'probes';

/** Kubernetes and load balancers have no certificate to ask these with. */
const PROBES: ReadonlySet<string> = new Set(['/livez', '/readyz']);

/** A reason is logged at most once in so many milliseconds. */
const LOG_MS = 60_000;

/** Whether a certificate is needed at a door. */
export function needsCertificate(config: ResolvedTls, door: Door): boolean {
  return door !== 'probes' && (config[door].length > 0 || (door === 'peers' && config.auto));
}

/** The doors of one process. */
export class Doors {
  readonly #config: ResolvedTls;
  readonly #logger: Logger | undefined;
  /** A certificate is read once, however many requests its connection carries. */
  readonly #shown = new WeakMap<Socket, X509Certificate | string>();
  readonly #told = new Set<string>();
  #toldSince = 0;

  constructor(config: ResolvedTls, logger: Logger | undefined) {
    this.#config = config;
    this.#logger = logger;
  }

  /** `serve`, for the requests that may pass. */
  guard(serve: RequestListener): RequestListener {
    return (request, response) => {
      const door = PROBES.has(request.url ?? '') ? 'probes' : 'clients';
      const error = this.#refusal(request.socket, door);
      if (error === null) return serve(request, response);
      response.writeHead(error.status, { ...problemHeaders(error), connection: 'close' });
      response.end(JSON.stringify(toProblem(error)));
    };
  }

  /** What a WebSocket is refused with, or null. `hasPeers`: whether its port has the endpoint for them. */
  refuseUpgrade(
    { socket, headers, url = '' }: IncomingMessage,
    hasPeers: boolean,
  ): QuorliteError | null {
    const path = url.split('?')[0]!;
    // Hrana's path ends with the name of a database, which may be any.
    const isHrana = hranaOffer(path, (name) => String(headers[name] ?? '')) !== undefined;
    const isPeer = hasPeers && path.endsWith(RAFT_PATH) && !isHrana;
    return this.#refusal(socket, isPeer ? 'peers' : 'clients');
  }

  #refusal(socket: Socket, door: Door): QuorliteError | null {
    const error = this.#judge(socket as TLSSocket, door);
    if (error !== null) this.#tell(socket, door, error);
    return error;
  }

  #judge(socket: TLSSocket, door: Door): QuorliteError | null {
    const config = this.#config;
    if (!socket.encrypted) {
      if (config.allowPlain) return null;
      return new QuorliteError('NOT_SUPPORTED', 'this port requires TLS', {
        hint: 'use an https:// URL',
      });
    }
    if (door === 'probes' || !needsCertificate(config, door)) return null;
    const shown = this.#shown.get(socket) ?? certificateOf(socket);
    this.#shown.set(socket, shown);
    if (typeof shown !== 'string' && isNamed(shown, config[door])) return null;
    const reason = typeof shown === 'string' ? shown : `${namesOf(shown)} is not in tls.${door}`;
    return new QuorliteError('FORBIDDEN', `${door} must present a certificate: ${reason}`, {
      hint:
        config[door].length > 0
          ? `set tls.cert and tls.key to a certificate that the node's tls.ca and tls.${door} allow`
          : 'set tls = "auto" and the same secret on all nodes',
    });
  }

  #tell(socket: Socket, door: Door, { message: reason }: QuorliteError): void {
    if (performance.now() - this.#toldSince > LOG_MS) {
      this.#told.clear();
      this.#toldSince = performance.now();
    }
    if (this.#told.has(door + reason)) return;
    this.#told.add(door + reason);
    this.#logger?.warn('a connection was refused', {
      from: `${socket.remoteAddress}`,
      door,
      reason,
    });
  }
}

/** The caller's verified certificate, or why there is none. A resumed session may count as authorized without any. */
function certificateOf(socket: TLSSocket): X509Certificate | string {
  const raw = socket.getPeerCertificate()?.raw;
  if (!raw) return 'none was presented';
  if (!socket.authorized)
    return `the presented certificate is not trusted (${socket.authorizationError})`;
  return new X509Certificate(raw);
}
