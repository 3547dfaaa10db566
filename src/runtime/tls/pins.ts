/**
 * Certificate pinning: resolves fingerprints to CA certificates that the runtime can verify
 * against. An initial handshake, which carries no data, fetches the chain. Only a certificate
 * signed by the pinned key is accepted.
 */
import { X509Certificate } from 'node:crypto';
import { isIP } from 'node:net';
import { connect, type DetailedPeerCertificate } from 'node:tls';
import { addressOfUrl } from '../../config/address.ts';
import { fingerprintOf } from './names.ts';

const HANDSHAKE_MS = 10_000;
const MAX_CHAIN = 8;

export class Pins {
  readonly #wanted: readonly string[];
  readonly #resolved = new Map<string, string>();

  constructor(fingerprints: readonly string[]) {
    this.#wanted = fingerprints;
  }

  /**
   * The pinned CAs found so far, as PEM. Contacts `url` while one is missing, and rejects if that
   * fails.
   */
  async authorities(url: string, signal?: AbortSignal): Promise<string[]> {
    if (this.#resolved.size < this.#wanted.length) {
      for (const certificate of await chainAt(url, signal)) {
        const fingerprint = fingerprintOf(certificate.publicKey);
        if (!this.#wanted.includes(fingerprint)) continue;
        if (certificate.verify(certificate.publicKey))
          this.#resolved.set(fingerprint, `${certificate}`);
      }
    }
    return [...this.#resolved.values()];
  }
}

/** The unverified chain that the server at an `https:` or `wss:` URL presents. */
async function chainAt(url: string, signal?: AbortSignal): Promise<X509Certificate[]> {
  signal?.throwIfAborted();
  const { host, port } = addressOfUrl(url.replace(/^ws/, 'http'));
  const named = isIP(host) ? {} : { servername: host };
  const socket = connect({ host, port, ...named, rejectUnauthorized: false });
  const giveUp = (): void => void socket.destroy(new Error('the TLS handshake timed out'));
  const timer = setTimeout(giveUp, HANDSHAKE_MS);
  signal?.addEventListener('abort', giveUp);
  try {
    const presented = await new Promise<DetailedPeerCertificate>((resolve, reject) => {
      socket.once('secureConnect', () => resolve(socket.getPeerCertificate(true)));
      socket.on('error', reject);
      socket.once('close', () => reject(new Error('closed before the TLS handshake')));
    });
    return chainOf(presented);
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
