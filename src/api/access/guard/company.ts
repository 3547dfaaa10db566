/** Whether a token has the node to itself, and for how long another token's request counts as company. */

const COMPANY_MS = 1000;

/** Who has asked a node lately without flooding it. */
export class Company {
  #last: object | undefined;
  #lastAt = -Infinity;
  /** When anybody but the last one asked. */
  #otherAt = -Infinity;

  /** `who` asks at `now`, monotonic milliseconds. */
  note(who: object, now: number): void {
    if (who !== this.#last) this.#otherAt = this.#lastAt;
    this.#last = who;
    this.#lastAt = now;
  }

  /** Whether anybody but `who` has asked lately. */
  isBeside(who: object, now: number): boolean {
    return now - (who === this.#last ? this.#otherAt : this.#lastAt) < COMPANY_MS;
  }
}
