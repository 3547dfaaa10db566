/**
 * The sliding window of a session's sequence numbers. Its floor lets the cluster discard older
 * results.
 */

export class WriteSession {
  readonly id: number;
  readonly #window: number;
  /** Ring buffer that marks the completed sequences above the floor. */
  readonly #completed: Uint8Array;
  #next = 1;
  #floor = 1;

  /**
   * `window` is the maximum distance from the oldest pending sequence to the newest. `widest` is
   * that limit for a commit.
   */
  constructor(id: number, window: number, widest: number = window) {
    this.id = id;
    this.#window = window;
    this.#completed = new Uint8Array(widest);
  }

  hasCapacity(isCommit?: boolean): boolean {
    return this.#next - this.#floor < (isCommit ? this.#completed.length : this.#window);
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
    const { length } = this.#completed;
    if (sequence < this.#floor || sequence >= this.#next) return;
    this.#completed[sequence % length] = 1;
    while (this.#floor < this.#next && this.#completed[this.#floor % length] === 1) {
      this.#completed[this.#floor % length] = 0;
      this.#floor++;
    }
  }
}
