/** The interface between a node and its parts. `parts.ts` lists them. */

import type { SoftState } from '../raft/contract.ts';
import type { Hello, Peer } from '../transport/contract.ts';
import type { QuorliteError } from '../util/error.ts';
import type { ReplicaId } from '../wire/entry.ts';
import type { ClusterStatus } from './contract.ts';

/** Hooks are synchronous, and must not throw. */
export interface NodePart {
  /** Called on each Raft tick. `count` is above 1 if the timer was late. */
  tick?(count: number): void;
  /**
   * Called about twice a second, and on the first tick after a peer's hello. While `node.pristine` is true, the node has
   * no cluster and no data yet. `isLeader` is false until a new leader has reached the floor of the feature levels.
   */
  maintain?(isLeader: boolean): void;
  /** A peer connected. `peerHello` follows. */
  peerUp?(peer: Peer): void;
  /** A peer connected, or refreshed its hello. */
  peerHello?(hello: Hello): void;
  /** A peer disconnected. `clean` is true if it announced that. Raft is informed afterwards. */
  peerDown?(peer: Peer, reason: string, clean: boolean): void;
  /** This node's role, term or leader changed. */
  roleChanged?(state: SoftState): void;
  /** Follows `roleChanged` if there is a leader, which may be this node. */
  leaderKnown?(leader: ReplicaId): void;
  /** A membership entry was applied, or a snapshot was installed. */
  membershipChanged?(): void;
  /** Returns the part's fields of the node's status, which every tenant can read. */
  status?(): Partial<ClusterStatus>;
  /** Cancels timers, and fails pending requests with `error`. A node that fails and then shuts down calls it twice. */
  stop?(error: QuorliteError): void;
}
