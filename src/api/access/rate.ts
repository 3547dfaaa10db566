/** A rate with a burst, as a token bucket. */

/** See the file's comment. */
export class Rate {
  readonly #perMs: number;
  readonly #burst: number;
  #left = 0;
  #countedAt = -Infinity;

  constructor(perSecond: number, burst: number = perSecond) {
    this.#perMs = perSecond / 1000;
    this.#burst = burst;
  }

  /** Counts one at `now`, monotonic milliseconds; false when it is one too many. */
  take(now: number): boolean {
    this.#left = Math.min(this.#burst, this.#left + (now - this.#countedAt) * this.#perMs);
    this.#countedAt = now;
    if (this.#left < 1) return false;
    this.#left--;
    return true;
  }
}
