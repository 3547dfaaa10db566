/** Orders the steps of one transaction: each runs once, and a pipelined one runs after its predecessor. */

import { badRequest } from '../../util/error.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import { PIPELINE_MAX } from '../../wire/transaction-steps.ts';
import type { PendingWrite } from '../writes/pending-write.ts';
import { failedOutcome } from '../writes/write-errors.ts';

/** Responses up to this size are retained for the duplicates of pipelined steps. */
const RECENT_BYTES = 1024;

export class Sequencer {
  readonly isPipelined: boolean;
  /** The follower that forwarded the latest step, or 0. */
  origin: number;
  /** The numbers of all steps that have started. */
  readonly numbers: Set<number> = new Set();
  newest: number = 0;
  /** The newest step and its duplicates, until it finishes. */
  waiting: PendingWrite[] = [];
  /** The response to the newest step, once it has finished. */
  #response: CommandOutcome | undefined;
  /** Pipelined steps that wait for their predecessors, with their duplicates, by number. */
  readonly #queued = new Map<number, PendingWrite[]>();
  /** Small responses to the recent pipelined steps, by number. */
  readonly #recent = new Map<number, CommandOutcome>();

  /** `begin` is null if an earlier leader received it. */
  constructor(begin: PendingWrite | null, number: number, isPipelined: boolean) {
    this.isPipelined = isPipelined;
    this.origin = begin?.origin ?? 0;
    this.start(number, begin === null ? [] : [begin]);
  }

  /** Whether a client still waits for the newest step. */
  get isAwaited(): boolean {
    return this.waiting.some(({ done }) => done !== null);
  }

  /** Queues a pipelined step unless its predecessor has finished. Throws `BAD_REQUEST`. */
  queues(write: PendingWrite, number: number): boolean {
    const ahead = number - this.newest;
    if (ahead <= (this.#response ? 1 : 0)) return false;
    if (ahead > PIPELINE_MAX) throw badRequest(`at most ${PIPELINE_MAX} steps may be in flight`);
    this.#queued.set(number, joined(this.#queued.get(number) ?? [], write));
    return true;
  }

  start(number: number, writes: PendingWrite[]): void {
    this.numbers.add(number);
    this.newest = number;
    this.waiting = writes;
    this.#response = undefined;
  }

  /** Handles a step that must not run. A duplicate of the newest step, or of a pipelined one, gets the same response. */
  repeat(write: PendingWrite, number: number): CommandOutcome | 'waits' | 'outOfOrder' {
    if (number !== this.newest) {
      if (!this.isPipelined || !this.numbers.has(number)) return 'outOfOrder';
      return this.#recent.get(number) ?? notKept();
    }
    if (this.#response) return this.#response;
    this.waiting = joined(this.waiting, write);
    return 'waits';
  }

  /** Finishes the newest step, and returns its queued successor. `fits` tells whether the response may be retained. */
  finish(response: CommandOutcome, bytes: number, fits: boolean): PendingWrite[] | undefined {
    const { newest } = this;
    this.#response = fits ? response : notKept();
    this.waiting = [];
    this.#recent.delete(newest - PIPELINE_MAX);
    if (this.isPipelined && bytes <= RECENT_BYTES) this.#recent.set(newest, response);
    const next = this.#queued.get(newest + 1);
    this.#queued.delete(newest + 1);
    return next;
  }

  takeQueued(): PendingWrite[] {
    const writes = [...this.#queued.values()].flat();
    this.#queued.clear();
    return writes;
  }
}

function joined(duplicates: readonly PendingWrite[], write: PendingWrite): PendingWrite[] {
  return [...duplicates.filter(({ done }) => done), write];
}

function notKept(): CommandOutcome {
  const message = 'the response was lost, and the result was too large to keep for a retry';
  return failedOutcome('RESULT_NOT_KEPT', message, 'not-applied');
}
