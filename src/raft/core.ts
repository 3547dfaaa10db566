/**
 * The mutable state of one Raft replica. `raft.ts` dispatches inputs to functions over this state,
 * in `election.ts`, `roles.ts`, `replication.ts` (leader), `follower.ts`, `reads.ts`,
 * `shortcuts.ts`, `transfer.ts`, `reconfigure.ts` and `recovery.ts`.
 */
import type { LogIndex, ReplicaId, Term } from '../wire/entry.ts';
import type { Membership } from '../wire/membership.ts';
import type { Message, MessageType } from '../wire/message.ts';
import type {
  CompactedEntries,
  HardState,
  RaftLimits,
  RaftStart,
  ReadGrant,
  Role,
  SoftState,
} from './contract.ts';
import { type Draft, draft } from './draft.ts';
import { ForwardedReads } from './forwarded-reads.ts';
import { RaftLog } from './log.ts';
import { replicasOf } from './membership.ts';
import type { Progress } from './progress.ts';
import { isVoter } from './quorum.ts';
import { Random } from './random.ts';
import { ReadQueue } from './read-queue.ts';
import { WriteQueue } from './write-queue.ts';

/** A leadership transfer in progress (rule T5). */
export interface Transfer {
  readonly to: ReplicaId;
  elapsed: number;
  /** `timeoutNow` was sent in this heartbeat interval. */
  asked: boolean;
}

/** Internal to `src/raft`. */
export class Core {
  readonly id: ReplicaId;
  readonly limits: RaftLimits;
  readonly random: Random;
  readonly log: RaftLog;
  readonly writes: WriteQueue = new WriteQueue();

  term: Term;
  vote: ReplicaId;
  role: Role = 'follower';
  /** 0 while unknown. */
  leader: ReplicaId = 0;
  /** The hard state last handed to storage. */
  written: HardState;
  /** No committed membership entry up to this index still needs its commit hint written. */
  hintChecked: LogIndex = 0;
  /** The soft state last returned to the caller. */
  reported: SoftState;

  membership: Membership;
  /** Index of the current membership's entry; 0 if it came from the checkpoint. */
  membershipIndex: LogIndex = 0;
  /** The other members, ascending. Messages are sent in this order. */
  peers: ReplicaId[] = [];
  /** Replicas removed since this core started, with the index of the removal (rule M9). */
  readonly removed: Map<ReplicaId, LogIndex> = new Map();

  electionElapsed: number = 0;
  /** Randomized in [electionTicks, 2 × electionTicks) on every role change (rule E5). */
  electionTimeout: number;
  /** See `Raft.setTimeouts`. */
  silenceTicks: number;
  requestTicks: number;
  heartbeatElapsed: number = 0;
  /**
   * Ticks until the pre-vote that follows a closed connection to the leader (rule P8); 0 if none is
   * scheduled.
   */
  leaderLostTicks: number = 0;
  /** The last leader announced its shutdown, so the next campaign overrides its lease (rule P9). */
  leaseReleased: boolean = false;
  /** Responses in the current campaign. */
  readonly votes: Map<ReplicaId, boolean> = new Map();
  /**
   * Remaining validity of a `timeoutNow` that arrived before this replica could campaign (rule
   * M10).
   */
  forcedTicks: number = 0;

  /** Leader: one per replica in the membership, itself included. */
  progress: Map<ReplicaId, Progress> = new Map();
  /** Leader: no membership change is proposed until this index is applied (rule M1). */
  membershipPending: LogIndex = 0;
  uncommittedBytes: number = 0;
  transfer: Transfer | null = null;
  /** Id of the most recent replication session. */
  sessions: number = 0;
  readonly reads: ReadQueue = new ReadQueue();
  /** Leader: see `Raft.setLeaseHolders`. */
  leaseHolders: readonly ReplicaId[] = [];
  /** Leader: see `Raft.setCompactedEntries`. */
  compactedEntries: CompactedEntries | null = null;
  /** See `Raft.enableShortcuts`. */
  hasShortcuts: boolean = false;
  /** Leader: the highest index that it has announced to any follower (rule F2). */
  announced: LogIndex = 0;
  /** Leader: the lowest index that it may commit. See `Raft.proposeFirst`. */
  firstCommit: LogIndex = 0;

  /** Follower: the current leader's replication session. */
  leaderSession: number = 0;
  /** Follower: the highest index that the leader of this term has announced as synced (rule F2). */
  leaderSynced: LogIndex = 0;
  readonly forwarded: ForwardedReads;
  /** The read lease that the next request for a read index asks for. */
  wantedLeaseMs: number = 0;
  storageStalled: boolean = false;
  installing: boolean = false;

  recovering: boolean;
  /** Identifies this boot in messages about recovery. */
  readonly recoveryNonce: number;
  /** Index and term of the entry that completes the recovery; 0 while unknown. */
  recoveryTarget: LogIndex = 0;
  recoveryTerm: Term = 0;
  recoveryReported: boolean = false;
  /** Peers that reported in their handshake that they are recovering. */
  readonly recoveringPeers: Set<ReplicaId> = new Set();

  outbox: Message[] = [];
  granted: ReadGrant[] = [];
  dropped: number[] = [];
  snapshotRequests: { to: ReplicaId; index: LogIndex }[] = [];
  removedAt: LogIndex | null = null;
  recoveredAt: LogIndex | null = null;

  constructor(start: RaftStart) {
    this.id = start.id;
    this.limits = start.limits;
    this.silenceTicks = start.limits.electionTicks;
    this.requestTicks = start.limits.electionTicks;
    this.random = new Random(start.seed);
    this.log = new RaftLog(start);
    this.term = start.hardState.term;
    this.vote = start.hardState.vote;
    this.written = start.hardState;
    this.reported = { role: 'follower', leader: 0, term: this.term };
    this.membership = start.membership;
    this.setPeers();
    this.recovering = start.recovering;
    this.recoveryNonce = this.random.next();
    this.forwarded = new ForwardedReads(this.random.next() * 1024);
    this.electionTimeout = this.randomElectionTimeout();
  }

  /** Whether this replica votes in either half of its configuration (rule M11). */
  get voter(): boolean {
    return isVoter(this.membership, this.id);
  }

  /** `electionTimeout`, stretched for a slow link (rule T7). */
  get campaignTicks(): number {
    return Math.ceil((this.electionTimeout * this.silenceTicks) / this.limits.electionTicks);
  }

  randomElectionTimeout(): number {
    return this.limits.electionTicks + this.random.below(this.limits.electionTicks);
  }

  setPeers(): void {
    this.peers = replicasOf(this.membership).filter((replica) => replica !== this.id);
  }

  /** Creates a message in the current term. */
  draft(type: MessageType, to: ReplicaId): Draft {
    return draft(type, this.id, to, this.term);
  }

  /** Sends with the next effects. */
  send(message: Message): void {
    this.outbox.push(message);
  }

  /** Sends once the current term, vote and log are durable (rules E1, D2). */
  sendDurable(message: Message): void {
    this.writes.hold(message);
  }
}
