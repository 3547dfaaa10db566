/** What a node, its API and its clients know of backups; `src/backup` is loaded only where they are configured. */
import type { LogIndex } from '../wire/entry.ts';
import type { RestoreRequest, VerifyRequest } from './restore-contract.ts';

/** How the backups of a cluster are doing. Times are ISO 8601. */
export interface BackupStatus {
  /** Where they go. */
  readonly to: string;
  /** The node that writes them, which is the leader; null while none is known to. */
  readonly node: number | null;
  readonly continuous: boolean;
  /** Fingerprints of the public keys; none: not encrypted. */
  readonly keys: readonly string[];
  /** The newest backup, and the last entry that it restores; null and 0 before the first. */
  readonly name: string | null;
  readonly index: LogIndex;
  /** For how long an applied entry has been in no backup, milliseconds. */
  readonly lagMs: number;
  /** When the newest full copy was taken, when the schedule asks for the next, and whether one is being written. */
  readonly copiedAt: string | null;
  readonly nextCopyAt: string | null;
  readonly copying: boolean;
  /** What is wrong, in a sentence; '' when nothing is. */
  readonly problem: string;
}

/** An entry of the log, and its time. */
export interface BackupMoment {
  readonly index: LogIndex;
  readonly time: string;
}

/** One backup: full copies and the log between and behind them. */
export interface BackupEntry {
  readonly name: string;
  readonly cluster: string;
  /** Every moment between these two can be restored. */
  readonly from: BackupMoment;
  readonly to: BackupMoment;
  /** Oldest first, with their bytes as stored. */
  readonly copies: readonly (BackupMoment & { readonly bytes: number })[];
  readonly keys: readonly string[];
}

/** What is asked about backups, as JSON; any node hands it to the leader, but restores and verifies itself. */
export type BackupRequest =
  | { readonly op: 'create' | 'flush' | 'list' }
  | {
      readonly op: 'read';
      readonly name: string;
      /** Of the page before. */
      readonly cursor?: string | undefined;
    }
  | ({ readonly op: 'restore' } & RestoreRequest)
  | ({ readonly op: 'verify' } & VerifyRequest)
  | { readonly op: 'close'; readonly cursor: string };

/** The answer to `read`. */
export interface ArchivePage {
  readonly base64: string;
  /** Null behind the last one. */
  readonly cursor: string | null;
}

/** The backups of one node. */
export interface BackupPart {
  /** A restore or a verification is under way here. */
  readonly isReplaying: boolean;
  status(): BackupStatus;
  /** Metrics by name. */
  numbers(): { readonly [name: string]: number };
  /** `isForwarded`: it comes from another node, and goes no further. Rejects with `QuorliteError`. */
  ask(request: BackupRequest, timeoutMs: number, isForwarded?: boolean): Promise<unknown>;
  /** The node is about to stop: ships what is left, for a bounded time. */
  last(done: () => void): void;
}
