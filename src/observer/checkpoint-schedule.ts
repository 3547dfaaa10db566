/**
 * Schedules an observer's checkpoints by log growth and elapsed time (the `checkpoint` option). Under a CPU limit, one is
 * also due after an eighth of it, so that catching up makes progress across resets.
 */
import type { Platform, TimerHandle } from '../platform/contract.ts';
import type { ObserverOptions } from './contract.ts';

export class CheckpointSchedule {
  readonly #platform: Platform;
  readonly #limits: ObserverOptions['checkpoint'];
  /** Bytes applied since the last checkpoint, and the time of that checkpoint. */
  #bytes = 0;
  #since: number;
  /** The time spent applying since then, and the most that may be. */
  #appliedMs = 0;
  readonly #mostMs: number;
  #timer: TimerHandle | null = null;

  constructor({
    platform,
    checkpoint,
    cpuMs,
  }: Pick<ObserverOptions, 'platform' | 'checkpoint' | 'cpuMs'>) {
    this.#mostMs = (cpuMs || Infinity) / 8;
    this.#platform = platform;
    this.#limits = checkpoint;
    this.#since = platform.clock.monotonicMs();
  }

  applied(bytes: number, ms: number): void {
    this.#appliedMs += ms;
    this.#bytes += bytes;
  }

  /** Called when a checkpoint starts or a snapshot was installed. */
  restart(): void {
    this.#bytes = 0;
    this.#appliedMs = 0;
    this.#since = this.#platform.clock.monotonicMs();
  }

  /** Whether a checkpoint is due now. If not, schedules `take` for when one is. */
  isDue(take: () => void): boolean {
    const { bytes, ms } = this.#limits;
    const { clock, timers } = this.#platform;
    // Gaps alone are not worth a checkpoint.
    if (this.#bytes === 0) return false;
    if (this.#appliedMs >= this.#mostMs) return true;
    if (this.#bytes >= bytes || clock.monotonicMs() - this.#since >= ms) return true;
    this.#timer ??= timers.after(ms, () => {
      this.#timer = null;
      if (this.#bytes > 0) take();
    });
    return false;
  }

  stop(): void {
    if (this.#timer !== null) this.#platform.timers.cancel(this.#timer);
  }
}
