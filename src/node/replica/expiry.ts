/**
 * When something expires while nobody writes: at its millisecond. What follows it before the next tick of the node waits for that
 * tick, since each such moment is an entry of the log.
 */
import type { NodeInside } from '../inside.ts';

/** A peer that connects is told the time if the newest stamp is older than this, milliseconds. */
const STALE_STAMP_MS = 5000;

/** A peer may have started anew, and knows nothing of how long the cluster has been idle: the leader writes the clock down. */
export function stampForPeer({ replica: { stateMachine, proposals } }: NodeInside): void {
  if (stateMachine.nextExpiry() < Infinity)
    proposals.tickWhenDue(stateMachine.elapsed + STALE_STAMP_MS);
}

/** Called on ticks; only a leader does anything. */
export function expireWhenDue({ replica, options, timing }: NodeInside): void {
  const due = replica.stateMachine.nextExpiry();
  function propose(): void {
    const early = replica.proposals.tickWhenDue(due);
    if (early < timing.tickMs) options.platform.timers.after(early, propose);
  }
  propose();
}
