/** Which sequence the next write of a session of this node takes, and up to where all of them are answered (rule C1). */
import type { CommandHeader } from '../../wire/command.ts';

/** The header of the next command. */
export class OwnSession implements CommandHeader {
  readonly session: number;
  sequence = 1;
  acknowledged = 1;
  /** Answered sequences above `acknowledged`. */
  readonly #answered = new Set<number>();

  constructor(session: number) {
    this.session = session;
  }

  /** The write with this sequence has its answer. */
  settle(sequence: number): void {
    if (sequence !== this.acknowledged) this.#answered.add(sequence);
    else if (this.#answered.size === 0) this.acknowledged++;
    else while (this.#answered.delete(++this.acknowledged));
  }
}
