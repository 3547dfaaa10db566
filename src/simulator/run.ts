/**
 * What all parts of a run of whole nodes share: the world, promises in its time, the counts and the first failure.
 *
 * Promises go on between events, never during one: behind each event the runtime's queue of microtasks runs empty. The
 * language fixes the order within that queue, so promises keep to the seed on every runtime.
 */
import type { VirtualWorld, VirtualWorldOptions } from '../runtime/virtual/contract.ts';
import { createVirtualWorld } from '../runtime/virtual/world.ts';
import { type Failure, failureOf, Standstill } from './result.ts';
import { openTurns } from './turns.ts';

/** So many events within one millisecond are a loop that spins. */
const SPINNING = 200_000;

interface Waiter {
  holds(): boolean;
  wake(): void;
}

/** See the file's comment. */
export class Run {
  readonly world: VirtualWorld;
  readonly counts: { [what: string]: number } = {};
  /** Takes the lines of the story; absent when nobody reads it. */
  readonly log: ((line: string) => void) | undefined;
  #failure: Failure | null = null;
  readonly #checks: (() => void)[] = [];
  readonly #waiters = new Set<Waiter>();

  constructor(seed: number, options: VirtualWorldOptions, log?: (line: string) => void) {
    const onError = (_: unknown, error: unknown): void => this.fail(error);
    this.world = createVirtualWorld(seed, { ...options, onError });
    this.log = log && ((line) => log(`${this.world.nowMs.toFixed(3).padStart(10)} ${line}`));
  }

  count(what: string, by = 1): void {
    this.counts[what] = (this.counts[what] ?? 0) + by;
  }

  /** Ends the run behind this event; the first failure counts. */
  fail(error: unknown): void {
    const { kind, message } = failureOf(error);
    this.#failure ??= { kind, message: `at ${this.world.nowMs} ms: ${message}` };
  }

  /** `check` runs behind every event; what it throws ends the run. */
  always(check: () => void): void {
    this.#checks.push(check);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.world.after(ms, resolve));
  }

  /** True as soon as `holds` does, which is tried behind every event; false after `maxMs`. */
  until(holds: () => boolean, maxMs: number): Promise<boolean> {
    if (holds()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (held: boolean): void => {
        cancel();
        this.#waiters.delete(waiter);
        resolve(held);
      };
      const waiter = { holds, wake: () => end(true) };
      const cancel = this.world.after(maxMs, () => end(false));
      this.#waiters.add(waiter);
    });
  }

  /** What `work` gives, or a `Standstill` with the words of `lacking` after `maxMs`. */
  within<T>(maxMs: number, work: Promise<T>, lacking: () => string): Promise<T> {
    return new Promise((resolve, reject) => {
      const late = (): void =>
        reject(new Standstill(`timed out after ${maxMs / 1000} s: ${lacking()}`));
      work.then(resolve, reject).finally(this.world.after(maxMs, late));
    });
  }

  /** Lets the world run until `story` has ended or something has failed. */
  async play(story: () => Promise<void>): Promise<Failure | null> {
    const turns = await openTurns();
    let ended = false;
    story().then(
      () => (ended = true),
      (error) => this.fail(error),
    );
    let [moment, events] = [0, 0];
    await turns.next();
    while (!ended && this.#failure === null) {
      if (this.world.nowMs >= moment + 1) [moment, events] = [this.world.nowMs, 0];
      if (++events > SPINNING)
        this.fail(new Standstill('livelock: events keep firing but virtual time does not advance'));
      this.#guarded(() => {
        if (!this.world.step()) throw new Standstill('deadlock: no events are pending');
      });
      do await turns.next();
      while (this.#look());
    }
    turns.close?.();
    return this.#failure;
  }

  /** Checks, and wakes whose condition holds; true when somebody was woken. */
  #look(): boolean {
    const waiting = this.#waiters.size;
    this.#guarded(() => {
      for (const check of this.#checks) check();
      for (const waiter of this.#waiters) if (waiter.holds()) waiter.wake();
    });
    return this.#failure === null && this.#waiters.size < waiting;
  }

  #guarded(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.fail(error);
    }
  }
}
