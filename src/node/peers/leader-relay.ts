/**
 * Lets a follower that is catching up serve remote clients, although its replica is old or empty. It gets the facts that
 * such a replica lacks from the leader's status, and passes the writes that need a current replica to the leader.
 */
import { restartMs } from '../../util/deadline.ts';
import { QuorliteError } from '../../util/error.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { ClusterStatus, WriteRequest } from '../contract.ts';
import type { Node } from '../node.ts';
import { cannotServe, mayHandBack } from '../replica/outage.ts';
import { writeTimeout } from '../writes/write-errors.ts';
import type { LeaderReads } from './forwarded-reads.ts';

/** A write that awaits the leader's response. */
interface Relayed {
  readonly to: ReplicaId;
  readonly request: WriteRequest;
  deadline: number;
  fail(error: QuorliteError): void;
}

const UNKNOWN = { outcome: 'unknown' } as const;

export class LeaderRelay {
  /** The leader's recent status. Null unless this node is catching up. */
  status: ClusterStatus | null = null;
  readonly #node: Node;
  readonly #calls: LeaderReads;
  readonly #relayed = new Set<Relayed>();
  #askAt = 0;

  constructor(node: Node, calls: LeaderReads) {
    this.#node = node;
    this.#calls = calls;
  }

  tick(): void {
    if (this.#node.availability.isCatchingUp) this.#askLeader();
    else this.status = null;
    for (const relayed of [...this.#relayed]) this.#expire(relayed);
  }

  #askLeader(): void {
    const { replica, requests, timeouts, watchers } = this.#node;
    const { leader, role } = replica.raft;
    const now = this.#node.now();
    if (leader === 0 || role === 'leader' || now < this.#askAt) return;
    this.#askAt = now + timeouts.requestMs;
    requests.ask(leader, { op: 'status' }, timeouts.requestMs, (error, status) => {
      if (error) return;
      this.status = status as ClusterStatus;
      replica.leaderLevel = Math.max(replica.leaderLevel, this.status.features.level);
      replica.wake();
      watchers.changed();
    });
  }

  /**
   * Runs a write on the leader, and returns a function that aborts it. Returns null if this node must run it. The write is
   * sent once, so only a caller with a session or a key can repeat it after an unknown outcome.
   */
  write(request: WriteRequest, done: (outcome: CommandOutcome) => void): (() => void) | null {
    const { availability, peers, replica } = this.#node;
    // A later write must not overtake the relayed ones.
    if (!availability.isCatchingUp && this.#relayed.size === 0) return null;
    const to = replica.raft.leader;
    if (!peers.connected(to)) return null;
    const finish = (outcome: CommandOutcome): void => {
      if (!this.#relayed.delete(relayed)) return;
      replica.reads.saw(outcome.index);
      done(outcome);
    };
    const relayed: Relayed = {
      to,
      request,
      deadline: this.#node.now() + request.timeoutMs,
      fail(error) {
        cancel?.();
        finish({ ok: false, index: 0, error });
      },
    };
    const cancel = this.#calls.write(to, request, finish);
    if (cancel === null) return null;
    this.#relayed.add(relayed);
    return () =>
      relayed.fail(new QuorliteError('ABORTED', 'the caller aborted the request', UNKNOWN));
  }

  #expire(relayed: Relayed): void {
    const { replica, availability } = this.#node;
    const { outage } = availability;
    const { request } = relayed;
    const now = this.#node.now();
    if (replica.slowLink !== '' && restartMs(request) > 0)
      relayed.deadline = now + restartMs(request);
    if (replica.raft.leader !== relayed.to)
      relayed.fail(new QuorliteError('LEADER_CHANGED', 'the leader changed', UNKNOWN));
    else if (relayed.deadline <= now) relayed.fail(writeTimeout(true, 'unknown', replica.slowLink));
    else if (outage?.canForward === false && mayHandBack(request, relayed.deadline - now))
      relayed.fail(cannotServe(outage, 'unknown'));
  }
}
