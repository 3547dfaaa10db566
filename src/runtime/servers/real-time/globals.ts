/**
 * The timers and clocks of `dist/node`, which an application's fake timers do not affect. The build puts these exports
 * in place of the globals and of `node:timers` (`scripts/real-time.mjs`), so no source imports this file.
 */
import { createBunTime } from './bun.ts';
import type { RealTime } from './contract.ts';

/** A bundler may take a client from this build to an edge runtime, which has only the globals. */
function builtin(name: string): object {
  return globalThis.process?.getBuiltinModule?.(name) ?? globalThis;
}

/** Vitest and Jest use `@sinonjs/fake-timers`. Each of its fakes has a clock, which keeps the original. */
function original<T extends object>(owner: object, name: string): T {
  const found: T & { clock?: Record<string, T> } = Reflect.get(owner, name);
  return found?.clock?.[`_${name}`] ?? found;
}

/** Vitest's `setSystemTime` installs a subclass. */
function originalDate(): DateConstructor {
  const found = original<DateConstructor>(globalThis, 'Date');
  const parent = Object.getPrototypeOf(found);
  return 'UTC' in parent ? parent : found;
}

function captureTime(): RealTime {
  const timers = builtin('node:timers');
  const date = originalDate();
  return {
    setTimeout: original(timers, 'setTimeout'),
    clearTimeout: original(timers, 'clearTimeout'),
    setInterval: original(timers, 'setInterval'),
    clearInterval: original(timers, 'clearInterval'),
    performance: Reflect.get(builtin('node:perf_hooks'), 'performance'),
    wallMs: () => date.now(),
  };
}

const time = 'Bun' in globalThis ? createBunTime() : captureTime();

export const setTimeout: RealTime['setTimeout'] = time.setTimeout;
export const clearTimeout: RealTime['clearTimeout'] = time.clearTimeout;
export const setInterval: RealTime['setInterval'] = time.setInterval;
export const clearInterval: RealTime['clearInterval'] = time.clearInterval;
export const performance: RealTime['performance'] = time.performance;
export const wallMs: RealTime['wallMs'] = time.wallMs;
export const setImmediate: typeof globalThis.setImmediate = original(
  builtin('node:timers'),
  'setImmediate',
);
export const queueMicrotask: (callback: () => void) => void = original(
  globalThis,
  'queueMicrotask',
);
export const nextTick: NodeJS.Process['nextTick'] = original(globalThis.process ?? {}, 'nextTick');
