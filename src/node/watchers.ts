/** Change notifications for a node's state, and waiting for a condition on it. */
import type { Timers } from '../platform/contract.ts';

export class Watchers {
  readonly #all = new Set<() => void>();

  /** Calls `run` at every change; returns a function that stops it. */
  watch(run: () => void): () => void {
    this.#all.add(run);
    return () => void this.#all.delete(run);
  }

  changed(): void {
    if (this.#all.size === 0) return;
    for (const run of [...this.#all]) run();
  }

  /**
   * Calls `done` once, possibly synchronously, when `poll` returns a value other than undefined.
   * Returns a cancel function.
   */
  until<T>(poll: () => T | undefined, done: (found: T) => void): () => void {
    let open = true;
    const check = (): void => {
      const found = open ? poll() : undefined;
      if (found === undefined) return;
      leave();
      done(found);
    };
    const stop = this.watch(check);
    const leave = (): void => {
      open = false;
      stop();
    };
    check();
    return leave;
  }

  /** Like `until`, but completes with the value of `late` after `ms`. */
  untilTimeout<T>(
    poll: () => T | undefined,
    { timers, ms, late }: { readonly timers: Timers; readonly ms: number; late(): T },
    done: (found: T) => void,
  ): () => void {
    const timer = timers.after(ms, () => {
      leave();
      done(late());
    });
    const leave = this.until(poll, (found) => {
      timers.cancel(timer);
      done(found);
    });
    return () => {
      leave();
      timers.cancel(timer);
    };
  }
}
