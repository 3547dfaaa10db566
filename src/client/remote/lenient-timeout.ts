/**
 * A timeout that does not count time in which this process was busy. The response may have arrived
 * long ago and be unread, and reconnecting would only add load.
 */
import type { TimerHandle, Timers } from '../../platform/contract.ts';

/**
 * The timeout is split into this many timers, at most one of which fires per event-loop tick. A
 * login needs fewer ticks than this.
 */
const STEPS = 10;

/** Calls `expired` after `ms`, or later in a busy process. Returns a cancel function. */
export function setLenientTimeout(
  timers: Timers,
  ms: number,
  expired: () => void,
  steps: number = STEPS,
): () => void {
  let timer: TimerHandle;
  function step(left: number): void {
    timer = timers.after(ms / steps, left > 1 ? () => step(left - 1) : expired);
  }
  step(steps);
  return () => timers.cancel(timer);
}
