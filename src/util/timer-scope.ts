/** The timers of one node or client, so that none outlives it. */

type Handle = object | number;

interface Timers {
  after(ms: number, callback: () => void): Handle;
  cancel(timer: Handle): void;
  soon(callback: () => void): void;
}

/** A callback may set another timer. Longer chains than this are periodic, and are cancelled. */
const MAX_ROUNDS = 8;

export class TimerScope implements Timers {
  readonly #timers: Timers;
  readonly #pending = new Map<Handle, () => void>();

  constructor(timers: Timers) {
    this.#timers = timers;
  }

  after(ms: number, callback: () => void): Handle {
    const timer = this.#timers.after(ms, () => {
      this.#pending.delete(timer);
      callback();
    });
    this.#pending.set(timer, callback);
    return timer;
  }

  cancel(timer: Handle): void {
    this.#pending.delete(timer);
    this.#timers.cancel(timer);
  }

  soon(callback: () => void): void {
    this.#timers.soon(callback);
  }

  /**
   * Fires the pending timers now. Call it when the owner has stopped. Cancelling them instead would leave a caller that
   * waits for one, such as a delayed response, waiting forever.
   */
  expire(): void {
    for (let round = 0; round <= MAX_ROUNDS; round++) {
      for (const [timer, callback] of [...this.#pending]) {
        if (!this.#pending.has(timer)) continue;
        this.cancel(timer);
        if (round < MAX_ROUNDS) callback();
      }
    }
  }
}
