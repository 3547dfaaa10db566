/** A running node, as each of its parts sees it. Parts that need others say which. */
import type { Identity } from '../storage/contract.ts';
import type { LogIndex, ReplicaId } from '../wire/entry.ts';
import type { BackupPart } from './backup-contract.ts';
import type { ClusterStatus } from './contract.ts';
import type { Invitations } from './members/invitations.ts';
import type { PartOptions } from './part-options.ts';
import type { LagMeter } from './peers/lag.ts';
import type { PeerDirectory } from './peers/peer-directory.ts';
import type { PeerRequests } from './peers/requests.ts';
import type { NodeMemory } from './recovery/node-memory.ts';
import type { Arrival } from './replica/caught-up.ts';
import type { Replica } from './replica/replica.ts';
import type { Timing } from './replica/timing.ts';
import type { VolatilePart } from './volatile/contract.ts';
import type { Watchers } from './watchers.ts';

/** What all parts of a node share. */
export interface NodeInside {
  readonly options: PartOptions;
  readonly timing: Timing;
  readonly self: ReplicaId;
  readonly replica: Replica;
  readonly peers: PeerDirectory;
  readonly lag: LagMeter;
  readonly arrival: Arrival;
  readonly invitations: Invitations;
  readonly requests: PeerRequests;
  readonly memory: NodeMemory;
  readonly identity: Identity;
  /** Null until somebody uses volatile caches. */
  volatile: VolatilePart | null;
  /** Undefined where none are configured. */
  readonly backups: BackupPart | undefined;
  /** Told whenever role, leader or membership change, and of what is applied. */
  readonly watchers: Watchers;
  /** True while the storage holds no membership entry. */
  readonly pristine: boolean;
  /** True while this replica recovers from a lost boot (relaxed modes). */
  readonly recovering: boolean;
  /** The cluster that this node asked to join; 0 before. */
  joinedCluster: number;
  /** Set when this node was removed from the cluster. */
  readonly removedAt: LogIndex | null;
  /** Why the node stopped, or null. */
  readonly failure: Error | null;
  shuttingDown: boolean;
  /** Until when it waits for a successor, since it was first told to hand over. */
  staysUntil?: number;
  /** Elections that this node stood in. */
  readonly elections: number;
  /** Milliseconds of the monotonic clock. */
  now(): number;
  /** Upper bound of this node's lag behind the leader; null if unknown. */
  lagMs(): number | null;
  /** Time since a quorum last confirmed this node as leader; null if it does not lead, or has no confirmation. */
  leaderLagMs(): number | null;
  /** The cluster as this node sees it. */
  status(): ClusterStatus;
  /** What the node waits for, in a sentence; '' when it serves. */
  waiting(): string;
  /** This replica does not recover any more (relaxed modes): stored, synced, and told to everybody. */
  recovered(): void;
  /** Ends the loop, the clocks and the connections; the log is closed by the caller. */
  halt(): void;
}
