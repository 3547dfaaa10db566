/** When a read of a volatile cache may run that is not `stale`: after a round to a majority, shared by all that wait. */
import type { Raft, ReadGrant } from '../../raft/contract.ts';
import type { LogIndex } from '../../wire/entry.ts';
import type { QuorliteError } from '../../wire/error.ts';

interface Waiting {
  readonly deadline: number;
  readonly pass: (error: QuorliteError | null) => void;
  /** 0 until one is asked for. */
  round: number;
  /** What has to be applied; `Infinity` until its round is granted. */
  index: LogIndex;
}

/** See the file's comment. */
export class VolatileReads {
  /** In the order in which they came. */
  readonly #waiting = new Set<Waiting>();
  #rounds = 0;
  #wantsRound = false;

  get pending(): number {
    return this.#waiting.size;
  }

  /** Returns how to give up. */
  add(deadline: number, pass: Waiting['pass']): () => void {
    const waiting: Waiting = { deadline, pass, round: 0, index: Infinity };
    this.#waiting.add(waiting);
    this.#wantsRound = true;
    return () => void this.#waiting.delete(waiting);
  }

  /** Asks for one round for all that have none. */
  flush(raft: Raft): void {
    if (!this.#wantsRound || raft.leader === 0) return;
    this.#wantsRound = false;
    const round = ++this.#rounds;
    for (const waiting of this.#waiting) waiting.round ||= round;
    raft.readIndex(round);
  }

  /** A round is good for those that were asked for before it, too. */
  granted({ context, index }: ReadGrant): void {
    for (const waiting of this.#waiting) {
      if (waiting.round === 0 || waiting.round > context) return;
      waiting.index = Math.min(waiting.index, index);
    }
  }

  applied(index: LogIndex): void {
    if (this.#waiting.size === 0) return;
    for (const waiting of this.#waiting) {
      if (waiting.index > index) return;
      this.#settle(waiting, null);
    }
  }

  /** A round was lost: the next one stands for it. */
  askAgain(): void {
    this.#wantsRound = this.#waiting.size > 0;
  }

  /** Another epoch has begun: what was granted means nothing in its log. */
  startOver(): void {
    for (const waiting of this.#waiting) waiting.index = Infinity;
    this.askAgain();
  }

  /** Refuses those whose deadline is not behind `now`. */
  refuse(now: number, error: () => QuorliteError): void {
    for (const waiting of [...this.#waiting])
      if (waiting.deadline <= now) this.#settle(waiting, error());
  }

  #settle(waiting: Waiting, error: QuorliteError | null): void {
    if (this.#waiting.delete(waiting)) waiting.pass(error);
  }
}
