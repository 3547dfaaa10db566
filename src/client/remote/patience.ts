/**
 * How a client waits for a node without blaming it for time in which the own process was busy: an answer may have come long ago, unread.
 * Whoever gave up then would dial again, and be busier still.
 */
import type { TimerHandle, Timers } from '../../platform/contract.ts';

/** A wait has so many steps, of which a turn of the loop takes one at most: more than the turns that a login needs. */
const STEPS = 10;

/** Calls `expired` after `ms`, or later in a busy process. Returns how to cancel that. */
export function afterPatience(timers: Timers, ms: number, expired: () => void): () => void {
  let timer: TimerHandle;
  function step(left: number): void {
    timer = timers.after(ms / STEPS, left > 1 ? () => step(left - 1) : expired);
  }
  step(STEPS);
  return () => timers.cancel(timer);
}
