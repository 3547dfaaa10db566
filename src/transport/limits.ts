/**
 * Timeouts and sizes of the transport between nodes. They are local to a node, never replicated.
 */
import type { NodeLimits } from '../config/limits.ts';

export interface TransportLimits {
  /** Timeout of each step of the handshake. */
  readonly handshakeMs: number;
  /** Bytes that a peer may send before it is authenticated. */
  readonly unauthenticatedBytes: number;
  /** Maximum accepted links that are not yet authenticated. Beyond it, the oldest is closed. */
  readonly unauthenticatedLinks: number;
  /** Maximum size of a frame, including its header. */
  readonly frameBytes: number;
  /** The largest message that this node accepts. Larger frames are fragmented. 0 means no limit. */
  readonly messageBytes: number;
  /** Maximum queued bulk bytes per peer. A single frame may exceed it. */
  readonly bulkQueueBytes: number;
  /** Maximum queued snapshot bytes per peer. */
  readonly snapshotQueueBytes: number;
  /** A link that is silent for this long is pinged. */
  readonly heartbeatMs: number;
  /** A link is closed after this many silent heartbeats. */
  readonly missedHeartbeats: number;
  /** Initial redial backoff. It doubles up to `redialMaxMs`. */
  readonly redialMinMs: number;
  readonly redialMaxMs: number;
}

/**
 * Fragment size. Fragments keep a large frame from blocking the event loop or looking like a silent
 * peer.
 */
const PART_BYTES = 1024 * 1024;

/** Limits that are not configurable. */
const FIXED = {
  handshakeMs: 3_000,
  unauthenticatedBytes: 4 * 1024,
  unauthenticatedLinks: 64,
  heartbeatMs: 500,
  missedHeartbeats: 4,
  redialMinMs: 50,
  redialMaxMs: 2_000,
};

/** `longest` is the runtime's maximum message size, if it has one. */
export function transportLimits(node: NodeLimits, longest: number = PART_BYTES): TransportLimits {
  return {
    ...FIXED,
    messageBytes: Math.min(longest, PART_BYTES),
    frameBytes: node.maxFrameBytes,
    bulkQueueBytes: node.maxPeerQueueBytes,
    snapshotQueueBytes: node.maxSnapshotQueueBytes,
  };
}
