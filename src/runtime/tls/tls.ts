/** The TLS state of one process, shared by its listeners and its outgoing connections. */

import { X509Certificate } from 'node:crypto';
import type { Server as HttpServer } from 'node:http';
import { Agent } from 'node:https';
import { setTimeout } from 'node:timers/promises';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { addressOfUrl } from '../../config/address.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import { requireNetPermission } from '../../util/permissions.ts';
import { type CertificateOwner, Certificates } from './certificates.ts';
import { ClientAuth, needsCertificate } from './client-auth.ts';
import { requestOver } from './fetch.ts';
import { createTlsListener, type TlsListener, type TlsListenerOptions } from './listener.ts';
import { isAllowed, isMemberCertificate, namesOf } from './names.ts';
import { Pins } from './pins.ts';

/**
 * Certificate files are polled, because file watchers miss swapped symlinks, which Kubernetes uses.
 */
const POLL_MS = 2_000;
/** A dial then uses the previous certificates, because reading files needs the runtime's thread pool. */
const RELOAD_WAIT_MS = 1_000;

/** For `tls.connect`, `https.request` and `ws`. */
export interface DialOptions {
  readonly ca?: string[];
  readonly cert?: string;
  readonly key?: string;
  readonly rejectUnauthorized: true;
  checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined;
}

/** Loads or issues the certificates. The result needs no closing. Rejects with `CONFIG_INVALID`. */
export async function openTls(config: ResolvedTls, owner: CertificateOwner = {}): Promise<Tls> {
  return new Tls(config, await Certificates.open(config, owner), owner);
}

export class Tls {
  readonly certificates: Certificates;
  readonly auth: ClientAuth;
  readonly #config: ResolvedTls;
  readonly #pins: Pins;
  /** Not shared, because connections verified under other settings must not be reused. */
  readonly #agent = new Agent({ keepAlive: true, timeout: 30_000, maxCachedSessions: 0 });
  #polledAt = performance.now();

  constructor(config: ResolvedTls, certificates: Certificates, { logger }: CertificateOwner) {
    this.certificates = certificates;
    this.#config = config;
    this.#pins = new Pins(config.fingerprint);
    this.auth = new ClientAuth(config, logger);
    certificates.changed = () => this.auth.closeUntrusted(certificates.current.ca);
  }

  /** Reloads changed files now. Never rejects. */
  reload(): Promise<void> {
    this.#polledAt = performance.now();
    return this.certificates.reload();
  }

  /**
   * Creates the listener for `http`, which must check every request with `auth`. Certificates are
   * polled while it listens.
   */
  createListener(
    http: HttpServer,
    limits: TlsListenerOptions['limits'],
    hasPeers: boolean,
  ): TlsListener {
    const config = this.#config;
    const listener = createTlsListener(http, {
      limits,
      requestCert:
        needsCertificate(config, 'clients') || (hasPeers && needsCertificate(config, 'peers')),
      credentials: () => this.certificates.current,
    });
    listener.server.once('listening', () => {
      const timer = setInterval(() => void this.reload(), POLL_MS);
      timer.unref();
      listener.server.once('close', () => clearInterval(timer));
    });
    return listener;
  }

  /**
   * The URL to dial for `url`. The membership may still hold a plaintext URL, which must not
   * disable encryption.
   */
  secureUrl(url: string): string {
    if (this.#config.allowPlain || !isPlain(url)) return url;
    const secure = new URL(url.replace(':', 's:'));
    secure.port = String(addressOfUrl(url).port);
    return secure.href;
  }

  /** Rejects if a pinned CA is still unknown and `url` does not present it, or if Deno does not allow `url`. */
  async optionsFor(url: string, signal?: AbortSignal): Promise<DialOptions> {
    requireNetPermission(this.secureUrl(url));
    if (performance.now() - this.#polledAt > 2 * POLL_MS)
      await Promise.race([this.reload(), setTimeout(RELOAD_WAIT_MS, null, { ref: false })]);
    const { fingerprint, peers } = this.#config;
    const { own, ca: configured } = this.certificates.current;
    const ca = [...configured];
    if (!isPlain(this.secureUrl(url))) {
      ca.push(...(await this.#pins.authorities(this.secureUrl(url), signal)));
      // Without `ca`, the runtime would trust every public authority.
      if (ca.length === 0 && fingerprint.length > 0) {
        throw new Error('its certificate was not issued by the CA with the pinned fingerprint');
      }
    }
    return {
      ...own,
      ...(ca.length > 0 && { ca }),
      rejectUnauthorized: true,
      checkServerIdentity: (host, presented) => checkIdentity(host, presented, peers),
    };
  }

  /** Like `fetch`, but does not follow redirects. */
  readonly fetch: typeof fetch = async (input, init) => {
    const request = new Request(input, init);
    // `request.signal` stops following the caller's signal once the request is garbage-collected.
    const signal = init?.signal ?? request.signal;
    const url = this.secureUrl(request.url);
    const options = await this.optionsFor(url, signal);
    return requestOver(url, request, signal, { ...options, agent: this.#agent });
  };
}

function isPlain(url: string): boolean {
  return /^(http|ws):/i.test(url);
}

/**
 * Runs after chain verification. `tls.peers` applies in both directions: a node that may not
 * connect must not get in by being dialed.
 */
function checkIdentity(
  host: string,
  presented: PeerCertificate,
  peers: readonly string[],
): Error | undefined {
  const certificate = new X509Certificate(presented.raw);
  if (isMemberCertificate(certificate)) return undefined;
  if (peers.length === 0 || isAllowed(certificate, peers))
    return checkServerIdentity(host, presented);
  return new Error(`its certificate for ${namesOf(certificate)} is not in tls.peers`);
}
