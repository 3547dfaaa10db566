/**
 * When something expires while nobody writes: at its millisecond. What follows it before the next tick of the node waits for that
 * tick, since each such moment is an entry of the log. Until then the leader writes the clock down now and then: the time since the
 * last entry is in memory only, and lost when all voters stop at once.
 */
import { onlyVoter } from '../../wire/membership.ts';
import type { NodeInside } from '../inside.ts';

/** A stamp that is younger than this needs no newer one, milliseconds. */
const STALE_STAMP_MS = 5000;
/** Nor does one that is younger than this share of the shortest life that is left: a long one costs few entries. */
const STALE_SHARE = 1 / 20;

/** A peer may have started anew, and knows nothing of how long the cluster has been idle: the leader writes the clock down. */
export function stampForPeer({ replica: { stateMachine, proposals } }: NodeInside): void {
  if (stateMachine.nextExpiry() < Infinity)
    proposals.tickWhenDue(stateMachine.elapsed + STALE_STAMP_MS);
}

/** Called on ticks; only a leader does anything. */
export function expireWhenDue({ replica, options, timing }: NodeInside): void {
  const { stateMachine } = replica;
  const { elapsed, acting } = stateMachine;
  // Sessions and idempotency keys may live longer, and the only voter has its calendar.
  const end = onlyVoter(replica.raft.membership) ? undefined : acting?.nextExpiry();
  const stale = Math.max(STALE_STAMP_MS, ((end ?? Infinity) - elapsed) * STALE_SHARE);
  const due = Math.min(stateMachine.nextExpiry(), elapsed + Math.ceil(stale));
  function propose(): void {
    const early = replica.proposals.tickWhenDue(due);
    if (early < timing.tickMs) options.platform.timers.after(early, propose);
  }
  propose();
}
