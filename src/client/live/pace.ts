/** How long the follower of a live query waits at a node, and how fresh that node must be. */
import type { Consistency } from '../../node/contract.ts';

/** A node is asked again after so long, milliseconds; one that is cut off is found out then. */
export const WAIT_MS = 5000;
/** The replication lag from which a live query counts as stale, in milliseconds. */
export const LAG_MS = 5000;

/** The consistency of the reads that follow a first one. */
export function following(first: Consistency): Consistency {
  if (first === 'linearizable') return { maxLagMs: LAG_MS };
  return first === 'stale' ? 'session' : first;
}
