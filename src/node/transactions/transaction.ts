/** What the leader keeps of an open interactive transaction, and the snapshot that it works on. */
import type { StateMachine } from '../../state-machine/contract.ts';
import type { Recorded } from '../../state-machine/interactive/transcript.ts';
import type { ClusterSettings } from '../../state-machine/settings.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import type { PendingWrite } from '../writes/pending-write.ts';

/** The database as of one index, with what transactions have written on top of it. */
export interface Snapshot {
  readonly pages: ReturnType<StateMachine['scratch']>;
  readonly index: number;
  readonly schemaAt: number;
  readonly settings: ClusterSettings;
  readonly level: number;
  /** Transactions whose writes it holds though their commits may still be under way. */
  ahead: number;
}

/** Takes one, between two entries. Its pages have to be closed. */
export function takeSnapshot(machine: StateMachine): Snapshot {
  return {
    pages: machine.scratch(),
    index: machine.applied.index,
    schemaAt: machine.schema?.changedAt() ?? machine.applied.index,
    settings: machine.settings() as ClusterSettings,
    level: machine.level,
    ahead: 0,
  };
}

/** See the file's comment. */
export interface Transaction {
  readonly id: string;
  readonly ticket: number;
  readonly mode: TransactionMode;
  /** Its token and tables (`wire/scope.ts`). */
  readonly scope: string;
  readonly slow: boolean;
  readonly isBrief: boolean;
  readonly seed: Uint8Array;
  /** Null before its first statement, and while it waits for the lock. */
  snapshot: Snapshot | null;
  holdsLock: boolean;
  /** It holds the lock, and a thread has what it wrote. */
  isInThread: boolean;
  /** Its commit goes through the log. */
  needsLog: boolean;
  hasEnded: boolean;
  /** Its statements; of one that cannot write, only those in `settings`. */
  readonly transcript: Recorded[];
  /** Those that set savepoints or PRAGMAs. */
  readonly settings: Recorded[];
  bytes: number;
  /** Numbers of all its steps, and that of the newest. */
  readonly numbers: Set<number>;
  number: number;
  /** Copies of the newest step while it runs; afterwards its answer. */
  waiting: PendingWrite[];
  answer: CommandOutcome | null;
  answerBytes: number;
  /** When its begin and its newest step were answered, monotonic; Infinity before. */
  begunAt: number;
  idleSince: number;
}
