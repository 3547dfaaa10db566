/**
 * How long a checkpoint pauses for writes, and how much writes slow down for a checkpoint that is overdue.
 * Applying, a checkpoint that is written and a merge beside
 * it share one loop: who gives way to whom. It depends on what a start would have to apply, which a checkpoint ends.
 */
import type { Timers } from '../../platform/contract.ts';
import type { Replica } from '../replica/replica.ts';

/**
 * Beyond this, applying gives way to a checkpoint that is being written, milliseconds. A command that takes a second would
 * otherwise leave it one slice of a millisecond, and none would ever be finished.
 */
const OVERDUE_MS = 2000;
/** How long a merge then leaves it alone between two slices, milliseconds. */
const GIVE_WAY_MS = 10;
/** Between two slices while writes come and nothing is overdue, milliseconds: a write meets one slice, not one in each of its turns. */
const PAUSE_MS = 3;
/** Slices that pause behind an applied entry: followers apply only now and then. */
const PAUSES = 4;

/** See the file's comment. */
export class CheckpointPriority {
  readonly #timers: Timers;
  readonly #replica: () => Replica;
  /** How long this node had applied entries when the newest checkpoint was cut. */
  #appliedMsThen = 0;
  /** Whether a checkpoint was written on since the last piece of a merge. */
  #advances = false;
  /** What was applied at the last slice; 0 before the first one of a checkpoint. */
  #seen = 0;
  #pauses = 0;

  constructor(timers: Timers, replica: () => Replica) {
    this.#timers = timers;
    this.#replica = replica;
  }

  /** About how long a start would apply what is behind the newest checkpoint, milliseconds. */
  get replayMs(): number {
    return this.#replica().appliedMs - this.#appliedMsThen;
  }

  get isOverdue(): boolean {
    return this.replayMs >= OVERDUE_MS;
  }

  /** A checkpoint is the newest that was cut when this node had applied entries for `appliedMs`. */
  taken(appliedMs: number): void {
    this.#appliedMsThen = appliedMs;
    this.#seen = 0;
    this.#pauses = 0;
  }

  /** Schedules the next piece of a checkpoint. */
  slice(work: () => void): void {
    this.#advances = true;
    this.#giveWay();
    this.#pace(work);
  }

  /** The same of a merge, while a checkpoint `isRunning` or not. It leaves one alone that is overdue, unless that waits for it. */
  sliceBeside(work: () => void, isRunning: boolean): void {
    const isSecond = this.#advances && this.isOverdue;
    this.#advances = false;
    if (isRunning) this.#giveWay();
    if (isSecond) this.#timers.after(GIVE_WAY_MS, work);
    else this.#pace(work);
  }

  #pace(work: () => void): void {
    const { stateMachine, replay } = this.#replica();
    const { index } = stateMachine.applied;
    if (this.#seen > 0 && index > this.#seen) this.#pauses = PAUSES;
    this.#seen = index;
    if (this.#pauses-- > 0 && !this.isOverdue && replay === null)
      this.#timers.after(PAUSE_MS, work);
    else this.#timers.soon(work);
  }

  /**
   * Applying gives way the more, the longer a start would take; steeply, since a checkpoint may take several times as long to
   * write as its changes took to apply. A start itself is not held up.
   */
  #giveWay(): void {
    const replica = this.#replica();
    if (this.isOverdue && replica.replay === null) {
      replica.restApplying((this.replayMs / OVERDUE_MS) ** 3);
    }
  }
}
