/**
 * Updates the mirrors before SIGTERM or SIGINT ends the process. The listener exists only while the program has none,
 * because libraries such as signal-exit end the process only if they count no other listener.
 */
const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
const FLUSH_MS = 2500;
/** Reloaded modules and other copies of the package share one listener. */
const SHARED = Symbol.for('quorlite/signals/1');

type Signal = (typeof SIGNALS)[number];
/** Blocks for at most that long, and does not throw. */
type Flush = (maxMs: number) => void;

class SignalGuard {
  readonly #signal: Signal;
  /** Those of the links that have sent commits. */
  readonly #flushes = new Set<Flush>();
  /** All listeners on Deno, which include those of `process`. Null if they are unknown. */
  #denoListeners: Set<unknown> | null = null;

  constructor(signal: Signal) {
    this.#signal = signal;
  }

  get #count(): number {
    return this.#denoListeners?.size ?? process.listenerCount(this.#signal);
  }

  protect(flush: Flush): void {
    // A listener that cannot be seen would receive the signal twice.
    if ('Deno' in globalThis && this.#denoListeners === null) return;
    if (this.#flushes.size === 0) {
      process.on('newListener', this.#onAdded);
      process.on('removeListener', this.#onRemoved);
    }
    this.#flushes.add(flush);
    if (this.#count === 0) process.on(this.#signal, this.#onSignal);
  }

  watchDeno(deno: { [name: string]: (signal: string, listener: unknown) => void }): void {
    const { addSignalListener: add, removeSignalListener: remove } = deno;
    const listeners = new Set<unknown>();
    this.#denoListeners = listeners;
    deno['addSignalListener'] = (signal, listener) => {
      add!(signal, listener);
      if (signal === this.#signal) listeners.add(listener);
      this.#onAdded(signal);
    };
    deno['removeSignalListener'] = (signal, listener) => {
      remove!(signal, listener);
      if (signal === this.#signal) listeners.delete(listener);
    };
  }

  /** The event precedes the addition. Removing the only listener now would stop the runtime from watching the signal. */
  readonly #onAdded = (event: string | symbol): void => {
    if (event !== this.#signal) return;
    void Promise.resolve().then(() => {
      if (this.#count > 1) process.off(this.#signal, this.#onSignal);
    });
  };

  /** The program may raise the signal next, and expects that to end the process. The listener returns at the next commit. */
  readonly #onRemoved = (event: string | symbol, listener: unknown): void => {
    if (event !== this.#signal || listener === this.#onSignal) return;
    if (process.listenerCount(event) === 0) this.#flush();
  };

  readonly #onSignal = (name?: string): void => {
    // Without a listener, the program's own `process.emit(signal)` has no effect.
    if (name === undefined) return;
    this.#flush();
    process.off(this.#signal, this.#onSignal);
    if (this.#count > 0) return;
    // The default handler of Node.js restores the terminal, but does not return after a listener.
    if (process.getBuiltinModule('node:tty').isatty(0) && process.stdin.isRaw)
      process.stdin.setRawMode(false);
    process.kill(process.pid, this.#signal);
  };

  #flush(): void {
    for (const flush of this.#flushes) flush(FLUSH_MS / this.#flushes.size);
  }
}

/** Only the main thread receives signals. */
function guards(): readonly SignalGuard[] {
  const shared = process as { [SHARED]?: readonly SignalGuard[] };
  shared[SHARED] ??= process.getBuiltinModule('node:worker_threads').isMainThread
    ? SIGNALS.map((signal) => new SignalGuard(signal))
    : [];
  return shared[SHARED];
}

/** Precedes each commit. A listener delays the signal until the thread is idle, so a program that only reads gets none. */
export function flushOnSignals(flush: Flush): void {
  for (const guard of guards()) guard.protect(flush);
}

/** Deno does not list the listeners of its own API, so the preload counts them from the start. */
export function watchDenoSignals(): void {
  if (!('Deno' in globalThis)) return;
  for (const guard of guards()) guard.watchDeno(Reflect.get(globalThis, 'Deno'));
}
