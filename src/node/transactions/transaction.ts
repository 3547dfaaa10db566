/** The leader's state for an open interactive transaction, and its snapshot. */

import type { StateMachine } from '../../state-machine/contract.ts';
import type { Recorded } from '../../state-machine/interactive/transcript.ts';
import type { Progress } from '../../state-machine/interactive/view-contract.ts';
import type { ClusterSettings } from '../../state-machine/settings/settings.ts';
import type { Command } from '../../wire/command.ts';
import type { CommandOutcome } from '../../wire/result.ts';
import type { TransactionMode } from '../../wire/transaction-steps.ts';
import type { Claim } from '../pools.ts';
import type { LongWrite, PendingWrite } from '../writes/pending-write.ts';

/** The database at one log index, plus the writes of transactions on top of it. */
export interface Snapshot {
  readonly pages: ReturnType<StateMachine['scratch']>;
  readonly index: number;
  readonly schemaAt: number;
  readonly settings: ClusterSettings;
  readonly level: number;
  /** Number of transactions whose writes it contains, but whose commits may still be in flight. */
  ahead: number;
}

/** Must be called between two entries. The caller closes `pages`. */
export function takeSnapshot(machine: StateMachine): Snapshot {
  return {
    pages: machine.scratch('expirable'),
    index: machine.applied.index,
    schemaAt: machine.schema?.changedAt() ?? machine.applied.index,
    settings: machine.settings() as ClusterSettings,
    level: machine.level,
    ahead: 0,
  };
}

/** The writes of a concurrent transaction that does not hold the lock. They are in its snapshot's pages, or in a view. */
export interface Draft {
  /** The number of statements that the pages contain. A view reruns the others. */
  statements: number;
  progress: Progress | null;
  /** If the pages grow beyond this, they are discarded and the transaction continues under the lock. */
  maxBytes: number;
  /** The number of statements that were rerun so far. Infinity once it is slow or its pages were discarded. */
  reruns: number;
}

export function newDraft(): Draft {
  return { statements: 0, progress: null, maxBytes: 0, reruns: 0 };
}

export interface Transaction {
  /** The client's id, prefixed with that of the database. */
  readonly id: string;
  /** The state machine of its database. */
  readonly machine: StateMachine;
  readonly ticket: number;
  readonly mode: TransactionMode;
  /** See `FLAG_LOCK_ONLY`. Its writes are not in its snapshot, so it neither inherits one nor passes it on. */
  readonly isLockOnly: boolean;
  /** Whether one of its statements has read the time. */
  hasReadClock: boolean;
  /** Null unless it is concurrent, and once it asks for the lock. */
  draft: Draft | null;
  /** Its token and tables (`wire/access/scope.ts`). */
  readonly scope: string;
  /** The memory of its transcript and its newest response. */
  readonly claim: Claim;
  readonly slow: boolean;
  readonly isBrief: boolean;
  /** The limit of its token or database on the steps of all its statements together. */
  readonly maxSteps: number;
  readonly seed: Uint8Array;
  /** Monotonic time at which its begin arrived. */
  readonly arrivedAt: number;
  /** Null before its first statement, and while it waits for the lock. */
  snapshot: Snapshot | null;
  holdsLock: boolean;
  /** Whether replicas may need more than the soft limits for it, as of when it last lost its view. */
  isSlow: boolean;
  /** It holds the lock, and its writes are in a thread's view. */
  isInThread: boolean;
  /** Its commit goes through the log. */
  needsLog: boolean;
  hasEnded: boolean;
  /** Its statements. A read-only transaction records only those in `settings`. */
  readonly transcript: Recorded[];
  /** The statements that set savepoints or PRAGMAs. */
  readonly settings: Recorded[];
  bytes: number;
  /** The numbers of all its steps; `number` is the newest. */
  readonly numbers: Set<number>;
  number: number;
  /** Duplicates of the newest step while it runs. Afterwards `answer` holds its response. */
  waiting: PendingWrite[];
  answer: CommandOutcome | null;
  /** Pipelined steps that wait for their predecessors, with their duplicates, by number. */
  readonly queued: Map<number, PendingWrite[]>;
  /** Small responses to the recent steps, by number. Null unless its client pipelines steps. */
  readonly recent: Map<number, CommandOutcome> | null;
  /** The step that is running or waits for the lock, and since when. `status` is set once it counts as long. */
  running: { readonly command: Command; since: number; status?: LongWrite } | null;
  /**
   * Monotonic times of the responses to its begin and its newest step; Infinity until then. `begunAt` moves forward by
   * the time that does not count towards `transactionMs`.
   */
  begunAt: number;
  idleSince: number;
  readonly maxIdleMs: number;
  /** The follower that forwarded its latest step, or 0. */
  origin: number;
}
