/**
 * The `Platform` of a Durable Object. Its clocks advance only with I/O, so they cannot measure
 * computation; `frozen-clock-engine.ts` bounds that instead.
 */
import type { Platform } from '../../platform/contract.ts';
import { createSystemEntropy } from '../entropy.ts';
import type { ObjectStorage } from './contract.ts';

export function createWorkerdPlatform(storage: ObjectStorage): Platform {
  let latest = 0;
  return {
    runtime: 'workerd',
    clock: {
      // The only clock is the wall clock, which may be set back.
      monotonicMs: () => (latest = Math.max(latest, Date.now())),
      wallMs: () => Date.now(),
    },
    timers: {
      after: (ms, callback) => setTimeout(callback, ms) as unknown as number,
      cancel: (timer) => clearTimeout(timer as unknown as number),
      soon: (callback) => nextTick(storage, callback),
    },
    entropy: createSystemEntropy(),
    // Not needed: the platform syncs storage before any output leaves, so sync is never relaxed.
    osBootId: '',
  };
}

/**
 * Runs `callback` in a later event-loop tick. A timer takes over a millisecond. A self-posted
 * message neither advances the clock nor lets the platform flush writes, which then accumulate in
 * memory. `sync` does both, in 0.1 ms if nothing is pending. The timer is a fallback, so that slow
 * storage does not delay the next batch.
 */
function nextTick(storage: ObjectStorage, callback: () => void): void {
  let called = false;
  const call = (): void => {
    if (called) return;
    called = true;
    clearTimeout(timer);
    callback();
  };
  const timer = setTimeout(call, 0);
  storage.sync().then(call, call);
}
