/** A bounded map for what a node remembers about credentials. Each takes kilobytes, and a site issues JWTs without end. */
import type { Clock } from '../../../platform/contract.ts';

/** Minimum interval between two searches for obsolete entries. */
const SWEEP_MS = 60_000;

export class CredentialCache<T> {
  /** Oldest first. */
  readonly #entries = new Map<string, T>();
  readonly #capacity: number;
  readonly #clock: Clock;
  readonly #isObsolete: (entry: T) => boolean;
  #sweptAt = 0;

  constructor(capacity: number, clock: Clock, isObsolete: (entry: T) => boolean) {
    this.#capacity = capacity;
    this.#clock = clock;
    this.#isObsolete = isObsolete;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** The entry may be obsolete. */
  get(key: string): T | undefined {
    return this.#entries.get(key);
  }

  put(key: string, entry: T): T {
    const entries = this.#entries;
    this.#sweep();
    entries.delete(key);
    if (entries.size >= this.#capacity) entries.delete(entries.keys().next().value!);
    entries.set(key, entry);
    return entry;
  }

  #sweep(): void {
    const now = this.#clock.monotonicMs();
    if (now - this.#sweptAt < SWEEP_MS) return;
    this.#sweptAt = now;
    for (const [key, entry] of this.#entries)
      if (this.#isObsolete(entry)) this.#entries.delete(key);
  }
}
