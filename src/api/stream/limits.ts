/**
 * How many clients and observers may connect to a node, how many before they have logged in, and how long a login may
 * take. How many requests, streams of rows and exports each may have at once, how long its messages may be, and how
 * much of a stream is sent ahead. When a client that does not take its answers gets `OVERLOADED`, and when it is cut
 * off. How long an observer may take for a snapshot, and requests when the node stops. The limits are those of one node
 * and never reach the state machine.
 */
import type { NodeLimits } from '../../config/limits.ts';

const KIB = 1024;
const MIB = 1024 * KIB;

/** Every queue, buffer and wait of the stream server, with its unit. */
export interface StreamLimits {
  /** Open client connections. */
  readonly connections: number;
  /** Connections that have not proved themselves yet. */
  readonly unauthenticatedConnections: number;
  /** Milliseconds until a connection must have proved itself. */
  readonly handshakeMs: number;
  /** Bytes of a message before the handshake ended. */
  readonly handshakeBytes: number;
  /** Bytes of a request afterwards; a message may carry small ones beside it (`MESSAGE_EXTRA_BYTES`). */
  readonly messageBytes: number;
  /** Requests of one connection that run at a time. */
  readonly requests: number;
  /** Bytes of one connection's requests that run at a time. */
  readonly requestBytes: number;
  /** Bytes of answers that a client has not taken yet: beyond, new requests are `OVERLOADED`. */
  readonly bufferedBytes: number;
  /** Bytes of answers that a client has not taken yet: beyond, it is disconnected. */
  readonly stalledBytes: number;
  /** Row streams and exports of one connection at a time. */
  readonly streams: number;
  /** Bytes that a client may grant a row stream in advance. */
  readonly streamCreditBytes: number;
  /** Bytes of rows that are put into one frame, about. */
  readonly rowsFrameBytes: number;
  /** Bytes of a chunk of an export. */
  readonly chunkBytes: number;
  /** Observers that are fed at a time. */
  readonly observers: number;
  /** Bytes of entries that an observer gets in one frame, about. */
  readonly feedFrameBytes: number;
  /** Milliseconds that a snapshot may wait for its observer, and that it may take in all. */
  readonly snapshotIdleMs: number;
  readonly snapshotMs: number;
  /** Longest time that a client may ask to wait, milliseconds. */
  readonly timeoutMs: number;
  /** Bytes of answers that are sent at once instead of after the turn. */
  readonly flushBytes: number;
  /** Milliseconds between two looks at who leads. */
  readonly leaderPollMs: number;
  /** Milliseconds that running requests get when the node stops. */
  readonly drainMs: number;
}

/** Clients gather small requests, up to 256 KiB, into the message of a large one. */
export const MESSAGE_EXTRA_BYTES: number = 512 * KIB;

/** What no operator sets. */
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
 * The limits of a node's clients. `longest` is the longest message of the runtime, where there is one: clients are told
 * what is left for a request, and send no longer ones.
 */
export function streamLimits(
  node: NodeLimits,
  longest: number = Number.POSITIVE_INFINITY,
): StreamLimits {
  return {
    ...FIXED,
    connections: node.maxConnections,
    // The clients of a node that died come all at once; strangers still leave room for those who have a token.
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
