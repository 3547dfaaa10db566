/**
 * Interface of the consensus core: a synchronous state machine that turns inputs into effects. It
 * has no clock, I/O or promises, and its only randomness comes from a seed.
 *
 * The caller drives it like etcd's raft with asynchronous storage writes:
 *
 * 1. Deliver all waiting inputs (`tick`, `step`, `propose`, …), then call `takeEffects`. Repeat
 *    while `hasEffects`.
 * 2. Send `effects.messages`. They may be reordered or lost.
 * 3. Store `effects.writes` in order, each with its hard state before its entries. When a write is
 *    durable, call `storageDone(write.token)`. The replies that this releases come with the next
 *    effects.
 * 4. Apply `effects.committed` in order, passing membership entries to `applyMembership`. Then call
 *    `applied(index)`.
 * 5. After installing a snapshot from a peer, call `installed(meta)`.
 */
import type { Entry, EntryKind, LogIndex, ReplicaId, Term } from '../wire/entry.ts';
import type { Membership, MembershipEntry } from '../wire/membership.ts';
import type { Message } from '../wire/message.ts';

/**
 * State that must survive a crash, besides the entries. It is written before the entries of its
 * term (rule D1).
 */
export interface HardState {
  readonly term: Term;
  /** The replica voted for in `term`; 0 if none. */
  readonly vote: ReplicaId;
  /** The commit index at the time of writing. It is only a hint and may lag. */
  readonly commit: LogIndex;
}

export interface RaftLimits {
  /**
   * Minimum election timeout. The actual timeout is random in [electionTicks, 2 × electionTicks).
   */
  readonly electionTicks: number;
  readonly heartbeatTicks: number;
  /** Maximum bytes of entries in one append message. */
  readonly maxAppendBytes: number;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  /** The leader rejects proposals beyond this many uncommitted bytes (rule R12). */
  readonly maxUncommittedBytes: number;
  /** Maximum bytes of committed entries that are handed out but not yet applied. */
  readonly maxApplyBytes: number;
  readonly maxPendingReads: number;
}

/** The initial state of a core, as recovered from storage. */
export interface RaftStart {
  readonly id: ReplicaId;
  readonly hardState: HardState;
  /** Index and term of the checkpoint; 0, 0 without one. Entries at or below it are applied. */
  readonly applied: { readonly index: LogIndex; readonly term: Term };
  /**
   * The entry just before the first retained one. Entries from there to `applied.index` are
   * retained for followers.
   */
  readonly compacted: { readonly index: LogIndex; readonly term: Term };
  /** Membership as of `applied.index`. */
  readonly membership: Membership;
  /** All durable entries after `compacted.index`, ascending and contiguous. */
  readonly entries: readonly Entry[];
  readonly limits: RaftLimits;
  /** Seed for election timeouts (rule E5) and per-boot nonces. */
  readonly seed: number;
  /**
   * True if an OS crash in a relaxed sync mode may have lost entries. The replica then does not
   * vote, campaign or count towards a quorum (rule D12).
   */
  readonly recovering: boolean;
}

/** One storage write. Its `entries` replace the log from `entries[0].index` on. */
export interface StorageWrite {
  readonly token: number;
  readonly hardState: HardState | null;
  readonly entries: readonly Entry[];
  /** False if only the commit hint changed, so nothing waits for a sync. */
  readonly mustSync: boolean;
}

/** A `preCandidate` asks whether it could win before it increases its term. */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/** This replica's view of the leadership. It is not stored. */
export interface SoftState {
  readonly role: Role;
  /** 0 when unknown. */
  readonly leader: ReplicaId;
  readonly term: Term;
}

/** The result of `readIndex(context)`: the read may run once `index` is applied. */
export interface ReadGrant {
  readonly context: number;
  readonly index: LogIndex;
  /** The duration of the read lease that was confirmed with it, or 0. */
  readonly leaseMs: number;
}

