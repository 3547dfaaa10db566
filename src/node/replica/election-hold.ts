/**
 * Suspends a follower's elections while the leader runs a command marked `slow`, which may block
 * its heartbeats (rule T6). Without a leader, as when a whole cluster restarts and replays such a
 * command, nothing is suspended.
 */
import type { Clock } from '../../platform/contract.ts';
import type { Timing } from './timing.ts';

/** The suspension starts at the command's commit and lasts at most `slowMaxMs`. */
export class ElectionHold {
  readonly #clock: Clock;
  readonly #timing: Timing;
  /** Monotonic time of the newest slow command's commit. */
  #since = 0;
  /** End of the suspension, or 0. */
  #until = 0;

  constructor(clock: Clock, timing: Timing) {
    this.#clock = clock;
    this.#timing = timing;
  }

  get active(): boolean {
    return this.#until > 0 && this.#until > this.#clock.monotonicMs();
  }

  /** The current leader committed a slow command. */
  begin(): void {
    this.#since = this.#clock.monotonicMs();
    this.#until = this.#since + this.#timing.slowMaxMs;
  }

  /**
   * A message shows that the leader has finished, unless it arrives so soon that it may have been
   * sent earlier.
   */
  heardLeader(): void {
    if (this.#until === 0) return;
    const { heartbeatTicks, tickMs } = this.#timing;
    if (this.#clock.monotonicMs() - this.#since > heartbeatTicks * tickMs) this.#until = 0;
  }

  /** The leader changed or disconnected. */
  end(): void {
    this.#until = 0;
  }
}
