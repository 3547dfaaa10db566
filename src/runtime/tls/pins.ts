/**
 * How a fingerprint becomes an authority that the runtime verifies against, and how long a node may take to show it. A first
 * handshake, over which nothing is sent, fetches the chain; only a certificate that the pinned key has signed is kept.
 */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import { addressOfUrl } from '../../config/address.ts';
import { fingerprintOf } from './names.ts';

const SHOW_MS = 10_000;
const MAX_CHAIN = 8;

/** The authorities behind some fingerprints, as far as they were met. */
export class Pins {
  readonly #wanted: readonly string[];
  readonly #met = new Map<string, string>();

  constructor(fingerprints: readonly string[]) {
    this.#wanted = fingerprints;
  }

  /** Those met so far, as PEM; asks `url` while one is missing. Rejects when that does not answer. */
  async authorities(url: string, signal?: AbortSignal): Promise<string[]> {
    if (this.#met.size < this.#wanted.length) {
      for (const certificate of await chainAt(url, signal)) {
        const fingerprint = fingerprintOf(certificate.publicKey);
        if (!this.#wanted.includes(fingerprint)) continue;
        if (certificate.verify(certificate.publicKey)) this.#met.set(fingerprint, `${certificate}`);
      }
    }
    return [...this.#met.values()];
  }
}

/** What the server at an `https:` or `wss:` URL shows, unverified. */
async function chainAt(url: string, signal?: AbortSignal): Promise<X509Certificate[]> {
  signal?.throwIfAborted();
  const { host, port } = addressOfUrl(url.replace(/^ws/, 'http'));
  const named = isIP(host) ? {} : { servername: host };
  const socket = connect({ host, port, ...named, rejectUnauthorized: false });
  const giveUp = (): void => void socket.destroy(new Error('the TLS handshake timed out'));
  const timer = setTimeout(giveUp, SHOW_MS);
  signal?.addEventListener('abort', giveUp);
  try {
    const shown = await new Promise<DetailedPeerCertificate>((resolve, reject) => {
      socket.once('secureConnect', () => resolve(socket.getPeerCertificate(true)));
      socket.on('error', reject);
      socket.once('close', () => reject(new Error('closed before the TLS handshake')));
    });
    return chainOf(shown);
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener('abort', giveUp);
    socket.destroy();
  }
}

function chainOf(leaf: DetailedPeerCertificate): X509Certificate[] {
  const chain: X509Certificate[] = [];
  for (let link = leaf; link?.raw && chain.length < MAX_CHAIN; link = link.issuerCertificate) {
    chain.push(new X509Certificate(link.raw));
    if (link.issuerCertificate === link) break;
  }
  return chain;
}
