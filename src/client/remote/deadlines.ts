/**
 * A single timer for the deadlines of all calls, because calls complete by the thousand while
 * deadlines are seconds away.
 */
import type { TimerHandle } from '../../platform/contract.ts';
import type { Call } from './calls.ts';
import type { ClientRuntime } from './runtime.ts';

export class Deadlines {
  readonly #runtime: ClientRuntime;
  readonly #calls: ReadonlyMap<number, Call>;
  readonly #expire: (call: Call) => void;
  #timer: TimerHandle | null = null;
  #at = Infinity;

  constructor(
    runtime: ClientRuntime,
    calls: ReadonlyMap<number, Call>,
    expire: (call: Call) => void,
  ) {
    this.#runtime = runtime;
    this.#calls = calls;
    this.#expire = expire;
  }

  /** Call it for each new call. */
  watch(deadline: number): void {
    if (deadline >= this.#at) return;
    this.stop();
    this.#at = deadline;
    const wait = Math.max(deadline - this.#runtime.monotonicMs(), 0);
    this.#timer = this.#runtime.timers.after(wait, () => this.#sweep());
  }

  /** Call it when no call is left. */
  idle(): void {
    if (!this.#runtime.keepsTimers) this.stop();
  }

  stop(): void {
    if (this.#timer !== null) this.#runtime.timers.cancel(this.#timer);
    this.#timer = null;
    this.#at = Infinity;
  }

  /**
   * The earliest deadline may belong to a completed call, so this checks all calls and schedules
   * the next sweep.
   */
  #sweep(): void {
    this.stop();
    const now = this.#runtime.monotonicMs();
    let next = Infinity;
    for (const call of [...this.#calls.values()]) {
      if (call.deadline <= now) this.#expire(call);
      // `expire` may have extended the deadline instead.
      if (call.deadline > now) next = Math.min(next, call.deadline);
    }
    this.watch(next);
  }
}
