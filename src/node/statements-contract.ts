/** The list of running statements, as operators see it. */
import type { QuorliteError } from '../util/error.ts';
import type { TransactionMode } from '../wire/transaction-steps.ts';

/** A statement or interactive transaction that is running on a node. */
export interface RunningStatement {
  /** The node id and a random suffix, such as `2-9f3a1c07`. */
  readonly id: string;
  /** The node that runs it; 0 for an observer. */
  readonly node: number;
  /** The name of its database, or `#ID` if that was deleted. Absent for `main`. */
  readonly database?: string | undefined;
  /**
   * `read`: a query that needs more than one time slice. `stream`: an open row stream. `transaction`: an open
   * interactive transaction. `write`: a long write. `restore`, `verify` and `search`: work on the backups. `import`: an
   * import that has begun to load rows.
   */
  readonly kind:
    | 'read'
    | 'stream'
    | 'transaction'
    | 'write'
    | 'restore'
    | 'verify'
    | 'search'
    | 'import';
  /** For a transaction: its mode. A concurrent one that took the write lock from the start is `immediate`. */
  readonly mode?: TransactionMode | undefined;
  /**
   * `waiting`: for the write lock. `idle`: for its client. `committed`: the write is in the log, and cannot be
   * cancelled.
   */
  readonly state: 'running' | 'waiting' | 'idle' | 'committed';
  /** The name of the caller's token, or null if the node does not know of one. */
  readonly token: string | null;
  /** Milliseconds since it started on this node. */
  readonly ageMs: number;
  /** The start of its SQL, with `?` for every value. For a transaction or a migration, its newest statement. */
  readonly sql: string;
  /** For a migration: its name. The leader also reports which of its statements is running, counted from 1. */
  readonly migration?:
    | { readonly name: string; readonly statement?: number; readonly statements?: number }
    | undefined;
  /** For a restore, verification, search or import: its current step and how far that is, for display. */
  readonly phase?: string | undefined;
  /** Present if it holds the write lock: the number of writes and transactions that wait for it. */
  readonly waitingWriters?: number | undefined;
  /** For a long write: the steps that it has used, and the budget at which it fails with `SQL_TIMEOUT`. */
  readonly progress?: { readonly steps: number; readonly maxSteps: number } | undefined;
}

/** The running statements of a cluster. */
export interface StatementList {
  /** Oldest first. */
  readonly statements: readonly RunningStatement[];
  /** The nodes whose statements are missing from the list, completely or in part. */
  readonly missing: readonly { readonly node: number; readonly reason: string }[];
}

/** Lists all statements, or with `cancel`, cancels the one with that id and lists only it. */
export interface StatementsRequest {
  readonly cancel?: string | undefined;
}

/** A running statement inside its node. `sql` may still contain values. */
export interface Running extends Omit<RunningStatement, 'id' | 'node' | 'ageMs'> {
  /** The same object for as long as it runs. */
  readonly key: object;
  /** Monotonic milliseconds. */
  readonly startedAt: number;
  /** It has no effect on a committed write. */
  readonly cancel?: ((error: QuorliteError) => void) | undefined;
}
