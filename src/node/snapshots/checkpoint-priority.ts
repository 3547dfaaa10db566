/**
 * Shares the event loop between applying entries, writing a checkpoint and merging checkpoints.
 * Normally checkpoints pause for writes. Once a restart would have to replay too much log, writes
 * are throttled for the checkpoint.
 */
import type { Timers } from '../../platform/contract.ts';
import type { Replica } from '../replica/replica.ts';

/**
 * Replay time beyond which applying yields to a running checkpoint. Otherwise commands of a second
 * each would leave it one 1 ms slice apiece, and it would never finish.
 */
const OVERDUE_MS = 2000;
/** Pause between the slices of a merge while a checkpoint is overdue. */
const YIELD_MS = 10;
/**
 * Pause between slices while writes arrive, so that a write is delayed by one slice instead of one
 * per loop iteration.
 */
const PAUSE_MS = 3;
/** Number of slices that pause after an applied entry. Followers apply only intermittently. */
const PAUSES = 4;

type Applying = Pick<Replica, 'appliedMs' | 'replay' | 'stateMachine' | 'throttleApplying'>;

export class CheckpointPriority {
  readonly #timers: Timers;
  readonly #replica: () => Applying;
  /** `Replica.appliedMs` when the newest checkpoint was cut. */
  #appliedMsThen = 0;
  /** Whether a checkpoint slice has run since the last merge slice. */
  #advances = false;
  /** The applied index at the last slice; 0 before a checkpoint's first slice. */
  #seen = 0;
  #pauses = 0;

  constructor(timers: Timers, replica: () => Applying) {
    this.#timers = timers;
    this.#replica = replica;
  }

  /** Estimated time to replay the log after the newest checkpoint. */
  get replayMs(): number {
    return this.#replica().appliedMs - this.#appliedMsThen;
  }

  get isOverdue(): boolean {
    return this.replayMs >= OVERDUE_MS;
  }

  /** Records a completed checkpoint that was cut at `appliedMs`. */
  taken(appliedMs: number): void {
    this.#appliedMsThen = appliedMs;
    this.#seen = 0;
    this.#pauses = 0;
  }

  /** Schedules the next slice of a checkpoint. */
  slice(work: () => void): void {
    this.#advances = true;
    this.#throttleApplying();
    this.#pace(work);
  }

  /**
   * Schedules the next slice of a merge. It yields to an overdue checkpoint, unless that is waiting
   * for the merge.
   */
  sliceBeside(work: () => void, isRunning: boolean): void {
    const isSecond = this.#advances && this.isOverdue;
    this.#advances = false;
    if (isRunning) this.#throttleApplying();
    if (isSecond) this.#timers.after(YIELD_MS, work);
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
   * Throttles applying by the cube of the replay time, because a checkpoint may take several times
   * as long to write as its changes took to apply. Startup replay is never throttled.
   */
  #throttleApplying(): void {
    const replica = this.#replica();
    if (this.isOverdue && replica.replay === null) {
      replica.throttleApplying((this.replayMs / OVERDUE_MS) ** 3);
    }
  }
}
