/**
 * When something expires while nobody writes: at its millisecond. What follows it before the next tick of the node waits for that
 * tick, since each such moment is an entry of the log.
 */
import type { NodeInside } from '../inside.ts';

/** Called on ticks; only a leader does anything. */
export function expireWhenDue({ replica, options, timing }: NodeInside): void {
  const due = replica.stateMachine.nextExpiry();
  function propose(): void {
    const early = replica.proposals.tickWhenDue(due);
    if (early < timing.tickMs) options.platform.timers.after(early, propose);
  }
  propose();
}
