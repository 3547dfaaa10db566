/** Detects whether a token shares the node with other recently active tokens. */

const WINDOW_MS = 1000;

export class TokenContention {
  #last: object | undefined;
  #lastAt = -Infinity;
  /** Time of the last request by a token other than `#last`. */
  #otherAt = -Infinity;

  /** Records a request that is not part of a flood. `now` is in monotonic milliseconds. */
  record(who: object, now: number): void {
    if (who !== this.#last) this.#otherAt = this.#lastAt;
    this.#last = who;
    this.#lastAt = now;
  }

  /** Whether a token other than `who` was active within `WINDOW_MS`. */
  isContended(who: object, now: number): boolean {
    return now - (who === this.#last ? this.#otherAt : this.#lastAt) < WINDOW_MS;
  }
}