/** Work for the caller. The next `takeEffects` reuses the object and its arrays. */
export interface Effects {
  messages: Message[];
  /** Writes in order; usually none or one. */
  writes: StorageWrite[];
  /** Newly committed entries that are also durable locally, ascending. */
  committed: Entry[];
  reads: ReadGrant[];
  /**
   * `readIndex` contexts that will never be granted (no leader, lost leadership, transfer). The
   * caller retries them.
   */
  readsDropped: number[];
  /** Set when role, leader or term changed. */
  softState: SoftState | null;
  /**
   * Followers that need a snapshot at `index` or later. The caller streams the newest checkpoint to
   * them.
   */
  snapshots: { to: ReplicaId; index: LogIndex }[];
  /** Set when this replica learned that it was removed. */
  removedAt: LogIndex | null;
  /**
   * Set when a recovering replica has durably stored the entry that completes its recovery. The
   * caller syncs the new boot id to storage, then calls `recovered()`.
   */
  recoveredAt: LogIndex | null;
}

/** The reason why a proposal was not appended. Such a proposal can never take effect. */
export type ProposeRefusal =
  | 'not-leader'
  | 'too-many-uncommitted'
  | 'transferring'
  | 'membership-busy'
  | 'not-caught-up'
  | 'invalid';

/** Committed entries that the caller retains outside the log. */
export interface CompactedEntries {
  /** The term of entry `index`, and at least one entry after it, up to `maxBytes`. Null if the next entry is not retained. */
  after(index: LogIndex, maxBytes: number): { term: Term; entries: Entry[] } | null;
}

/** The leader's view of one replica. */
export interface ProgressView {
  readonly replica: ReplicaId;
  readonly match: LogIndex;
  readonly next: LogIndex;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  readonly active: boolean;
  readonly learner: boolean;
  /** It may have lost entries in a crash, so it does not count towards a quorum (rule D12). */
  readonly recovering: boolean;
}

/** The consensus core of one replica in one group. */
export interface Raft {
  readonly id: ReplicaId;
  readonly term: Term;
  readonly role: Role;
  readonly leader: ReplicaId;
  readonly commit: LogIndex;
  /**
   * On a leader, the highest index that a follower may have committed. It exceeds `commit` while an announced entry is
   * unacknowledged. A leader's state is current only at this index, which may never commit (rule F6).
   */
  readonly commitBound: LogIndex;
  readonly lastIndex: LogIndex;
  readonly firstIndex: LogIndex;
  readonly membership: Membership;
  /** On a leader, the bytes of entries that are not yet committed. */
  readonly uncommittedBytes: number;
  /** True on a leader that committed an entry of its own term (rule L1). */
  readonly ready: boolean;
  /** Whether the log has a membership entry that is not applied. */
  readonly isChangingMembers: boolean;
  /**
   * Ticks since this replica last heard from a leader or granted a vote, and the current timeout.
   * For display only.
   */
  readonly electionElapsed: number;
  readonly electionTimeout: number;

