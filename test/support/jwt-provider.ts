/**
 * An identity provider on loopback. It signs with Node's crypto module, independently of the
 * library that verifies.
 */
import { generateKeyPairSync, type KeyObject, sign } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { JwtConfig } from '../../src/config/jwt-config.ts';

export class Provider {
  requests = 0;
  isAway = false;
  readonly #keys: object[] = [];
  #signer!: { readonly alg: string; readonly kid: string; readonly key: KeyObject };
  readonly #server = createServer((_, response) => {
    this.requests++;
    response.writeHead(this.isAway ? 503 : 200).end(JSON.stringify({ keys: this.#keys }));
  });

  constructor() {
    this.rotate('ES256');
  }

  async listen(): Promise<JwtConfig> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    const { port } = this.#server.address() as AddressInfo;
    return { jwksUrl: `http://127.0.0.1:${port}/jwks`, issuer: 'provider', audience: 'db' };
  }

  /** Signs with a new key from now on. */
  rotate(alg: 'ES256' | 'RS256'): void {
    const { publicKey, privateKey: key } =
      alg === 'ES256'
        ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
        : generateKeyPairSync('rsa', { modulusLength: 2048 });
    const kid = String(this.#keys.length);
    this.#keys.push({ ...publicKey.export({ format: 'jwk' }), kid });
    this.#signer = { alg, kid, key };
  }

  get keySet(): { readonly keys: readonly object[] } {
    return { keys: [...this.#keys] };
  }

  withdrawKeys(): void {
    this.#keys.length = 0;
  }

  /** Issues a read-only JWT that is valid for an hour. `claims` override the defaults, and a `scope` replaces the grant. */
  issue(claims: object = {}, header: object = {}): string {
    const { key, ...named } = this.#signer;
    const usual = {
      iss: 'provider',
      aud: 'db',
      sub: 'ada',
      exp: Date.now() / 1000 + 3600,
      // A JWT that names databases needs its time of issue.
      ...(JSON.stringify(claims).includes('"databases"') && { iat: Date.now() / 1000 }),
      ...(!('scope' in claims) && { quorlite: { rights: ['read'] } }),
    };
    const signed = [
      { ...named, ...header },
      { ...usual, ...claims },
    ]
      .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
      .join('.');
    const signature = sign('sha256', Buffer.from(signed), { key, dsaEncoding: 'ieee-p1363' });
    return `${signed}.${signature.toString('base64url')}`;
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }
}
