/**
 * Tracks whether an observer has caught up with its cluster since it started. Until then its data is from an arbitrary
 * earlier point in the log: `ready` waits, and so do the local reads that `holdsBack` names.
 */
import type { Consistency } from '../node/contract.ts';
import type { Platform, TimerHandle } from '../platform/contract.ts';
import { ASK_AGAIN_MS, ASK_MS, POSITION_MS } from './limits.ts';

export class CatchUp {
  /** It has applied everything that was acknowledged before it started. */
  isDone = false;
  readonly #platform: Platform;
  readonly #startedAt: number;
  /** It started with the data of an earlier run, which had caught up. */
  readonly #hasStoredData: boolean;
  #timer: TimerHandle | null = null;

  constructor(platform: Platform, hasStoredData: boolean) {
    this.#platform = platform;
    this.#hasStoredData = hasStoredData;
    this.#startedAt = platform.clock.monotonicMs();
  }

  /**
   * Whether the data may be read and stored, because it has caught up in this run or an earlier
   * one.
   */
  get isUsable(): boolean {
    return this.isDone || this.#hasStoredData;
  }

  get #elapsedMs(): number {
    return this.#platform.clock.monotonicMs() - this.#startedAt;
  }

  /**
   * How much longer a local read waits for the observer to catch up, in milliseconds. Stored data must stay readable
   * offline, so only `session` reads wait for newer data, and only for `waitMs` after the start or the download's progress.
   */
  holdsBack(consistency: Consistency, waitMs: number, progressAt: number): number {
    if (!this.isUsable) return Infinity;
    if (this.isDone || consistency !== 'session') return 0;
    return Math.max(this.#startedAt, progressAt) + waitMs - this.#platform.clock.monotonicMs();
  }

  /**
   * Takes the observer's current lag. A source node may itself lack the latest writes, which a lag longer than the time
   * since the start reveals. One that stays further behind is accepted after `POSITION_MS`.
   */
  update(lagMs: number | null): void {
    const elapsedMs = this.#elapsedMs;
    this.isDone ||= lagMs !== null && (lagMs <= elapsedMs || elapsedMs >= POSITION_MS);
  }

  /** Schedules another request for the cluster's position, unless it has caught up by then. */
  askAgain(ask: () => void): void {
    if (this.isDone) return;
    const ms = this.#elapsedMs < POSITION_MS ? ASK_AGAIN_MS : ASK_MS;
    this.#timer ??= this.#platform.timers.after(ms, () => {
      this.#timer = null;
      if (!this.isDone) ask();
    });
  }

  stop(): void {
    if (this.#timer !== null) this.#platform.timers.cancel(this.#timer);
  }
}
