/**
 * The backup types shared by nodes, APIs and clients. `src/backup` itself is loaded only if backups
 * are configured.
 */
import type { LogIndex } from '../wire/entry.ts';
import type { RestoreRequest, VerifyRequest } from './restore-contract.ts';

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

/**
 * A backup request, as JSON. Any node forwards it to the leader, except `restore` and `verify`,
 * which it runs itself.
 */
export type BackupRequest =
  | { readonly op: 'create' | 'flush' | 'list' }
  | {
      readonly op: 'read';
      readonly name: string;
      /** The cursor from the previous page. */
      readonly cursor?: string | undefined;
    }
  | ({ readonly op: 'restore' } & RestoreRequest)
  | ({ readonly op: 'verify' } & VerifyRequest)
  | { readonly op: 'close'; readonly cursor: string };

/** The response to `read`. */
export interface ArchivePage {
  readonly base64: string;
  /** Null on the last page. */
  readonly cursor: string | null;
}

/** The backups of one node. */
export interface BackupPart {
  /** Whether this node is running a restore or verification. */
  readonly isReplaying: boolean;
  status(): BackupStatus;
  /** Metrics by name. */
  numbers(): { readonly [name: string]: number };
  /**
   * A request with `isForwarded` came from another node and is not forwarded again. Rejects with
   * `QuorliteError`.
   */
  ask(request: BackupRequest, timeoutMs: number, isForwarded?: boolean): Promise<unknown>;
  /** Uploads the remaining log before shutdown, for a bounded time. */
  last(done: () => void): void;
}
