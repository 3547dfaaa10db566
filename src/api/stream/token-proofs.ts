/** Verifies the token proofs of the client handshake. */

import type { Entropy } from '../../platform/contract.ts';
import { QuorliteError } from '../../wire/error.ts';
import {
  checkTokenProof,
  createTokenVerifier,
  proofTranscript,
  SALT_BYTES,
  type Stretch,
  serverSignature,
  type TokenVerifier,
  UNSTRETCHED,
} from '../../wire/token-proof.ts';
import type { Caller, Gate } from '../access/contract.ts';
import { RateLimiter } from '../access/rate-limiter.ts';

/** The result of a valid proof. Empty if no proof is required. */
export interface Proved {
  /** Absent for the API secret. */
  readonly caller?: Caller;
  /** The node's own proof. */
  readonly signature?: Uint8Array | undefined;
}

/** Checks proofs of the API secret, and delegates other tokens to the gate. */
export class TokenProofs {
  readonly transcript: typeof proofTranscript = proofTranscript;
  /** Limits the warnings logged for refused clients. */
  readonly refusals: RateLimiter = new RateLimiter(5, 50);
  readonly #ofSecret: () => TokenVerifier;

  constructor(ofSecret: () => TokenVerifier) {
    this.#ofSecret = ofSecret;
  }

  /**
   * The key derivation of a challenge. It is the same for all tokens, so it does not reveal which
   * exist.
   */
  derivationOf(identity: string): typeof UNSTRETCHED {
    return identity === '' ? this.#ofSecret() : UNSTRETCHED;
  }

  /** Fails with `UNAUTHENTICATED`. */
  check(
    identity: string,
    transcript: Uint8Array,
    given: Uint8Array,
    gate: Gate | undefined,
  ): Proved | Promise<Proved> {
    if (given.length === 0) {
      throw new QuorliteError('UNAUTHENTICATED', 'this node requires a token', {
        hint: 'pass the API secret or a token to connect()',
      });
    }
    // The frame's buffer is reused.
    const proof = new Uint8Array(given);
    let signature: Uint8Array | undefined;
    function isProved(verifier: TokenVerifier): boolean {
      if (!checkTokenProof(verifier, transcript, proof)) return false;
      signature = serverSignature(verifier, transcript);
      return true;
    }
    if (identity !== '' && gate)
      return gate.prove(identity, isProved).then((caller) => ({ caller, signature }));
    if (identity === '' && isProved(this.#ofSecret())) return { signature };
    throw new QuorliteError('UNAUTHENTICATED', 'the token is invalid or revoked');
  }
}

/** The verifier is derived on first use, because its thousands of hashes would slow every start. */
export function proofsOfSecret(secret: string, entropy: Entropy, stretch?: Stretch): TokenProofs {
  const salt = new Uint8Array(SALT_BYTES);
  entropy.fill(salt);
  let verifier: TokenVerifier | null = null;
  return new TokenProofs(() => (verifier ??= createTokenVerifier(secret, salt, stretch)));
}
