/**
 * Proposes tick entries while there are no writes, so that records expire on time. The first expiry
 * is exact to the millisecond; later ones before the node's next tick wait for it, because each
 * costs a log entry. The leader also logs the clock periodically, because the time since the last
 * entry is lost if all voters stop together.
 */
import { onlyVoter } from '../../wire/membership.ts';
import type { NodeInside } from '../inside.ts';

/** The clock is not logged again while the last timestamp is younger than this. */
const STALE_STAMP_MS = 5000;
/**
 * Nor while it is younger than this share of the shortest remaining TTL, so that long TTLs cost few
 * entries.
 */
const STALE_SHARE = 1 / 20;

/**
 * Logs the clock when a peer connects, because a restarted peer does not know how long the cluster
 * has been idle.
 */
export function stampForPeer({ replica: { stateMachine, proposals } }: NodeInside): void {
  if (stateMachine.nextExpiry() < Infinity)
    proposals.tickWhenDue(stateMachine.elapsed + STALE_STAMP_MS);
}

/** Called on ticks. Has no effect except on the leader. */
export function expireWhenDue({ replica, options, timing }: NodeInside): void {
  const { stateMachine } = replica;
  const { elapsed, modules } = stateMachine;
  // Sessions and idempotency keys may safely live longer, and a sole voter uses its wall clock.
  const end = onlyVoter(replica.raft.membership) ? undefined : modules?.nextExpiry();
  const stale = Math.max(STALE_STAMP_MS, ((end ?? Infinity) - elapsed) * STALE_SHARE);
  const due = Math.min(stateMachine.nextExpiry(), elapsed + Math.ceil(stale));
  function propose(): void {
    const dueInMs = replica.proposals.tickWhenDue(due);
    if (dueInMs < timing.tickMs) options.platform.timers.after(dueInMs, propose);
  }
  propose();
}
