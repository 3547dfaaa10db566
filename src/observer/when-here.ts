/**
 * Delays the response to a write through an observer until the observer has applied it, so that a `stale` read sees it,
 * and has stored it, so that it is there after a crash or a reload. Both waits are bounded (`limits.ts`).
 */
import type { ApplyWaiters } from '../node/replica/apply-waiters.ts';
import type { Timers } from '../platform/contract.ts';
import type { LogIndex } from '../wire/entry.ts';
import { ARRIVAL_MS, STORE_MS } from './limits.ts';
import type { Observer } from './observer.ts';

/** Calls `run` when the entry at `index` is applied and stored here, or that takes too long, or no source node is connected. */
export function whenHere(
  observer: Observer,
  index: LogIndex,
  timeoutMs: number,
  run: () => void,
): void {
  const { waiters, stored, feeders, platform } = observer;
  if (feeders.current === null) {
    run();
    return;
  }
  waitAtMost(platform.timers, ARRIVAL_MS, waiters, index, () => {
    const isBeingStored = waiters.applied >= index && observer.mustStore(index);
    if (isBeingStored)
      waitAtMost(platform.timers, Math.min(STORE_MS, timeoutMs / 2), stored, index, run);
    else run();
  });
}

function waitAtMost(
  timers: Timers,
  ms: number,
  waiters: ApplyWaiters,
  index: LogIndex,
  run: () => void,
): void {
  if (index <= waiters.applied) {
    run();
    return;
  }
  const timer = timers.after(ms, () => {
    withdraw();
    run();
  });
  const withdraw = waiters.wait(index, () => {
    timers.cancel(timer);
    run();
  });
}
