/** Raft messages. `message-encoding.ts` has their wire format. */
import type { Entry, LogIndex, ReplicaId, Term } from './entry.ts';

/** The numbers are part of the wire format: append only. */
export const MessageType = {
  preVote: 1,
  preVoteReply: 2,
  vote: 3,
  voteReply: 4,
  append: 5,
  appendReply: 6,
  heartbeat: 7,
  heartbeatReply: 8,
  /**
   * Announces a snapshot for a follower whose next entry is compacted. The data travels on a
   * separate lane.
   */
  snapshot: 9,
  timeoutNow: 10,
  /** A follower asks the leader for a read index. */
  readIndex: 11,
  readIndexReply: 12,
  /** The receiver was removed from the cluster at `index` (rule M9). */
  removed: 13,
} as const;
export type MessageType = (typeof MessageType)[keyof typeof MessageType];

/**
 * All message types share one shape, which keeps the core monomorphic. Unused fields are 0, false
 * or empty.
 */
export interface Message {
  readonly type: MessageType;
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  /** The sender's term; for preVote the term it would campaign in. */
  readonly term: Term;
  /**
   * append: index before the first entry. appendReply: last index matched, or the rejected one. vote: last index.
   * snapshot: its index. heartbeat: the index that the leader announces as synced, or 0 (rule F2). heartbeatReply: the
   * follower's last synced index (rule F5). The last two are used from feature level 8.
   */
  readonly index: LogIndex;
  /** Term of the entry at `index`. */
  readonly logTerm: Term;
  /**
   * The sender's commit index; in heartbeats min(match, commit) (rule R2). Vote messages put its
   * term in `hintTerm`, so that a replica with that entry learns that it is committed.
   */
  readonly commit: LogIndex;
  readonly reject: boolean;
  /**
   * In a vote request: overrides the lease, for a leadership transfer (rule P3). In an appendReply:
   * a caller on the follower is waiting for entries, so the leader should not delay them.
   */
  readonly force: boolean;
  /**
   * In a rejected append: the follower's last (index, term) that does not exceed the probe's (rule
   * R5).
   *
   * During recovery: the follower's accepting replies carry its boot nonce in `hintTerm`.
   * Heartbeats echo the nonce, with the recovery target in `hintIndex`, or 0 while there is none.
   */
  readonly hintIndex: LogIndex;
  readonly hintTerm: Term;
  /**
   * In replies and readIndex: the sender may have lost entries, so it does not count (rule D12).
   */
  readonly recovering: boolean;
  /**
   * Heartbeats carry the latest read round, and replies echo it (rule L2). In readIndex: the
   * follower's request number.
   */
  readonly read: number;
  /**
   * The replication session of an append, a heartbeat or a reply (rule R8). A heartbeat with
   * session 0 only carries the commit index or an announcement, and gets no reply.
   */
  readonly session: number;
  /**
   * In readIndex and its reply: the duration of a read lease. In a heartbeat or voteReply: for how long read leases may
   * still be held. It is 0 below feature level 4.
   */
  readonly leaseMs: number;
  readonly entries: readonly Entry[];
}
