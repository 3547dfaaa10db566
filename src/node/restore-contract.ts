/** What is asked of a restore or a verification, and what they answer. */
import type { LogIndex } from '../wire/entry.ts';

/** A state in the backups; the newest one when nothing is given. */
export interface RestorePoint {
  /** The last state up to this time: ISO 8601 with its zone, or a time before now such as `10m ago`. */
  readonly at?: string | Date | undefined;
  /** The state behind this entry of the log. */
  readonly index?: LogIndex | undefined;
  /** Id of the cluster whose backups are meant, or its beginning; or the name of one backup. */
  readonly cluster?: string | undefined;
}

/** What a running cluster is asked to verify. */
export interface VerifyRequest extends RestorePoint {
  /** The private key of encrypted backups. The node forgets it afterwards. */
  readonly key?: string | undefined;
}

/** What it is asked to restore. */
export interface RestoreRequest extends VerifyRequest {
  /** Replays and checks the backup, and changes nothing. */
  readonly dryRun?: boolean | undefined;
}

/** A state that was made anew from a backup. */
export interface Verification {
  readonly cluster: string;
  readonly index: LogIndex;
  /** The time of its last write, in ISO 8601. */
  readonly at: string;
  readonly hash: string;
  /** The last index at which a hash was recorded, and found equal: `index`, except just before a restart of the backup's writer. */
  readonly verifiedIndex: LogIndex;
  /** Of the database. */
  readonly bytes: number;
  /** Entries of the log that were applied to the whole copy. */
  readonly entries: number;
  /** Damage that was got around. */
  readonly warnings: readonly string[];
}

/** What came of a restore into a running cluster. */
export interface RestoreResult extends Verification {
  /** The entry that replaced the data; null after a dry run. */
  readonly appliedIndex: LogIndex | null;
  /** Restoring this brings back what was replaced; null after a dry run. */
  readonly undo: { readonly cluster: string; readonly index: LogIndex } | null;
}
