/** The leader's replication state for one follower (rule R4). */
import { assert } from '../util/assert.ts';
import type { LogIndex, ReplicaId } from '../wire/entry.ts';
import type { ProgressView, RaftLimits } from './contract.ts';
import { Inflights } from './inflights.ts';

/**
 * - `probe`: the follower's log is unknown. One append is sent per response or heartbeat.
 * - `replicate`: appends are pipelined from `next`, within the inflight window.
 * - `snapshot`: appends are paused until a snapshot has arrived.
 */
export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/** Lives for one leadership. Invariant: match < next. */
export class Progress {
  readonly replica: ReplicaId;
  match: LogIndex = 0;
  next: LogIndex;
  state: ProgressState = 'probe';
  /** The replica has responded since the last quorum check (rule P6). */
  active: boolean = false;
  /** Replies of other sessions are void (rule R8). */
  session: number;
  /** A probe is outstanding. */
  paused: boolean = false;
  /** `next` when the last probe was sent, or 0. */
  probed: LogIndex = 0;
  /** Entries were unacknowledged at the last heartbeat. Any acknowledgement clears it. */
  lagging: boolean = false;
  /** An empty append is due, to detect whether the whole window was lost (rule R7). */
  nudge: boolean = false;
  /**
   * The follower has reported where its log ends in this session. Until then `next` is a guess
   * (rule R14).
   */
  logEndKnown: boolean = false;
  commitSent: LogIndex = 0;
  /** Highest read round confirmed (rule L2). */
  readAcked: number = 0;
  /** The newest entry that a caller on the follower waits for. */
  awaited: LogIndex = 0;
  /** The follower may have committed up to here by itself, also in an earlier boot (rule F2). */
  announced: LogIndex = 0;
  /** The highest read round at which it had synced no uncommitted entry, and so had committed none (rule F5). */
  roundWithoutCommit: number = 0;
  /** A recovering replica does not count towards a quorum (rule D12). */
  recovering: boolean = false;
  /** Nonce of the recovering boot; 0 while unknown. */
  recoveryNonce: number = 0;
  /** The entry that completes its recovery; 0 until one is committed. */
  recoveryTarget: LogIndex = 0;
  readonly inflights: Inflights;

  constructor(replica: ReplicaId, next: LogIndex, session: number, limits: RaftLimits) {
    this.replica = replica;
    this.next = next;
    this.session = session;
    this.inflights = new Inflights(limits.maxInflightMessages, limits.maxInflightBytes);
  }

  /** The match index that counts towards a quorum. */
  get counted(): LogIndex {
    return this.recovering ? 0 : this.match;
  }

  /** No append may be sent now. */
  get blocked(): boolean {
    if (this.state === 'probe') return this.paused;
    return this.state === 'snapshot' || this.inflights.full;
  }

  becomeProbe(next: LogIndex): void {
    this.#become('probe');
    this.next = Math.max(next, this.match + 1);
  }

  becomeReplicate(): void {
    this.#become('replicate');
    this.next = this.match + 1;
  }

  becomeSnapshot(): void {
    this.#become('snapshot');
  }

  #become(state: ProgressState): void {
    this.state = state;
    this.paused = false;
    this.nudge = false;
    this.probed = 0;
    this.inflights.clear();
  }

  /** Records an append of `bytes` whose last entry is `last`. */
  sent(last: LogIndex, bytes: number): void {
    if (this.state === 'probe') {
      this.paused = true;
      this.probed = this.next;
      return;
    }
    assert(this.state === 'replicate', 'no appends while a snapshot is under way');
    if (last < this.next) return;
    this.inflights.add(last, bytes);
    this.next = last + 1;
  }

  /** Records an acknowledgement. Returns whether `match` advanced; it never decreases (rule R4). */
  acknowledged(index: LogIndex): boolean {
    this.lagging = false;
    this.logEndKnown = true;
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    return true;
  }

  /**
   * Records that the append after index `rejected` was refused, and that entries up to `hint` may
   * match. Returns false for a stale rejection (rule R6).
   */
  rejected(rejected: LogIndex, hint: LogIndex): boolean {
    if (this.state === 'replicate') {
      if (rejected <= this.match) return false;
      this.becomeProbe(Math.min(rejected, hint + 1));
      return true;
    }
    if (this.state !== 'probe' || rejected !== this.next - 1) return false;
    this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
    this.paused = false;
    this.logEndKnown = true;
    return true;
  }

  /** Starts a new session, which voids all earlier acknowledgements (rule R8). */
  restart(session: number, recovering: boolean): void {
    this.session = session;
    this.recovering = recovering;
    this.recoveryNonce = 0;
    this.recoveryTarget = 0;
    // The follower probably still has its log. If not, it rejects the probe.
    this.becomeProbe(this.next);
    this.match = 0;
    this.logEndKnown = false;
    this.commitSent = 0;
    this.readAcked = 0;
    this.lagging = false;
  }

  view(learner: boolean): ProgressView {
    const { replica, match, next, state, active, recovering } = this;
    return { replica, match, next, state, active, learner, recovering };
  }
}
