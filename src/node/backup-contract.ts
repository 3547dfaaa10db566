/**
 * The backup types shared by nodes, APIs and clients. `src/backup` itself is loaded only if backups
 * are configured.
 */

import type { ErrorCode, QuorliteError } from '../util/error.ts';
import type { DatabaseId } from '../wire/databases.ts';
import type { LogIndex } from '../wire/entry.ts';
import type {
  PastForkRequest,
  RestoreRequest,
  TableRestoreRequest,
  VerifyRequest,
} from './restore-contract.ts';
import type { Running } from './statements-contract.ts';

/** The state of a cluster's backups. Times are ISO 8601 strings. */
export interface BackupStatus {
  /** The location of the backup store. */
  readonly to: string;
  /** The id of the node that writes the backups, which is the leader. Null if no node is known to write them. */
  readonly node: number | null;
  /** Whether the log is uploaded continuously. */
  readonly continuous: boolean;
  /** The fingerprints of the public keys. Empty if backups are not encrypted. */
  readonly keys: readonly string[];
  /** The name of the newest backup, or null before the first. */
  readonly name: string | null;
  /** The last log index that can be restored, or 0 before the first backup. */
  readonly index: LogIndex;
  /** The age in milliseconds of the oldest applied log entry that is not backed up. */
  readonly lagMs: number;
  /** When the newest full backup was taken, or null before the first. */
  readonly copiedAt: string | null;
  /** When the next full backup is scheduled, or null if none is scheduled. */
  readonly nextCopyAt: string | null;
  /** Whether a full backup is in progress. */
  readonly copying: boolean;
  /** A description of the current problem, or an empty string if backups are healthy. */
  readonly problem: string;
  /** The known gaps and damaged objects, at most 16. They stay after a full backup has ended `problem`. */
  readonly gaps?: readonly BackupGap[] | undefined;
  /** The last log index that was uploaded. It exceeds `index` until a new backup has its first full backup. */
  readonly uploadedIndex?: LogIndex | undefined;
}

/** Log entries that a backup lacks, or one of its objects that is damaged. */
export interface BackupGap {
  /** The name of the backup. */
  readonly name: string;
  /** What is missing or damaged. */
  readonly problem: string;
  /** The key of the object in the store that records it. Delete that object to acknowledge the gap. */
  readonly record: string;
}

/** A point in the history of a backup. */
export interface BackupMoment {
  /** The log index. */
  readonly index: LogIndex;
  /** The time of that log entry, in ISO 8601. */
  readonly time: string;
}

/** A backup: one or more full backups and the log entries between and after them. */
export interface BackupEntry {
  /** The name of the backup, which is also its directory in the store. */
  readonly name: string;
  /** The id of the cluster that wrote it. */
  readonly cluster: string;
  /** The earliest point that can be restored. */
  readonly from: BackupMoment;
  /** The latest point that can be restored. */
  readonly to: BackupMoment;
  /** The full backups, oldest first, with their stored size in bytes. */
  readonly copies: readonly (BackupMoment & { readonly bytes: number })[];
  /** The fingerprints of the public keys. Empty if the backup is not encrypted. */
  readonly keys: readonly string[];
}

/** Selects the backups to delete. Pass exactly one of `name`, `before` and `beforeIndex`. */
export interface DeleteBackupsRequest {
  /** Deletes the backup with this name. */
  readonly name?: string | undefined;
  /**
   * Deletes everything that is needed only to restore points before this time: a `Date`, ISO 8601 with a time zone,
   * or a relative time such as `7d ago`.
   */
  readonly before?: string | Date | undefined;
  /** Like `before`, for a log index. */
  readonly beforeIndex?: LogIndex | undefined;
  /** Limits `before` to the cluster with this id. Default: this cluster and those that it was restored from. */
  readonly cluster?: string | undefined;
  /** Allows deleting the last restorable backup of a cluster. */
  readonly force?: boolean | undefined;
  /** Allows deleting the undo point of the most recent restore. */
  readonly discardUndo?: boolean | undefined;
  /** Reports what would be deleted without deleting it. */
  readonly dryRun?: boolean | undefined;
}

/** The result of deleting backups. */
export interface DeletedBackups {
  /** The backups that were deleted or shortened, oldest first. */
  readonly deleted: readonly {
    readonly name: string;
    /** The number of deleted full backups, and their stored size. The size of the deleted log is not included. */
    readonly fullBackups: number;
    readonly bytes: number;
    /** The earliest point that the backup can still restore. Null if all of it was deleted. */
    readonly from: BackupMoment | null;
  }[];
  /** The backups of which more was selected than deleted, and the option that would delete it. */
  readonly kept: readonly { readonly name: string; readonly needs: 'force' | 'discardUndo' }[];
}

/** Selects writes in the log. All conditions must hold, and all bounds are inclusive. */
export interface LogSearch {
  /**
   * A string in the SQL. Case, quotes and white space are ignored, and it may omit comments and qualifiers such as
   * `orders.`. Parameter values are not searched.
   */
  readonly contains?: string | undefined;
  /** The earliest time, in milliseconds since 1970. */
  readonly sinceMs?: number | undefined;
  /** The latest time, in milliseconds since 1970. */
  readonly untilMs?: number | undefined;
  /** The lowest log index. */
  readonly minIndex?: LogIndex | undefined;
  /** The highest log index. */
  readonly maxIndex?: LogIndex | undefined;
  /** The number of log entries to return, from 1 to 1,000. The newest are returned. Default: 20. */
  readonly limit?: number | undefined;
  /** Includes short parameter values. */
  readonly values?: boolean | undefined;
}

