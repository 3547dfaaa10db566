/**
 * Limits of the client protocol's server. They are node limits, and never affect the state machine.
 */
import type { NodeLimits } from '../../config/limits.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

export interface StreamLimits {
  readonly connections: number;
  readonly unauthenticatedConnections: number;
  readonly handshakeMs: number;
  /** Size of a message during the handshake. */
  readonly handshakeBytes: number;
  /** Size of a request. Its message may also carry small ones (`MESSAGE_EXTRA_BYTES`). */
  readonly messageBytes: number;
  readonly requests: number;
  /** Total size of the concurrent requests of a connection. */
  readonly requestBytes: number;
  /** Unread response bytes above which new requests fail with `OVERLOADED`. */
  readonly bufferedBytes: number;
  /** Unread response bytes above which the client is disconnected. */
  readonly stalledBytes: number;
  /** Concurrent row streams and exports per connection. */
  readonly streams: number;
  /** Maximum flow-control credit of a stream. */
  readonly streamCreditBytes: number;
  /** Target size of a frame of rows. */
  readonly rowsFrameBytes: number;
  readonly chunkBytes: number;
  readonly observers: number;
  /** Target size of a frame of entries for an observer. */
  readonly feedFrameBytes: number;
  /** Idle timeout and total timeout of a snapshot for an observer. */
  readonly snapshotIdleMs: number;
  readonly snapshotMs: number;
  readonly timeoutMs: number;
  /** Output of this size is sent without waiting for the end of the tick. */
  readonly flushBytes: number;
  readonly leaderPollMs: number;
  /** Time that requests get to finish at shutdown. */
  readonly drainMs: number;
}

/** Clients batch up to 256 KiB of small requests into the message of a large one. */
export const MESSAGE_EXTRA_BYTES: number = 512 * KIB;

/** A long write outlives its connection by this long, so that a client that reconnects and resends it gets the result. */
export const RESEND_MS = 5_000;

/**
 * A silent client is pinged at the third check, and disconnected at the fifth. Checks are counted instead of time, so a stall
 * of the node disconnects no client.
 */
export const SILENCE = { checkMs: 60_000, pingAt: 3, closeAt: 5 } as const;

const FIXED = {
  handshakeMs: 5_000,
  handshakeBytes: 4 * KIB,
  streamCreditBytes: 4 * MIB,
  rowsFrameBytes: 64 * KIB,
  chunkBytes: 64 * KIB,
  feedFrameBytes: 256 * KIB,
  timeoutMs: 3_600_000,
  flushBytes: 256 * KIB,
  leaderPollMs: 100,
  drainMs: 1_000,
};

/**
 * `longest` is the runtime's maximum message size, if any. It caps the request size that is
 * announced to clients.
 */
export function streamLimits(
  node: NodeLimits,
  longest: number = Number.POSITIVE_INFINITY,
): StreamLimits {
  return {
    ...FIXED,
    connections: node.maxConnections,
    // All clients of a failed node reconnect together. Unauthenticated connections must still leave
    // capacity for the others.
    unauthenticatedConnections: Math.max(256, node.maxConnections >> 1),
    messageBytes: Math.min(node.maxBodyBytes, longest - MESSAGE_EXTRA_BYTES),
    requests: node.maxClientRequests,
    requestBytes: 2 * node.maxBodyBytes,
    bufferedBytes: node.maxClientBufferBytes,
    stalledBytes: 8 * node.maxClientBufferBytes,
    streams: node.maxClientStreams,
    observers: node.maxObservers,
    snapshotIdleMs: node.pinIdleMs,
    snapshotMs: node.pinMs,
  };
}
