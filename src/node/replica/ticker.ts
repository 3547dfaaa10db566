/**
 * Generates Raft's ticks. After a pause (a stopped process, a frozen tab) it delivers at most one
 * election timeout of ticks, and only after pending messages (rule T1).
 */
import type { Platform, TimerHandle } from '../../platform/contract.ts';
import type { Timing } from './timing.ts';

/** After a gap of this many ticks, pending I/O is processed first. */
const GAP_TICKS = 4;

export class Ticker {
  readonly #platform: Platform;
  readonly #timing: Timing;
  readonly #onTicks: (count: number) => void;
  readonly #delays: { observe(ms: number): void } | undefined;
  #timer: TimerHandle | null = null;
  /** A random phase keeps nodes from ticking in step (rule E5). */
  #origin: number;
  #delivered = 0;

  constructor(
    platform: Platform,
    timing: Timing,
    onTicks: (count: number) => void,
    delays?: { observe(ms: number): void },
  ) {
    const phase = new Uint8Array(1);
    platform.entropy.fill(phase);
    this.#platform = platform;
    this.#timing = timing;
    this.#onTicks = onTicks;
    this.#delays = delays;
    this.#origin = platform.clock.monotonicMs() - (phase[0]! / 256) * timing.tickMs;
  }

  start(): void {
    this.#delivered = this.#due();
    this.#schedule();
  }

  stop(): void {
    if (this.#timer !== null) this.#platform.timers.cancel(this.#timer);
    this.#timer = null;
  }

  #due(): number {
    const passed = this.#platform.clock.monotonicMs() - this.#origin;
    return Math.floor(passed / this.#timing.tickMs);
  }

  #schedule(): void {
    const next = this.#origin + (this.#delivered + 1) * this.#timing.tickMs;
    const wait = Math.max(0, next - this.#platform.clock.monotonicMs());
    this.#timer = this.#platform.timers.after(wait, () => {
      this.#delays?.observe(Math.max(0, this.#platform.clock.monotonicMs() - next));
      this.#fire();
    });
  }

  #fire(): void {
    const count = this.#due() - this.#delivered;
    this.#delivered += count;
    this.#schedule();
    if (count <= 0) return;
    const ticks = Math.min(count, this.#timing.electionTicks);
    if (count < GAP_TICKS) this.#onTicks(ticks);
    else this.#platform.timers.soon(() => this.#platform.timers.soon(() => this.#onTicks(ticks)));
  }
}
