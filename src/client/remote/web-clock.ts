/** Clock, timers and randomness from web APIs, which all runtimes have. */

import { fillRandom } from '../web-apis.ts';
import type { ClientClock } from './runtime.ts';

export function webClock(): ClientClock {
  return {
    monotonicMs: () => performance.now(),
    timers: {
      after: (ms, callback) => setTimeout(callback, ms),
      cancel: (timer) => clearTimeout(timer as number),
      soon: createSoon(),
    },
    entropy: { fill: fillRandom },
  };
}

type Schedule = (callback: () => void) => void;

/**
 * Schedules a macrotask as early as the runtime allows: after pending input, and before any timer. Edge runtimes define
 * functions that only throw, so each mechanism is tried. That happens on first use, because Workers allow none of them
 * while a module loads.
 */
function createSoon(): Schedule {
  let chosen: Schedule | undefined;
  return (callback) => {
    if (chosen) return chosen(callback);
    for (const open of [immediates, messages]) {
      try {
        const schedule = open();
        schedule(callback);
        chosen = schedule;
        return;
      } catch {
        // Missing or not supported.
      }
    }
    chosen = (next) => setTimeout(next, 0);
    chosen(callback);
  };
}

function immediates(): Schedule {
  // Next.js warns at build time if edge code refers to this global by name.
  const schedule: Schedule = Reflect.get(globalThis, 'setImmediate');
  return (callback) => schedule(callback);
}

function messages(): Schedule {
  const channel = new MessageChannel();
  const queue: (() => void)[] = [];
  channel.port1.onmessage = () => queue.shift()?.();
  return (callback) => {
    queue.push(callback);
    channel.port2.postMessage(null);
  };
}
