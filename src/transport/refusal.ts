/**
 * Encoding of the reason for refusing a connection. The layout is the same in all protocol
 * versions.
 */

export interface Refusal {
  /** True if another connection to the same peer is used instead, which is not an error. */
  readonly duplicate: boolean;
  /** Logged by both sides. */
  readonly reason: string;
}

/** Tells a process that it is a copy. The receiver recognises the reason, so it must not change. */
export const COPY =
  'the connecting node is a copy of a running member: stop it, and empty its data directory';

export const SECRETS_DIFFER = 'the Raft secrets differ: set the same secretRaft on all nodes';

/** Longer reasons are truncated. */
const REASON_BYTES = 400;

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** The payload of a `refuse` frame: a flag byte, then UTF-8. */
export function encodeRefusal(refusal: Refusal): Uint8Array {
  const text = encoder.encode(refusal.reason).subarray(0, REASON_BYTES);
  const payload = new Uint8Array(1 + text.length);
  payload[0] = refusal.duplicate ? 1 : 0;
  payload.set(text, 1);
  return payload;
}

/**
 * The sender may be unauthenticated, so the reason is truncated and stripped of control characters
 * before it is logged.
 */
export function decodeRefusal(payload: Uint8Array): Refusal {
  const text = decoder.decode(payload.subarray(1, 1 + REASON_BYTES));
  const reason = text.replace(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, ' ').trim();
  return { duplicate: payload[0] === 1, reason: reason === '' ? 'no reason given' : reason };
}
