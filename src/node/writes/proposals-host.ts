/** What the writes of a node need of the node around them. */
import type { NodeLimits } from '../../config/limits.ts';
import type { LogIndex, ReplicaId } from '../../wire/entry.ts';
import type { PendingWrite } from './pending-write.ts';

/** Stands before a leader's log while there are interactive transactions. */
export interface WriteGate {
  /** Whether operations with this code have to wait. */
  holds(code: number): boolean;
  /** Takes such a write, or a step of a transaction. */
  take(write: PendingWrite): void;
  /** Ends all transactions; gives the writes that it has neither answered nor let through. */
  close(): PendingWrite[];
}

/** See the file's comment. */
export interface ProposalsHost {
  readonly limits: NodeLimits;
  readonly electionMs: number;
  now(): number;
  /** Sends commands to the leader; false when there is no connection, or no room in it. */
  forward(leader: ReplicaId, writes: readonly { id: number; command: Uint8Array }[]): boolean;
  /** Fills an entry's seed. */
  seed(): Uint8Array;
  /** Absent where `validate` refuses steps. */
  openGate?(): WriteGate;
  /** Wakes the loop. */
  wake(): void;
  /** Whether a command must have an entry to itself. */
  needsOwnEntry(bytes: Uint8Array, start: number, end: number): boolean;
  /** Absent where a mistake costs nothing, and is found when it is applied. */
  validate?(body: Uint8Array): void;
  /** Feature level in force. */
  level(): number;
  maxEntryBytes(): number;
  /** Calls back when `index` is applied here. */
  whenApplied(index: LogIndex, run: () => void): void;
}
