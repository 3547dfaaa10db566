/**
 * Real timers and clocks on Bun. Its test runner fakes them inside the runtime, so a saved function is faked too.
 * It does not fake the timeout of `Atomics.waitAsync`, or the `Date` of another context.
 */
import type { RealTime, Timer } from './contract.ts';

/** A `Date` that is further from the monotonic clock may come from `setSystemTime`, which leaves no other trace. */
const MAX_DRIFT_MS = 100;

const { setTimeout: startNative, clearTimeout: cancelNative, Date: NativeDate } = globalThis;

interface AsyncAtomics {
  waitAsync(words: Int32Array, index: number, value: number, ms: number): { value: unknown };
}

/** The global function has this property while Bun's timers are fake. */
function isFaked(): boolean {
  return (globalThis.setTimeout as { clock?: boolean }).clock === true;
}

/** A timer that never keeps the process alive, which the test runner does. */
class WaitTimer implements Timer {
  readonly #word = new Int32Array(new SharedArrayBuffer(4));
  #isCancelled = false;

  constructor(callback: () => void, ms: number) {
    const { value } = (Atomics as unknown as AsyncAtomics).waitAsync(this.#word, 0, 0, ms);
    // Each callback gets its own task, and its exception is not a rejection.
    const run = (): unknown => this.#isCancelled || callback();
    const { setImmediate: soon } = globalThis;
    void Promise.resolve(value).then(() => soon(run));
  }

  cancel(): void {
    this.#isCancelled = true;
    Atomics.notify(this.#word, 0);
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Starts a timeout for each round. A native interval would become fake at its next round. */
class Interval implements Timer {
  #timer: Timer;
  #keepsAlive = true;

  constructor(callback: () => void, ms: number) {
    const run = (): void => {
      this.#timer = start(run, ms);
      if (!this.#keepsAlive) this.#timer.unref();
      callback();
    };
    this.#timer = start(run, ms);
  }

  cancel(): void {
    cancel(this.#timer);
  }

  ref(): this {
    this.#keepsAlive = true;
    this.#timer.ref();
    return this;
  }

  unref(): this {
    this.#keepsAlive = false;
    this.#timer.unref();
    return this;
  }
}

function start(callback: (...args: unknown[]) => void, ms = 0, ...args: unknown[]): Timer {
  if (isFaked()) return new WaitTimer(() => callback(...args), Math.max(1, ms));
  return startNative(callback, ms, ...args);
}

function cancel(timer: Timer | undefined): void {
  if (timer instanceof WaitTimer || timer instanceof Interval) timer.cancel();
  else cancelNative(timer as NodeJS.Timeout);
}

function createClocks(): Pick<RealTime, 'performance' | 'wallMs'> {
  const { performance: native } = globalThis;
  let readDate: (() => number) | undefined;
  function systemMs(): number {
    // The call must be in that context too. The optimizer would replace one from here with the fake.
    readDate ??= process.getBuiltinModule('node:vm').runInNewContext('() => Date.now()');
    return readDate!();
  }

  /** No monotonic clock escapes the fakes. From the first fake reading on, the system's date replaces it. */
  let usesDate = isFaked();
  const origin = usesDate ? systemMs() : native.timeOrigin;
  let latest = 0;
  function now(): number {
    usesDate ||= isFaked();
    latest = usesDate ? Math.max(latest, systemMs() - origin) : native.now();
    return latest;
  }

  function wallMs(): number {
    if (readDate !== undefined || isFaked()) return systemMs();
    const date = NativeDate.now();
    return Math.abs(date - origin - native.now()) > MAX_DRIFT_MS ? systemMs() : date;
  }

  // As on Node.js, a preload can shift the date by replacing the function.
  const isReplaced = !String(NativeDate.now).includes('[native code]');
  return { performance: { now }, wallMs: isReplaced ? () => NativeDate.now() : wallMs };
}

export function createBunTime(): RealTime {
  return {
    setTimeout: start,
    clearTimeout: cancel,
    setInterval: (callback, ms = 0, ...args) => new Interval(() => callback(...args), ms),
    clearInterval: cancel,
    ...createClocks(),
  };
}
