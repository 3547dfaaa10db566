/** Tracks where a leader's newest SQL write is, so that a transaction can tell whether it was overtaken. */
import type { LogIndex } from '../../wire/entry.ts';

export class SqlOrder {
  /** The number of SQL writes that were queued for the log. */
  count = 0;
  /** No SQL write is in a later entry. Infinity while one may be queued. */
  #lastIndex: number = 0;

  queued(): void {
    this.count++;
    this.#lastIndex = Infinity;
  }

  /** The queue is empty, and the log ends at `index`. */
  drained(index: LogIndex): void {
    if (this.#lastIndex === Infinity) this.#lastIndex = index;
  }

  /** It may err towards true. `index` must cover the entries of earlier leaders. */
  hasWriteAfter(index: LogIndex): boolean {
    return this.#lastIndex > index;
  }
}
