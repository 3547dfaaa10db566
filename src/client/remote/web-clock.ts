/** Clock, timers and randomness from web APIs, which all runtimes have. */
import type { ClientClock } from './runtime.ts';

export function webClock(): ClientClock {
  return {
    monotonicMs: () => performance.now(),
    timers: {
      after: (ms, callback) => setTimeout(callback, ms),
      cancel: (timer) => clearTimeout(timer as number),
      soon: createSoon(),
    },
    entropy: {
      fill(out) {
        crypto.getRandomValues(out as Uint8Array<ArrayBuffer>);
      },
    },
  };
}

/**
 * Schedules a macrotask as early as the runtime allows: after pending input, and before any timer.
 */
function createSoon(): (callback: () => void) => void {
  const { setImmediate } = globalThis as { setImmediate?: (callback: () => void) => unknown };
  if (typeof setImmediate === 'function') return (callback) => setImmediate(callback);
  if (typeof MessageChannel !== 'function') return (callback) => setTimeout(callback, 0);
  const channel = new MessageChannel();
  const queue: (() => void)[] = [];
  channel.port1.onmessage = () => queue.shift()?.();
  return (callback) => {
    queue.push(callback);
    channel.port2.postMessage(null);
  };
}
