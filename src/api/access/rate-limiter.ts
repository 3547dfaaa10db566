/** A token-bucket rate limiter. */

export class RateLimiter {
  readonly #perMs: number;
  readonly #burst: number;
  #left = 0;
  #countedAt = -Infinity;

  constructor(perSecond: number, burst: number = perSecond) {
    this.#perMs = perSecond / 1000;
    this.#burst = burst;
  }

  /** Counts one event at `now`, in monotonic milliseconds. Returns false if it exceeds the rate. */
  take(now: number): boolean {
    this.charge(0, now);
    if (this.#left < 1) return false;
    this.#left--;
    return true;
  }

  /** Counts events without a check. Later ones are refused until the rate has made up for them. */
  charge(events: number, now: number): void {
    this.#left = Math.min(this.#burst, this.#left + (now - this.#countedAt) * this.#perMs);
    this.#countedAt = now;
    this.#left -= events;
  }
}
