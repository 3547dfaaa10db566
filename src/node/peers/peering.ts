/** The components that a node creates when its first peer connects. It gets them through `peer-code.ts`. */

import { QuorliteError } from '../../util/error.ts';
import type { NodeService, QueryRequest } from '../contract.ts';
import { LeaderPriority } from '../members/leader-priority.ts';
import type { Node } from '../node.ts';
import { SnapshotInstaller } from '../snapshots/snapshot-installer.ts';
import { SnapshotSender } from '../snapshots/snapshot-sender.ts';
import { type TrafficOptions, VolatileTraffic } from '../volatile/traffic.ts';
import type { WriteName } from '../writes/pending-write.ts';
import { EntryPreloads } from './entry-preloads.ts';
import { FollowerTrials } from './follower-trials.ts';
import { tokenDigestOf } from './forwarded-reads.ts';
import { LeaderRelay } from './leader-relay.ts';
import { PeerTraffic } from './peer-traffic.ts';
import { TransferWatch } from './transfer-watch.ts';

export function openPeering(node: Node): Peering {
  return new Peering(node);
}

export class Peering {
  readonly sender: SnapshotSender;
  readonly installer: SnapshotInstaller;
  readonly traffic: PeerTraffic;
  readonly relay: LeaderRelay;
  readonly preloads: EntryPreloads;
  readonly trials: FollowerTrials;
  readonly transfers: TransferWatch;
  readonly priority: LeaderPriority;
  readonly #node: Node;

  constructor(node: Node) {
    this.#node = node;
    this.sender = new SnapshotSender(node);
    this.installer = new SnapshotInstaller(node);
    this.transfers = new TransferWatch(node);
    this.traffic = new PeerTraffic(node, this, this.transfers);
    this.relay = new LeaderRelay(node, this.traffic.leaderReads);
    this.preloads = new EntryPreloads(node, () => node.replica.wake());
    this.trials = new FollowerTrials(node);
    this.priority = new LeaderPriority(node, this.transfers);
  }

  openVolatileTraffic(options: TrafficOptions): VolatileTraffic {
    return new VolatileTraffic(this.#node, options);
  }

  get #isFollowing(): boolean {
    const { leader, role } = this.#node.replica.raft;
    return leader !== 0 && role !== 'leader';
  }

  /** The leader, which can run this follower's reads. */
  leaderReads(): Pick<NodeService, 'query' | 'stream'> | null {
    if (!this.#isFollowing) return null;
    const { leader } = this.#node.replica.raft;
    const reads = this.traffic.leaderReads;
    return {
      query: (request, done) => reads.query(leader, this.#notBeforeApplied(request), done),
      stream: (request, done) => reads.stream(leader, this.#notBeforeApplied(request), done),
    };
  }

  /** A new leader may have applied less than this node, and would then not know the read's token. */
  #notBeforeApplied(request: QueryRequest): QueryRequest {
    const { applied } = this.#node.replica.applyWaiters;
    return { ...request, minIndex: Math.max(request.minIndex ?? 0, applied) };
  }

  /** Reports to the leader that the callers of these forwarded writes have stopped waiting. */
  abandon(writes: readonly WriteName[]): void {
    if (!this.#isFollowing) return;
    this.traffic.leaderReads.notify(this.#node.replica.raft.leader, { op: 'abandon', writes });
  }

  /** Checks that the leader has the same tokens as this node. Returns false, and never calls `done`, if it cannot ask. */
  confirmTokens(timeoutMs: number, done: (error: QuorliteError | null) => void): boolean {
    if (!this.#isFollowing) return false;
    const { timers } = this.#node.options.platform;
    const { leader } = this.#node.replica.raft;
    const notReady = (why: string): void => done(new QuorliteError('NOT_READY', why));
    let cancel = (): void => {};
    const timer = timers.after(timeoutMs, () => {
      cancel();
      notReady('the leader did not respond');
    });
    cancel = this.traffic.leaderReads.tokenDigest(leader, timeoutMs, (error, digest) => {
      timers.cancel(timer);
      if (error || digest === tokenDigestOf(this.#node)) done(error);
      else notReady('the tokens have changed, and this node has not caught up yet');
    });
    return true;
  }
}
