/** The requests and results of restoring and verifying backups. */
import type { DatabaseLimits } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';

/** Selects a point in the backups. The default is the latest point. */
export interface RestorePoint {
  /**
   * Selects the last state at or before this time: a `Date`, ISO 8601 with a time zone, or a relative time such as
   * `10m ago`.
   */
  readonly at?: string | Date | undefined;
  /** Selects the state after this log entry was applied. Cannot be combined with `at`. */
  readonly index?: LogIndex | undefined;
  /** Selects the backups of a cluster by its id or an id prefix, or one backup by its name. */
  readonly cluster?: string | undefined;
}

/** Options for verifying a backup. */
export interface VerifyRequest extends RestorePoint {
  /** The private key for encrypted backups. The node does not store it. */
  readonly key?: string | undefined;
}

/** Options for restoring a backup into a running cluster. */
export interface RestoreRequest extends VerifyRequest {
  /** The name of the database. Default: the database of the client or URL, or else `main`. */
  readonly database?: string | undefined;
  /** Replays and checks the backup without changing the cluster's data. */
  readonly dryRun?: boolean | undefined;
}

/** Options for creating a database from a point in the backups. */
export interface PastForkRequest extends VerifyRequest {
  /** The name that the source had at that point. It may have been deleted since. */
  readonly from: string;
  /** The name of the new database. */
  readonly to: string;
  /** Overrides the limits that the source had at that point. */
  readonly limits?: DatabaseLimits | undefined;
}

/** Describes the state that was rebuilt from a backup. */
export interface Verification {
  /** The id of the cluster that wrote the backup. */
  readonly cluster: string;
  /** The last log index that was replayed. */
  readonly index: LogIndex;
  /** The time of the last replayed write, in ISO 8601. */
  readonly at: string;
  /** The hash of the rebuilt state. */
  readonly hash: string;
  /**
   * The last log index whose recorded hash was compared and matched. Equals `index`, except for points just before a
   * restart of the node that wrote the backup.
   */
  readonly verifiedIndex: LogIndex;
  /** The size of all databases in bytes. For a restore into a running cluster, that of the restored one. */
  readonly bytes: number;
  /** The number of databases, if there are several. Absent for a restore into a running cluster. */
  readonly databases?: number;
  /** The number of log entries that were replayed on top of the full backup. */
  readonly entries: number;
  /** Problems that did not prevent the replay, such as a damaged full backup that was skipped. */
  readonly warnings: readonly string[];
}

/** The result of a restore into a running cluster. */
export interface RestoreResult extends Verification {
  /** The name of the restored database. Absent for `main`. */
  readonly database?: string;
  /** The index of the log entry that replaced the data. Null after a dry run. */
  readonly appliedIndex: LogIndex | null;
  /** The undo point. Restore it to get the replaced data back. Null after a dry run, and if the node had no data. */
  readonly undo: {
    readonly cluster: string;
    readonly index: LogIndex;
    readonly database?: string;
  } | null;
}

/** Options for restoring tables into a running cluster. */
export interface TableRestoreRequest extends RestoreRequest {
  /** The names of the tables in the backup. */
  readonly tables: readonly string[];
  /**
   * New names, one for each table. A renamed table gets its indexes, with its new name as their prefix, but no
   * triggers.
   */
  readonly as?: readonly string[] | undefined;
  /**
   * A SQL condition, without parameters. The rows of one table that matched it at the restore point are put back into the
   * existing table, with the rows that `ON DELETE CASCADE` removed with them. The restore fails if one of these rows
   * exists with other values.
   */
  readonly where?: string | undefined;
  /**
   * With `where`: whether triggers fire for the restored rows. It is required if there are any, apart from those that
   * only write to virtual tables. Those always fire, which keeps search indexes complete.
   */
  readonly triggers?: 'fire' | 'skip' | undefined;
  /**
   * Replaces tables that exist, with their indexes and triggers. By default the restore fails if one exists. With
   * `where`, it overwrites the matching rows that have other values.
   */
  readonly replace?: boolean | undefined;
  /** Accepts rows, in the restored tables or in others, whose foreign keys refer to no parent row afterwards. */
  readonly allowDangling?: boolean | undefined;
}

/** The result of restoring tables. `undo` is null unless a table was replaced or rows were updated. */
export interface TableRestoreResult extends RestoreResult {
  /** The tables under their names in the cluster, with their row counts. With `where`, the actions are `insert` and `update`. */
  readonly tables: readonly {
    readonly name: string;
    readonly action: 'create' | 'replace' | 'insert' | 'update';
    readonly rows: number;
  }[];
}
