/**
 * The leader's queue of linearizable reads. Rounds are identified by a counter, never by a caller's
 * value (rule L2).
 */
import type { LogIndex, ReplicaId } from '../wire/entry.ts';

/**
 * The origin of a read. `context` is the local caller's context, or a follower's sequence number.
 */
export interface Requester {
  readonly replica: ReplicaId;
  readonly context: number;
  readonly leaseMs: number;
}

/** A read and the index that must be applied before it runs. */
export interface PendingRead {
  readonly requester: Requester;
  readonly index: LogIndex;
  readonly round: number;
  /** Its request has confirmed the leader (rule F1). */
  readonly isConfirmed: boolean;
}

/**
 * A round is one broadcast of heartbeats. A read belongs to the first round sent after it arrived.
 * A quorum of responses to that round or a later one confirms it.
 */
export class ReadQueue {
  /** Number of the last round sent. */
  round: number = 0;
  /** Reads that arrived before the leader committed an entry of its term (rule L1). */
  #delayed: Requester[] = [];
  #pending: PendingRead[] = [];
  /** A pending read needs a round that has not been sent yet. */
  #needsRound = false;

  get size(): number {
    return this.#delayed.length + this.#pending.length;
  }

  /** Holds a read until `ready` is called. */
  delay(requester: Requester): void {
    this.#delayed.push(requester);
  }

  add(requester: Requester, index: LogIndex, isConfirmed: boolean = false): void {
    this.#pending.push({ requester, index, round: this.round + 1, isConfirmed });
    this.#needsRound = true;
  }

  /** Adds all delayed reads at commit index `index`. */
  ready(index: LogIndex): void {
    for (const requester of this.#delayed) this.add(requester, index);
    this.#delayed = [];
  }

  /** Starts a round if one is needed. If it returns true, the caller sends the heartbeats. */
  startRound(): boolean {
    if (!this.#needsRound) return false;
    this.#needsRound = false;
    this.round++;
    return true;
  }

  /** Removes and returns the confirmed reads that `mayGrant` accepts. A quorum has acknowledged `round`. */
  confirm(round: number, mayGrant: (read: PendingRead) => boolean = () => true): PendingRead[] {
    const granted: PendingRead[] = [];
    const waiting: PendingRead[] = [];
    for (const read of this.#pending) {
      const isConfirmed = read.isConfirmed || read.round <= round;
      if (isConfirmed && mayGrant(read)) granted.push(read);
      else waiting.push(read);
    }
    this.#pending = waiting;
    return granted;
  }

  drain(): Requester[] {
    const requesters = this.#pending.map((read) => read.requester).concat(this.#delayed);
    this.#pending = [];
    this.#delayed = [];
    this.#needsRound = false;
    return requesters;
  }
}
