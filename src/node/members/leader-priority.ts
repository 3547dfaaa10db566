/**
 * Moves leadership to the healthy voter with the highest `leaderPriority` (rule T9). Elections
 * ignore priorities, so failover never waits for a preferred node.
 */
import type { ProgressView } from '../../raft/contract.ts';
import { backoff } from '../../util/retry.ts';
import type { ReplicaId } from '../../wire/entry.ts';
import type { Node } from '../node.ts';
import type { TransferWatch } from '../peers/transfer-watch.ts';
import { nodeIdOf } from '../reports/role-log.ts';
import { transferAfterTransactions } from '../transactions/grace.ts';

/** Election timeouts for which a preferred voter must be healthy. */
const HEALTHY_ELECTIONS = 10;
/** Each attempt doubles that time, in case the voter cannot win or keep the leadership. */
const MAX_HEALTHY_ELECTIONS = 640;
/** Attempts are forgotten after twice the longest such time. */
const FORGET_ELECTIONS = 2 * MAX_HEALTHY_ELECTIONS;

export class LeaderPriority {
  readonly #node: Node;
  readonly #transfers: TransferWatch;
  /** Since when each voter with a higher priority than this leader has been healthy. */
  #healthySince = new Map<ReplicaId, number>();
  #attempts = 0;
  #attemptedAt = 0;

  constructor(node: Node, transfers: TransferWatch) {
    this.#node = node;
    this.#transfers = transfers;
  }

  /** Called when this node's role changes. */
  reset(): void {
    this.#healthySince.clear();
  }

  lost(peer: ReplicaId): void {
    this.#healthySince.delete(peer);
  }

  /** Called periodically on the leader. */
  step(): void {
    const { replica, options, timing } = this.#node;
    const now = this.#node.now();
    const preferred = replica.raft
      .progress()
      .filter(
        (one) => this.#priorityOf(one) > (options.leaderPriority ?? 0) && this.#isHealthy(one),
      )
      .sort((a, b) => this.#priorityOf(b) - this.#priorityOf(a));
    this.#healthySince = new Map(
      preferred.map(({ replica: id }) => [id, this.#healthySince.get(id) ?? now]),
    );
    if (now - this.#attemptedAt > FORGET_ELECTIONS * timing.electionMs) this.#attempts = 0;
    const target = preferred.find((one) => this.#isDue(one, now))?.replica;
    if (target === undefined) return;
    if (transferAfterTransactions(replica, target) !== null) return;
    this.#attempts++;
    this.#attemptedAt = now;
    this.reset();
    const peer = nodeIdOf(this.#node, target);
    options.logger.info('transferring leadership', { peer, reason: 'leaderPriority' });
  }

  #priorityOf({ replica }: ProgressView): number {
    return this.#node.peers.connected(replica)?.peer.hello.leaderPriority ?? 0;
  }

  #isHealthy({ replica, learner, recovering, state }: ProgressView): boolean {
    const { lag, disk, timeouts } = this.#node;
    if (learner || recovering || state !== 'replicate' || disk.isFullAt(replica)) return false;
    if (this.#node.replica.diskHealth.isWorseAt(replica)) return false;
    return (lag.peerSilence(this.#node.now(), replica) ?? Infinity) < timeouts.requestMs;
  }

  #isDue({ replica: id, match }: ProgressView, now: number): boolean {
    const { replica, options, timing } = this.#node;
    const { raft, proposals } = replica;
    if (replica.areWritesDelayed || raft.membership.outgoing.length > 0) return false;
    const elections = backoff([HEALTHY_ELECTIONS, MAX_HEALTHY_ELECTIONS], this.#attempts + 1);
    let waitMs = elections * timing.electionMs;
    // A transfer aborts slow transactions, so it waits a while for a moment without any.
    const [transaction] = proposals.gate?.running() ?? [];
    if (transaction !== undefined) waitMs += options.limits.transactionMs;
    return (
      now - this.#healthySince.get(id)! >= waitMs &&
      match >= this.#transfers.expectedMatch(raft, id)
    );
  }
}
