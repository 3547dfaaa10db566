/** The client side of SCRAM authentication. See `wire/access/token-proof.ts`. */
import { isJwt, type TokenFunction, tokenId } from '../../wire/access/token-format.ts';
import { findHashing, type Hashing } from './hashing.ts';
import type { ClientRuntime } from './runtime.ts';
import { TokenSource } from './token-source.ts';

export interface TokenProof {
  readonly proof: Uint8Array;
  /** The signature to expect from a node that knows the token's verifier. */
  readonly signature: Uint8Array;
}

interface Keys {
  readonly clientKey: Uint8Array;
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

/** Each node has its own salt. */
const MAX_CACHED_SALTS = 64;

/** The credentials for a `token` option. */
export function credentialsFor(
  token: string | TokenFunction | null | undefined,
  runtime: ClientRuntime,
): Credentials | TokenSource | null {
  if (typeof token === 'function') return new TokenSource(token, runtime);
  return typeof token === 'string' ? fixedCredentials(token, runtime) : null;
}

export function fixedCredentials(token: string, runtime: ClientRuntime): Credentials {
  return new Credentials(token, runtime.findHashing ?? findHashing);
}

/** A token with a cache of its derived keys. Deriving them takes milliseconds per salt. */
export class Credentials {
  readonly token: string;
  /** The identity that the hello frame carries. */
  readonly identity: string;
  readonly #findHashing: () => Promise<Hashing>;
  readonly #keys: Map<string, Promise<Keys>> = new Map();

  constructor(token: string, findHashing: () => Promise<Hashing>) {
    this.token = token;
    this.identity = isJwt(token) ? token : (tokenId(token) ?? '');
    this.#findHashing = findHashing;
  }

  /** Computes the proof. `hello` and `challenge` are the bodies of those frames. */
  async answer(
    { salt, iterations }: { readonly salt: Uint8Array; readonly iterations: number },
    hello: Uint8Array,
    challenge: Uint8Array,
  ): Promise<TokenProof> {
    const hashing = await this.#findHashing();
    const { clientKey, storedKey, serverKey } = await this.#derive(hashing, salt, iterations);
    const transcript = await hashing.sha256(signed(hello, challenge));
    const mask = await hashing.hmac(storedKey, transcript);
    return {
      proof: clientKey.map((byte, i) => byte ^ mask[i]!),
      signature: await hashing.hmac(serverKey, transcript),
    };
  }

  #derive(hashing: Hashing, salt: Uint8Array, iterations: number): Promise<Keys> {
    const name = `${iterations}:${salt.join()}`;
    let keys = this.#keys.get(name);
    if (keys === undefined) {
      if (this.#keys.size >= MAX_CACHED_SALTS) this.#keys.clear();
      keys = derive(hashing, this.token, salt, iterations);
      this.#keys.set(name, keys);
    }
    return keys;
  }
}

async function derive(
  { pbkdf2, hmac, sha256 }: Hashing,
  token: string,
  salt: Uint8Array,
  iterations: number,
): Promise<Keys> {
  const encoder = new TextEncoder();
  const salted = await pbkdf2(encoder.encode(token), salt, iterations);
  const clientKey = await hmac(salted, encoder.encode('Quorlite client key'));
  const serverKey = await hmac(salted, encoder.encode('Quorlite server key'));
  return { clientKey, serverKey, storedKey: await sha256(clientKey) };
}

/** The transcript that both sides sign: the lengths of both bodies, followed by the bodies. */
function signed(hello: Uint8Array, challenge: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(8 + hello.length + challenge.length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, hello.length, true);
  view.setUint32(4, challenge.length, true);
  bytes.set(hello, 8);
  bytes.set(challenge, 8 + hello.length);
  return bytes;
}
