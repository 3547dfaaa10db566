/**
 * The secrets that the peer of an open link has proved. A link lasts while this node accepts one of them, so a rotation
 * keeps the links of the nodes that take part in it, and closes all others.
 */
import { equalBytes } from '../util/equal-bytes.ts';
import {
  handshakeKey,
  handshakeProof,
  NONCE_BYTES,
  type Side,
  type Transcript,
} from './handshake.ts';

/** `secretRaft`, and `secretRaftAlternate` during a rotation. */
export type PeerSecrets = readonly (string | null)[];

/** The first protocol version with the frame `proofs`. */
export const PROOFS_VERSION = 2;

export class LinkProofs {
  readonly #side: Side;
  readonly #transcript: Transcript;
  /** The peer's latest proofs. */
  #received: Uint8Array[] = [];

  /** `side` is this node's. */
  constructor(side: Side, transcript: Transcript) {
    this.#side = side;
    this.#transcript = transcript;
  }

  /** This node's proof of each secret. */
  own(secrets: PeerSecrets): Uint8Array[] {
    return secrets.map((secret) => this.#proof(secret, this.#side));
  }

  /** Replaces the peer's proofs with the one or two in `payload`. */
  receive(payload: Uint8Array): void {
    this.#received = [0, NONCE_BYTES].map((at) => payload.slice(at, at + NONCE_BYTES));
  }

  /** Those of `secrets` that the peer has proved. */
  proved(secrets: PeerSecrets): PeerSecrets {
    const side = this.#side === 'dialer' ? 'acceptor' : 'dialer';
    return secrets.filter((secret) => {
      const expected = this.#proof(secret, side);
      return this.#received.some((proof) => equalBytes(proof, expected));
    });
  }

  #proof(secret: string | null, side: Side): Uint8Array {
    return handshakeProof(handshakeKey(secret), side, this.#transcript);
  }
}
