/** What a replica is made of, and what the node around it does for it. */

import type { NodeLimits } from '../../config/limits.ts';
import type { Platform } from '../../platform/contract.ts';
import type { RaftStart, SoftState } from '../../raft/contract.ts';
import type { StateMachine } from '../../state-machine/contract.ts';
import type { LogStore } from '../../storage/contract.ts';
import type { Logger } from '../../telemetry/logger.ts';
import type { Probes } from '../../telemetry/monitor.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';
import type { Membership } from '../../wire/membership.ts';
import type { Message } from '../../wire/message.ts';
import type { ThreadPool } from '../reads/thread-pool.ts';
import type { ProposalsHost } from '../writes/proposals-host.ts';
import type { Timing } from './timing.ts';

/** What a replica is made of and told about. */
export interface ReplicaOptions {
  readonly platform: Platform;
  readonly limits: NodeLimits;
  readonly timing: Timing;
  readonly logger: Logger;
  readonly monitor?: Probes | undefined;
  readonly log: LogStore;
  readonly stateMachine: StateMachine;
  readonly start: RaftStart;
  /** Threads for long reads, which the replica ends; absent where there are none. */
  readonly threads?: ThreadPool | undefined;
  readonly hooks: ReplicaHooks;
}

/** What the node around a replica does for it. */
export interface ReplicaHooks {
  send(message: Message): void;
  /** Fills the seed of an entry. */
  seed(): Uint8Array;
  forward: ProposalsHost['forward'];
  openGate: Required<ProposalsHost>['openGate'];
  needsOwnEntry: ProposalsHost['needsOwnEntry'];
  lagMs(): number | null;
  history(): string;
  isAlone(): boolean;
  roleChanged(state: SoftState): void;
  membershipChanged(membership: Membership, index: LogIndex): void;
  applied(index: LogIndex): void;
  snapshotWanted(to: ReplicaId, index: LogIndex): void;
  removed(index: LogIndex): void;
  recovered(): void;
  /** The replica cannot go on and has stopped. */
  failed(error: Error): void;
}
