/** What a node checks the proofs of its clients' tokens with. Loaded only where a node has any. */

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
import { Rate } from '../access/rate.ts';

/** What a right proof gives; nothing where none is asked for. */
export interface Proved {
  /** Absent: who has the API secret. */
  readonly caller?: Caller;
  /** The node's own proof. */
  readonly signature?: Uint8Array | undefined;
}

/** Checks proofs: of the API secret here, of other tokens at the gate. */
export class TokenProofs {
  readonly transcript: typeof proofTranscript = proofTranscript;
  /** Refused clients that are worth a warning each. */
  readonly refusals: Rate = new Rate(5, 50);
  readonly #ofSecret: () => TokenVerifier;

  constructor(ofSecret: () => TokenVerifier) {
    this.#ofSecret = ofSecret;
  }

  /** What a challenge says: the same for all tokens, so nobody learns which exist. */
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
    // The frame's buffer is used again.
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

/**
 * For a node with an API secret. The verifier is made when the first client proves itself: its thousands of
 * hashes would be a good part of every start.
 */
export function proofsOfSecret(secret: string, entropy: Entropy, stretch?: Stretch): TokenProofs {
  const salt = new Uint8Array(SALT_BYTES);
  entropy.fill(salt);
  let verifier: TokenVerifier | null = null;
  return new TokenProofs(() => (verifier ??= createTokenVerifier(secret, salt, stretch)));
}
