/** TLS of one process, for its ports and for what it dials, and how often changed certificates are looked for. */
import { X509Certificate } from 'node:crypto';
import type { Server as HttpServer } from 'node:http';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { addressOfUrl } from '../../config/address.ts';
import type { ResolvedTls } from '../../config/tls-config.ts';
import { Certificates, type Holder } from './certificates.ts';
import { Doors, needsCertificate } from './doors.ts';
import { createFront, type Front, type FrontOptions } from './front.ts';
import { isNamed, isOfMember, namesOf } from './names.ts';
import { Pins } from './pins.ts';
import { createAgent, requestOver } from './request.ts';

/** Files are read and compared, since watching misses links that are swapped, as Kubernetes does it. */
const LOOK_MS = 2_000;

/** For `tls.connect`, `https.request` and `ws`. */
export interface DialOptions {
  readonly ca?: string[];
  readonly cert?: string;
  readonly key?: string;
  readonly rejectUnauthorized: true;
  checkServerIdentity(host: string, certificate: PeerCertificate): Error | undefined;
}

/** Reads or makes the certificates. There is nothing to close. Rejects with `CONFIG_INVALID`. */
export async function openTls(config: ResolvedTls, holder: Holder = {}): Promise<Tls> {
  return new Tls(config, await Certificates.open(config, holder), holder);
}

/** What `openTls` gives. */
export class Tls {
  readonly certificates: Certificates;
  readonly doors: Doors;
  readonly #config: ResolvedTls;
  readonly #pins: Pins;
  readonly #agent = createAgent();
  #lookedAt = performance.now();

  constructor(config: ResolvedTls, certificates: Certificates, { logger }: Holder) {
    this.certificates = certificates;
    this.#config = config;
    this.#pins = new Pins(config.fingerprint);
    this.doors = new Doors(config, logger);
  }

  /** Takes changed files now. Never rejects. */
  reload(): Promise<void> {
    this.#lookedAt = performance.now();
    return this.certificates.reload();
  }

  /** A port before `http`, which must ask `doors` about every request. Certificates are kept fresh while it listens. */
  front(http: HttpServer, limits: FrontOptions['limits'], hasPeers: boolean): Front {
    const config = this.#config;
    const front = createFront(http, {
      limits,
      asks: needsCertificate(config, 'clients') || (hasPeers && needsCertificate(config, 'peers')),
      material: () => this.certificates.current,
    });
    front.server.once('listening', () => {
      const timer = setInterval(() => void this.reload(), LOOK_MS);
      timer.unref();
      front.server.once('close', () => clearInterval(timer));
    });
    return front;
  }

  /** What is dialled for `url`. A cluster may still name a member by a plain URL: that never switches encryption off. */
  secureUrl(url: string): string {
    if (this.#config.allowPlain || !isPlain(url)) return url;
    const secure = new URL(url.replace(':', 's:'));
    secure.port = String(addressOfUrl(url).port);
    return secure.href;
  }

  /** How `url` is dialled. Rejects when a pinned authority is still to be fetched, and `url` does not show it. */
  async optionsFor(url: string, signal?: AbortSignal): Promise<DialOptions> {
    if (performance.now() - this.#lookedAt > 2 * LOOK_MS) await this.reload();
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
      checkServerIdentity: (host, shown) => checkIdentity(host, shown, peers),
    };
  }

  /** The web's `fetch`, but it follows no redirect. */
  readonly fetch: typeof fetch = async (input, init) => {
    const request = new Request(input, init);
    // That of the request follows the caller's only as long as the request is not collected.
    const signal = init?.signal ?? request.signal;
    const url = this.secureUrl(request.url);
    const options = await this.optionsFor(url, signal);
    return requestOver(url, request, signal, { ...options, agent: this.#agent });
  };
}

function isPlain(url: string): boolean {
  return /^(http|ws):/i.test(url);
}

/** Asked once the chain is verified. Names hold both ways: a node that may not call must not get in by being called. */
function checkIdentity(
  host: string,
  shown: PeerCertificate,
  peers: readonly string[],
): Error | undefined {
  const certificate = new X509Certificate(shown.raw);
  if (isOfMember(certificate)) return undefined;
  if (peers.length === 0 || isNamed(certificate, peers)) return checkServerIdentity(host, shown);
  return new Error(`its certificate for ${namesOf(certificate)} is not in tls.peers`);
}
