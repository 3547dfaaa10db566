/**
 * The write lock of one database, as the leader has lent it to this node. The transactions that are waiting then run back
 * to back under it. The leader validates their commits, so a lost loan can only cause conflicts.
 */

import type { LoanGrant } from '../../wire/control-results.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import type { Host } from './host.ts';

/** No further transaction starts if the leader has not confirmed the loan for this long, besides round trips. */
const SILENT_MS = 300;
/** Two clocks that differ by at most this count as equal. */
export const EQUAL_CLOCKS_MS = 1000;

export class Loan {
  readonly id: string;
  readonly ticket: number;
  /** Every earlier write is at or before this index. */
  readonly index: LogIndex;
  /** This node's term when it got the grant. */
  readonly term: Term;
  /** Whether the times that statements have taken from this node's clock are usable. */
  readonly isClockRight: boolean;
  /** The number of writes and transactions that wait for it on the leader, as of the last keep-alive. */
  waiting = 0;
  /** The number of transactions that may still follow its holder. Null until the first one has it. */
  successors: number | null = null;
  /** Whether it must be returned after its holder. */
  isRecalled = false;
  /** When the leader last confirmed it, in monotonic milliseconds. */
  confirmedAt: number;
  readonly #host: Host;
  readonly #grantedAt: number;
  readonly #grantedWall: number;
  #newestWall = 0;

  constructor(host: Host, id: string, ticket: number, { wall, index }: LoanGrant) {
    this.#host = host;
    this.id = id;
    this.ticket = ticket;
    this.index = index;
    this.term = host.replica.raft.term;
    this.#grantedAt = host.now();
    this.confirmedAt = this.#grantedAt;
    this.#grantedWall = wall;
    this.isClockRight = Math.abs(host.options.platform.clock.wallMs() - wall) <= EQUAL_CLOCKS_MS;
  }

  /** Whether it must be returned before the next transaction. */
  get isDue(): boolean {
    const { replica, timeouts } = this.#host;
    const isSilent = this.#host.now() - this.confirmedAt > SILENT_MS + 2 * timeouts.quorumRttMs;
    return !this.successors || this.isRecalled || isSilent || replica.raft.term !== this.term;
  }

  /** The leader's date, which this node's clock does not affect. It never decreases, and is not before `atLeast`. */
  wall(atLeast: number = 0): number {
    const wall = this.#grantedWall + Math.floor(this.#host.now() - this.#grantedAt);
    this.#newestWall = Math.max(this.#newestWall, wall, atLeast);
    return this.#newestWall;
  }
}