/** What a `DELETE`, `UPDATE` or `DROP TABLE` changes, in the terms of `restoreTables`. */
export interface TableChange {
  /** The kind of the statement. */
  readonly action: 'delete' | 'update' | 'drop';
  /** The name of its table. */
  readonly table: string;
  /**
   * The condition that selects its rows. Parameters are replaced with their values, which requires the option `values`.
   * Absent if the condition could select other rows when it runs again.
   */
  readonly where?: string | undefined;
}

/** A statement or module operation in the log. The log does not record whether it succeeded. */
export interface LoggedStatement {
  /** The SQL, or an excerpt around the match. For a module operation, its name. */
  readonly sql: string;
  /** The parameters, formatted for display. Present only with the option `values`. */
  readonly values?: string | undefined;
  /** The changes of the first statements in `sql` that match. Absent if there are none. */
  readonly changes?: readonly TableChange[] | undefined;
  /** Set for a long write. Its first attempt, in an earlier entry, had no effect. */
  readonly long?: true | undefined;
  /** Set for the record of a long write that failed and had no effect. `sql` is then empty. */
  readonly failed?: ErrorCode | undefined;
}

/** A log entry that matches a search. Restore `index - 1` to get the state before it. */
export interface LogMatch {
  /** The log index. */
  readonly index: LogIndex;
  /** The time of the entry, in milliseconds since 1970. */
  readonly wallMs: number;
  /** The name of the entry's database. Absent for `main`. */
  readonly database?: string | undefined;
  /** The first statements that match. */
  readonly statements: readonly LoggedStatement[];
  /** The number of all statements in the entry. */
  readonly statementCount: number;
  /** The name of the backup in which it was found. Absent if it was found in a node's log. */
  readonly backup?: string | undefined;
}

/** Options for searching the log in the backups. */
export interface BackupLogSearch
  extends LogSearch,
    Pick<RestoreRequest, 'cluster' | 'key' | 'database'> {}

/** The result of searching the log in the backups. */
export interface BackupLogMatches {
  /** Oldest first. */
  readonly matches: readonly LogMatch[];
  /** Damaged objects, whose entries could not be searched. */
  readonly warnings: readonly string[];
}

/** The database that the caller's service is bound to, unless it is `main`. `askBackups` sets it. */
export interface BoundDatabase {
  readonly databaseId?: DatabaseId | undefined;
}

/**
 * A backup request, as JSON. Any node forwards it to the leader, except those that restore, fork, verify,
 * search or delete, which it runs itself.
 */
export type BackupRequest =
  | { readonly op: 'create' | 'flush' | 'list' }
  | {
      readonly op: 'read';
      readonly name: string;
      /** The cursor from the previous page. */
      readonly cursor?: string | undefined;
    }
  | ({ readonly op: 'restore' } & RestoreRequest & BoundDatabase)
  | ({ readonly op: 'restoreTables' } & TableRestoreRequest & BoundDatabase)
  | ({ readonly op: 'fork' } & PastForkRequest)
  | ({ readonly op: 'verify' } & VerifyRequest)
  | ({ readonly op: 'searchLog' } & BackupLogSearch & BoundDatabase)
  | ({ readonly op: 'delete' } & DeleteBackupsRequest)
  | { readonly op: 'close'; readonly cursor: string };

/** The response to `read`. */
export interface ArchivePage {
  readonly base64: string;
  /** Replaces `base64` if the client protocol has carried the bytes unencoded. */
  readonly bytes?: Uint8Array;
  /** Null on the last page. */
  readonly cursor: string | null;
  /**
   * How many consecutive pages may be requested concurrently, by appending `.0`, `.1` and so on to `cursor`.
   */
  readonly window?: number;
}

/** A leader's request to another member: for the checksum of an entry, a part of the entries after it, or its running full backup. */
export type SpoolRequest =
  | { readonly read: 'upload' }
  | { readonly read: 'crc'; readonly index: LogIndex }
  | {
      readonly read: 'piece';
      readonly index: LogIndex;
      readonly wall: number;
      readonly maxBytes: number;
      readonly offset: number;
    };

/** The backups of one node. */
export interface BackupPart {
  /** Whether this node is running a restore or verification. */
  readonly isReplaying: boolean;
  /** The restores, verifications and searches of this node, for the list of statements. */
  running?(): Running[];
  status(): BackupStatus;
  /** Metrics by name. */
  numbers(): { readonly [name: string]: number };
  /**
   * A request with `isForwarded` came from another node and is not forwarded again. Rejects with
   * `QuorliteError`.
   */
  ask(request: BackupRequest, timeoutMs: number, isForwarded?: boolean): Promise<unknown>;
  /** Whether the store fails a transfer that stops progressing. */
  readonly detectsStalls?: boolean | undefined;
  /**
   * Asks to drop the log up to the applied `index`. Returns how far it may be dropped, which is `index` if `isUrgent`.
   * Returns null while the entries are being uploaded or spooled; that work advances only if the caller keeps asking.
   * Like `readSpool`, it is absent from the view that a client gets.
   */
  releaseLog?(index: LogIndex, isUrgent: boolean): LogIndex | null;
  /** Returns JSON, or null if this node lacks the entry. */
  readSpool?(request: SpoolRequest): unknown;
  /** Resolves to the reason why the store forbids an empty cluster, or to null. It never rejects. */
  bootstrapRefusal?(): Promise<QuorliteError | null>;
  /** Lets the next node with this store start empty, because the data was deleted on purpose. The node may have stopped. */
  recordDeletion?(): Promise<void>;
  /** Uploads the remaining log before shutdown, for a bounded time. */
  last(done: () => void): void;
}
