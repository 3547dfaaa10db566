/** The timers of web pages and workers. */
import type { Timers } from '../../platform/contract.ts';

/** `soon` uses a `MessageChannel`, because browsers throttle `setTimeout` in background tabs. */
export function createBrowserTimers(): Timers {
  const channel = new MessageChannel();
  const queue: (() => void)[] = [];
  channel.port1.onmessage = () => queue.shift()?.();
  return {
    after: (ms, callback) => setTimeout(callback, ms) as unknown as number,
    cancel: (timer) => clearTimeout(timer as number),
    soon(callback) {
      queue.push(callback);
      channel.port2.postMessage(null);
    },
  };
}
