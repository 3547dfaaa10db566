/**
 * How long a read at an observer waits for the cluster before it is `NOT_READY`, and the answer to a write until the
 * write is here, too. How often an observer asks how far the cluster is, and when it leaves a node that feeds it. How
 * much of the feed may be on its way, how long it is applied before others have their turn, and from which size on a
 * database is sent as a whole. How long the end of an observer may take.
 */
import { DEFAULT_REMOTE_LIMITS, type RemoteLimits } from '../client/remote/limits.ts';

/** Bytes of feed that may be on their way or wait to be applied. */
export const FEED_CREDIT_BYTES: number = 2 * 1024 * 1024;
/** Milliseconds between two questions how far the cluster is, while awake. */
export const ASK_MS: number = 1_000;
/** Milliseconds before a source node whose position did not suffice is asked again. */
export const ASK_AGAIN_MS: number = 50;
/** Applying yields to sockets and timers after so many milliseconds. */
export const APPLY_SLICE_MS: number = 10;
/** Milliseconds without knowing of a leader after which a feeder is left for another one. */
export const CUT_OFF_MS: number = 5_000;
/** Bytes of page hashes that are sent with a request for a snapshot; a larger database is sent as a whole. */
export const HASHES_BYTES_MAX: number = 16 * 1024 * 1024;
/** Pages that wait before a slice of a snapshot is written: as many as one slice can take. */
export const SNAPSHOT_PAGES_AHEAD: number = 2_112;
/** Milliseconds that a read waits for the cluster's position at most. */
export const POSITION_MS: number = 3_000;
/** Milliseconds that the answer to a write waits for the write to be here, too: reads behind it then see it. */
export const ARRIVAL_MS: number = 500;
/** Milliseconds that the response then waits for the write to be stored in a checkpoint. */
export const STORE_MS: number = 2_000;
/** Milliseconds of the end: answers on their way, the last checkpoint. */
export const SHUTDOWN_MS: number = 2_000;

/** Of the connection that feeds: a feeder that fell silent is left within a few seconds. */
export const FEED_LIMITS: RemoteLimits = {
  ...DEFAULT_REMOTE_LIMITS,
  idleMs: 2_500,
  pongMs: 2_000,
  graceMs: 0,
};
