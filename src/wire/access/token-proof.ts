/**
 * Token authentication without sending the token: SCRAM (RFC 5802) with SHA-256 over binary frames.
 * A node stores only a verifier. Both sides authenticate by signing the same transcript.
 */
import { hmac } from '@noble/hashes/hmac.js';
import { pbkdf2 } from '@noble/hashes/pbkdf2.js';
import { sha256 } from '@noble/hashes/sha2.js';

export const SALT_BYTES = 16;
/** Bytes of proofs and signatures. */
export const PROOF_BYTES = 32;

const encoder = new TextEncoder();
const CLIENT_KEY = encoder.encode('Quorlite client key');
const SERVER_KEY = encoder.encode('Quorlite server key');

/** The stored form of a token. It suffices to check proofs, but not to log in. */
export interface TokenVerifier {
  readonly salt: Uint8Array;
  readonly iterations: number;
  /** SHA-256 of the client key. */
  readonly storedKey: Uint8Array;
  readonly serverKey: Uint8Array;
}

/** The keys that a client derives from its token and the salt. */
export interface TokenKeys extends TokenVerifier {
  readonly clientKey: Uint8Array;
}

/** PBKDF2 with HMAC-SHA-256 and a key of 32 bytes. */
export type Stretch = (token: string, salt: Uint8Array, iterations: number) => Uint8Array;

/** The portable implementation. Native ones are twenty times as fast. */
const portableStretch: Stretch = (token, salt, iterations) =>
  pbkdf2(sha256, encoder.encode(token), salt, { c: iterations, dkLen: 32 });

/** Derives the keys of a token; takes tens of milliseconds by design. */
export function deriveTokenKeys(
  token: string,
  salt: Uint8Array,
  iterations: number,
  stretch: Stretch = portableStretch,
): TokenKeys {
  const salted = stretch(token, salt, iterations);
  const clientKey = hmac(sha256, salted, CLIENT_KEY);
  const serverKey = hmac(sha256, salted, SERVER_KEY);
  return { salt, iterations, storedKey: sha256(clientKey), serverKey, clientKey };
}

/**
 * Derivation parameters for cluster tokens and JWTs. They are random, so they need no stretching.
 */
export const UNSTRETCHED: Pick<TokenVerifier, 'salt' | 'iterations'> = {
  salt: /* @__PURE__ */ new Uint8Array(SALT_BYTES),
  iterations: 1,
};

export function keysOfRandomToken(token: string): TokenKeys {
  return deriveTokenKeys(token, UNSTRETCHED.salt, UNSTRETCHED.iterations);
}

/** The hash that both sides sign, over the lengths and bodies of the hello and the challenge. */
export function proofTranscript(hello: Uint8Array, challenge: Uint8Array): Uint8Array {
  const lengths = new Uint8Array(8);
  const view = new DataView(lengths.buffer);
  view.setUint32(0, hello.length, true);
  view.setUint32(4, challenge.length, true);
  return sha256.create().update(lengths).update(hello).update(challenge).digest();
}

/** The client's proof: its key, masked by a signature that requires the verifier. */
export function tokenProof(keys: TokenKeys, transcript: Uint8Array): Uint8Array {
  return xor(keys.clientKey, hmac(sha256, keys.storedKey, transcript));
}

export function xor(a: Uint8Array, b: Uint8Array): Uint8Array {
  return a.map((byte, i) => byte ^ b[i]!);
}
