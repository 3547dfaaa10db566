/** HTTP clients and the proxy take time and randomness from the globals, so a simulation of them replaces those. */
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { type VirtualWorld, WALL_MS } from '../../../src/tools/simulator/virtual/world.ts';

interface Timer {
  cancel(): void;
  unref(): Timer;
}

/** Returns a function that restores the globals. */
export function virtualizeGlobals(world: VirtualWorld): () => void {
  const random = world.random.split('globals');
  const undo: (() => void)[] = [];
  function replace(owner: object, name: string, value: unknown): void {
    const before = Object.getOwnPropertyDescriptor(owner, name);
    Object.defineProperty(owner, name, {
      value,
      configurable: true,
      writable: true,
      enumerable: true,
    });
    undo.push(() =>
      before ? Object.defineProperty(owner, name, before) : Reflect.deleteProperty(owner, name),
    );
  }
  const clearRealTimeout = clearTimeout;
  function setVirtualTimeout(run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]): Timer {
    const cancel = world.after(Math.max(1, ms), () => run(...args));
    const timer: Timer = { cancel, unref: () => timer };
    return timer;
  }
  replace(globalThis, 'setTimeout', setVirtualTimeout);
  replace(globalThis, 'clearTimeout', (timer?: Timer | NodeJS.Timeout) =>
    timer && 'cancel' in timer ? timer.cancel() : clearRealTimeout(timer),
  );
  replace(timers, 'setTimeout', (ms: number) => new Promise((done) => setTimeout(done, ms)));
  replace(performance, 'now', () => world.nowMs);
  replace(Date, 'now', () => WALL_MS + Math.floor(world.nowMs));
  replace(Math, 'random', () => random.u32() / 2 ** 32);
  replace(crypto, 'getRandomValues', (out: Uint8Array) => {
    random.fill(out);
    return out;
  });
  syncBuiltinESMExports();
  return () => {
    for (const restore of undo) restore();
    syncBuiltinESMExports();
  };
}
