/** The server's side of token proofs. */
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { equalBytes } from '../../util/equal-bytes.ts';
import { PROOF_ITERATIONS } from './token-limits.ts';
import {
  deriveTokenKeys,
  PROOF_BYTES,
  type Stretch,
  type TokenVerifier,
  xor,
} from './token-proof.ts';

export function createTokenVerifier(
  token: string,
  salt: Uint8Array,
  stretch?: Stretch,
): TokenVerifier {
  const { clientKey: _, ...verifier } = deriveTokenKeys(token, salt, PROOF_ITERATIONS, stretch);
  return verifier;
}

/** Whether `proof` was made with the token of `verifier`. */
export function checkTokenProof(
  verifier: TokenVerifier,
  transcript: Uint8Array,
  proof: Uint8Array,
): boolean {
  if (proof.length !== PROOF_BYTES) return false;
  const clientKey = xor(proof, hmac(sha256, verifier.storedKey, transcript));
  return equalBytes(sha256(clientKey), verifier.storedKey);
}

/** The server's proof that it holds the verifier. */
export function serverSignature(verifier: TokenVerifier, transcript: Uint8Array): Uint8Array {
  return hmac(sha256, verifier.serverKey, transcript);
}
