/**
 * Mutual authentication of two nodes by their shared secret. It never reveals the secret, and needs
 * no custom HTTP headers, which some platforms cannot send.
 *
 *     dialer                          acceptor
 *       start     nonce, hello   →
 *                                ←    challenge  nonce, hello
 *       proof     MAC            →               checks the dialer
 *                                ←    accept     MAC
 *                 checks the acceptor
 *       ready                    →
 *
 * A proof is an HMAC-SHA-256 (RFC 2104) of a label, the proving side, both hellos and both nonces.
 * It is valid only for this connection, protects the hellos against tampering, and cannot be
 * reflected. The dialer proves first, so that a stranger who connects gets no MAC for offline
 * guessing. The handshake does not protect later frames; TLS (`runtime/tls`) does.
 *
 * During a rotation a node has two secrets. The dialer proves its first one, and the acceptor responds with the same.
 */
import { hmac } from '@noble/hashes/hmac.js';
import { sha256 } from '@noble/hashes/sha2.js';
import { ByteReader, ByteWriter } from '../wire/bytes.ts';
import type { Hello } from './contract.ts';
import { clustersAgree } from './frames.ts';

/** Bytes of a nonce and of a proof. */
export const NONCE_BYTES = 32;

export type Side = 'dialer' | 'acceptor';

/** The messages that the proofs cover. */
export interface Transcript {
  readonly dialerNonce: Uint8Array;
  readonly acceptorNonce: Uint8Array;
  readonly dialerHello: Uint8Array;
  readonly acceptorHello: Uint8Array;
}

/** Nonce and hello: the payload of `start` and of `challenge`. */
export interface Introduction {
  readonly nonce: Uint8Array;
  readonly hello: Uint8Array;
}

const LABEL = 'quorlite raft handshake 1';
const encoder = new TextEncoder();

/** Without a secret the key is empty, which the runtime allows only on loopback. */
export function handshakeKey(secret: string | null): Uint8Array {
  return encoder.encode(secret ?? '');
}

export function handshakeProof(key: Uint8Array, side: Side, transcript: Transcript): Uint8Array {
  const out = new ByteWriter(512);
  out.text(LABEL);
  out.text(side);
  out.blob(transcript.dialerHello);
  out.blob(transcript.acceptorHello);
  out.blob(transcript.dialerNonce);
  out.blob(transcript.acceptorNonce);
  return hmac(sha256, key, out.view());
}

export function encodeIntroduction(introduction: Introduction): Uint8Array {
  const out = new ByteWriter(NONCE_BYTES + 4 + introduction.hello.length);
  out.raw(introduction.nonce);
  out.blob(introduction.hello);
  return out.take();
}

/** Throws `BAD_REQUEST` for malformed input. */
export function decodeIntroduction(bytes: Uint8Array): Introduction {
  const input = new ByteReader(bytes);
  return { nonce: input.raw(NONCE_BYTES).slice(), hello: input.blob().slice() };
}

/** The highest protocol version that both support, or null. */
export function commonProtocol(one: Hello, other: Hello): number | null {
  const newest = Math.min(one.protocol[1], other.protocol[1]);
  return newest >= Math.max(one.protocol[0], other.protocol[0]) ? newest : null;
}

/**
 * Returns why two nodes cannot communicate, regardless of authentication, or null. The message is
 * also sent to `other`.
 */
export function incompatibility(own: Hello, other: Hello): string | null {
  if (own.replica === other.replica) return 'the node connected to itself at this address';
  if (!clustersAgree(own.cluster, other.cluster)) {
    return (
      `cluster ID mismatch: node ${own.node} belongs to ${hex(own.cluster)}, node ${other.node} to ${hex(other.cluster)}; ` +
      'correct the nodes option, or delete the data directory of the node that is in the wrong cluster and start it with the members in --nodes and --expect-existing'
    );
  }
  if (commonProtocol(own, other) === null) {
    return (
      `protocol version mismatch: node ${own.node} supports ${own.protocol.join(' to ')}, ` +
      `node ${other.node} supports ${other.protocol.join(' to ')}; upgrade the older one`
    );
  }
  return null;
}

/** Formats a cluster or replica id. */
function hex(id: number): string {
  return id.toString(16).padStart(14, '0');
}