  tick(): void;
  step(message: Message): void;
  /**
   * Appends an entry on the leader. `record` must have `ENTRY_HEADER_BYTES` of space before the
   * payload, and the core takes ownership of it.
   */
  propose(record: Uint8Array, kind: EntryKind, flags?: number): Entry | ProposeRefusal;
  /**
   * Appends commands on a leader that has just been elected, regardless of the limit on uncommitted bytes. It commits nothing
   * before them, so every read of its term sees them (rule L1).
   */
  proposeFirst(record: Uint8Array): void;
  /**
   * Proposes a membership change. Changes are serialised (rule M1), and a change of voters is joint
   * (rule M3).
   */
  proposeMembership(change: MembershipEntry): Entry | ProposeRefusal;
  /** Applies a committed membership entry and returns the new membership. */
  applyMembership(entry: Entry): Membership;
  /**
   * Requests a read index for a linearizable read. `context` comes back in `reads` or
   * `readsDropped`. `leaseMs` travels with the request and returns in its grant; the leader's caller decides on leases.
   */
  readIndex(context: number, leaseMs?: number): void;
  /** Leader: commits only entries that all these replicas have stored, until the next call or term (rule Q5). */
  setLeaseHolders(holders: readonly ReplicaId[]): void;
  /** Lets this replica, as leader, form a quorum with one follower (rules F1, F2). Every member must support that. */
  enableShortcuts(): void;
  /** Leader: a caller on `follower` waits for the new entry at `index`, so its sync is announced there (rule F2). */
  awaitedBy(follower: ReplicaId, index: LogIndex): void;
  transferLeadership(to: ReplicaId): ProposeRefusal | null;
  /**
   * Cancels a transfer to `to`. Returns false if there is none, or if the target was already asked
   * to campaign.
   */
  withdrawTransfer(to: ReplicaId): boolean;
  campaign(): void;
  /**
   * Reports that the connection to the leader closed. A pre-vote starts after a short delay, unless
   * a message from the leader arrives first (rule P8). `stops` means that the leader announced its
   * shutdown, so the campaign overrides its lease (rule P9).
   */
  leaderLost(stops?: boolean): void;
  storageDone(token: number): void;
  applied(index: LogIndex): void;
  /** Discards entries up to `index`, which a checkpoint covers. */
  compact(index: LogIndex): void;
  /** Where a leader looks for compacted entries before it requests a snapshot (rule S14). */
  setCompactedEntries(source: CompactedEntries): void;
  /**
   * Reports that a snapshot was durably installed (rules S2, S3). If `termAt(index)` was `term`,
   * the caller has compacted the stored log to `index`; otherwise it has reset the log to (index,
   * term). It must do so between `setInstalling(true)` and this call, with no write in progress.
   */
  installed(snapshot: { index: LogIndex; term: Term; membership: Membership }): void;
  /**
   * Reports the result of sending a snapshot. Call it once for each entry of `Effects.snapshots`.
   */
  snapshotReport(to: ReplicaId, index: LogIndex, ok: boolean): void;
  unreachable(peer: ReplicaId): void;
  /**
   * Reports that `peer` restarted, which voids its earlier acknowledgements (rule R8). A
   * `recovering` peer does not count towards a quorum.
   */
  peerRestarted(peer: ReplicaId, recovering: boolean): void;
  /**
   * Ends this replica's recovery. Call it after `recoveredAt`, or when there is no replica to
   * recover from (a majority crashed, or all peers of a bootstrapping node are empty). The replica
   * votes immediately, but postpones its own campaign by `delayTicks`.
   */
  recovered(delayTicks?: number): void;
  /**
   * While a snapshot is being installed, the replica does not campaign, accept appends or return
   * committed entries (rules E6, S11). `installed` also clears this state.
   */
  setInstalling(installing: boolean): void;
  /**
   * Replaces `electionTicks` on slow links (rule T7): with `silenceTicks` for elections and quorum
   * checks, and with `requestTicks` for forwarded reads and leadership transfers.
   */
  setTimeouts(silenceTicks: number, requestTicks: number): void;
  /** While the log's disk is stalled and a healthier majority exists, the replica does not lead or campaign (rule P7). */
  setStorageStalled(stalled: boolean): void;
  /** Entries [from, to], for tests, the console and the checkpoint floor. */
  entries(from: LogIndex, to: LogIndex, maxBytes: number): Entry[];
  termAt(index: LogIndex): Term | null;
  progress(): ProgressView[];
  /**
   * Returns all pending work. Call it once after a batch of inputs: appends, commit notices and
   * read rounds are created here, so that the inputs share messages and one write.
   */
  takeEffects(): Effects;
  /** Whether there was an input since the last `takeEffects`. The effects may still be empty. */
  hasEffects(): boolean;
}
