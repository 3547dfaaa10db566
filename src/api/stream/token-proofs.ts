/** Verifies the token proofs of the client handshake. */

import type { Entropy } from '../../platform/contract.ts';
import { QuorliteError } from '../../util/error.ts';
import {
  proofTranscript,
  SALT_BYTES,
  type Stretch,
  type TokenVerifier,
  UNSTRETCHED,
} from '../../wire/access/token-proof.ts';
import {
  checkTokenProof,
  createTokenVerifier,
  serverSignature,
} from '../../wire/access/token-verifier.ts';
import type { Caller, Gate } from '../access/contract.ts';
import type { ApiSecret, ApiSecrets } from '../access/credentials/api-secrets.ts';
import { RateLimiter } from '../access/rate-limiter.ts';

/** The result of a valid proof. Empty if no proof is required. */
export interface Proved {
  /** Absent for the gate's owner. */
  readonly caller?: Caller | undefined;
  /** The node's own proof. */
  readonly signature?: Uint8Array | undefined;
}

/** An accepted API secret. All have the same salt, because a challenge names only one. */
export interface SecretVerifier extends TokenVerifier {
  readonly caller?: Caller | undefined;
}

/** Checks proofs of the API secrets, and delegates other tokens to the gate. */
export class TokenProofs {
  readonly transcript: typeof proofTranscript = proofTranscript;
  /** Limits the warnings logged for refused clients. */
  readonly refusals: RateLimiter = new RateLimiter(5, 50);
  readonly #ofSecrets: () => readonly SecretVerifier[];

  constructor(ofSecrets: () => readonly SecretVerifier[]) {
    this.#ofSecrets = ofSecrets;
  }

  /**
   * The key derivation of a challenge. It is the same for all tokens, so it does not reveal which
   * exist.
   */
  derivationOf(identity: string): typeof UNSTRETCHED {
    return identity === '' ? this.#ofSecrets()[0]! : UNSTRETCHED;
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
    const secret = identity === '' ? this.#ofSecrets().find(isProved) : undefined;
    if (secret) return { caller: secret.caller, signature };
    throw new QuorliteError('UNAUTHENTICATED', 'the token is invalid or revoked');
  }
}

/**
 * Null if the node requires no token. A verifier is derived on first use, because its thousands of
 * hashes would slow every start.
 */
export function proofsOfSecrets(
  secrets: ApiSecrets,
  entropy: Entropy,
  stretch?: Stretch,
  callerOf?: (secret: ApiSecret) => Caller,
): TokenProofs | null {
  if (secrets.accepted.length === 0) return null;
  const salt = new Uint8Array(SALT_BYTES);
  entropy.fill(salt);
  const verifiers = new WeakMap<ApiSecret, SecretVerifier>();
  function verifierOf(secret: ApiSecret): SecretVerifier {
    const verifier = verifiers.get(secret) ?? {
      ...createTokenVerifier(secret.text, salt, stretch),
      caller: callerOf?.(secret),
    };
    verifiers.set(secret, verifier);
    return verifier;
  }
  return new TokenProofs(() => secrets.accepted.map(verifierOf));
}
