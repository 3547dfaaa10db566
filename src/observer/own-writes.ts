/** Delays the response to a forwarded write until the observer has that write itself. */
import type { ApplyWaiters } from '../node/replica/apply-waiters.ts';
import type { LogIndex } from '../wire/entry.ts';
import { ARRIVAL_MS, STORE_MS } from './limits.ts';
import type { Observer } from './observer.ts';

/**
 * Calls `run` once the write at `index` is applied locally, so that a `stale` read sees it, and
 * stored, so that it survives a crash or reload. Both waits end within `leftMs`, and are skipped
 * if there is no feeder.
 */
export function whenAppliedLocally(
  observer: Observer,
  index: LogIndex,
  leftMs: number,
  run: () => void,
): void {
  const { waiters, stored, feeders, download, catchUp } = observer;
  if (feeders.current === null) {
    run();
    return;
  }
  const arrivalMs = ARRIVAL_MS + 2 * feeders.link.rttMs;
  // A write waits for its own entry, but not for a first sync.
  const mostMs = Math.min(leftMs / 2, catchUp.isDone ? Infinity : arrivalMs);
  const arrival: Timeout = (late) => download.timeout(() => arrivalMs, mostMs, late);
  const storing: Timeout = (late) =>
    download.timeout(() => STORE_MS, Math.min(STORE_MS, leftMs / 2), late);
  waitAtMost(arrival, waiters, index, () => {
    if (waiters.applied >= index && observer.mustStore(index))
      waitAtMost(storing, stored, index, run);
    else run();
  });
}

/** Starts a timer, and returns its cancel function. */
type Timeout = (late: () => void) => () => void;

function waitAtMost(
  timeout: Timeout,
  waiters: ApplyWaiters,
  index: LogIndex,
  run: () => void,
): void {
  if (index <= waiters.applied) {
    run();
    return;
  }
  const stopTimer = timeout(() => {
    withdraw();
    run();
  });
  const withdraw = waiters.wait(index, () => {
    stopTimer();
    run();
  });
}
