/**
 * The sliding window of a session's sequence numbers. Its floor lets the cluster discard older
 * results.
 */

export class WriteSession {
  readonly id: number;
  readonly #window: number;
  readonly #widest: number;
  /** The completed sequences above the floor. */
  readonly #completed = new Set<number>();
  #next = 1;
  #floor = 1;

  /**
   * `window` is the maximum distance from the oldest pending sequence to the newest. `widest` is
   * that limit for a commit.
   */
  constructor(id: number, window: number, widest: number = window) {
    this.id = id;
    this.#window = window;
    this.#widest = widest;
  }

  hasCapacity(isCommit?: boolean): boolean {
    return this.#next - this.#floor < (isCommit ? this.#widest : this.#window);
  }

  /** Every lower sequence has completed or was abandoned. */
  get acknowledged(): number {
    return this.#floor;
  }

  take(): number {
    return this.#next++;
  }

  /** Marks a sequence as completed or abandoned. */
  complete(sequence: number): void {
    if (sequence < this.#floor || sequence >= this.#next) return;
    if (sequence > this.#floor) {
      this.#completed.add(sequence);
      return;
    }
    do this.#floor++;
    while (this.#completed.delete(this.#floor));
  }
}
