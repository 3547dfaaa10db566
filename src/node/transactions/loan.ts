/**
 * The write lock of one database, as the leader has lent it to this node. The node's transactions run back to back under
 * it, each on the pages of its predecessor. The leader validates their commits, so a lost loan can only cause conflicts.
 */

import type { LoanGrant } from '../../wire/control-results.ts';
import type { LogIndex, Term } from '../../wire/entry.ts';
import type { Host } from './host.ts';

/** No further transaction starts under a loan of this age, so that other nodes get their turn. */
const LOAN_MS = 10;
/** A handover takes about this many round trips. A loan may last as long, or a distant node would mostly wait. */
const HANDOVER_ROUND_TRIPS = 3;
/** Two clocks that differ by at most this count as equal. */
export const EQUAL_CLOCKS_MS = 1000;

export class Loan {
  readonly id: string;
  readonly ticket: number;
  /** Every earlier write is at or before this index. */
  readonly index: LogIndex;
  /** This node's term when it got the grant. */
  readonly term: Term;
  /** Monotonic milliseconds. */
  readonly grantedAt: number;
  /** Whether the times that statements have taken from this node's clock are usable. */
  readonly isClockRight: boolean;
  /** The number of writes and transactions that wait for it on the leader, as of the last keep-alive. */
  waiting = 0;
  readonly #host: Host;
  readonly #grantedWall: number;
  #newestWall = 0;
  #usedFrom = Infinity;

  constructor(host: Host, id: string, ticket: number, { wall, index }: LoanGrant) {
    this.#host = host;
    this.id = id;
    this.ticket = ticket;
    this.index = index;
    this.term = host.replica.raft.term;
    this.grantedAt = host.now();
    this.#grantedWall = wall;
    this.isClockRight = Math.abs(host.options.platform.clock.wallMs() - wall) <= EQUAL_CLOCKS_MS;
  }

  /** This node has applied `index`. */
  use(): void {
    this.#usedFrom = this.#host.now();
  }

  get isInUse(): boolean {
    return this.#usedFrom !== Infinity;
  }

  /** Whether it must be returned before the next transaction. */
  get isDue(): boolean {
    const handoverMs = HANDOVER_ROUND_TRIPS * this.#host.timeouts.quorumRttMs;
    return this.#host.now() - this.#usedFrom >= Math.max(LOAN_MS, handoverMs);
  }

  /** The leader's date, which this node's clock does not affect. It never decreases, and is not before `atLeast`. */
  wall(atLeast: number = 0): number {
    const wall = this.#grantedWall + Math.floor(this.#host.now() - this.grantedAt);
    this.#newestWall = Math.max(this.#newestWall, wall, atLeast);
    return this.#newestWall;
  }
}
