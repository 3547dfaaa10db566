/**
 * A monotonic clock that caches its reading during one iteration of a replica's loop. Reading the
 * clock costs as much as encoding a write, and an iteration may handle hundreds of writes.
 */
import type { Clock } from '../../platform/contract.ts';

export class CachedClock {
  readonly #clock: Clock;
  /** An iteration is running or scheduled, so readings may be cached. */
  #isCaching = false;
  /** The cached reading, or −1. */
  #at = -1;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Never earlier than the last `begin` or `renew`. */
  now(): number {
    if (this.#at >= 0) return this.#at;
    const now = this.#clock.monotonicMs();
    if (this.#isCaching) this.#at = now;
    return now;
  }

  /** Starts caching, with a fresh reading. */
  begin(): void {
    this.#isCaching = true;
    this.#at = -1;
  }

  /** Discards the cached reading after slow work. */
  renew(): void {
    this.#at = -1;
  }

  /** Stops caching. */
  end(): void {
    this.#isCaching = false;
    this.#at = -1;
  }
}
