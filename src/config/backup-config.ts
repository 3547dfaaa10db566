/** What `backup` in a node's configuration consists of, as given and as resolved. */

/** Milliseconds or bytes, or a text with a unit such as `30d` or `64MiB`. */
type Amount = number | string;

/** What a user writes. */
export interface BackupConfig {
  /** A folder, or `s3://BUCKET/PATH?endpoint=URL&region=NAME`. */
  readonly to: string;
  /** Whether the log is shipped as it grows. Default true. */
  readonly continuous?: boolean | undefined;
  /** How often it is. Default `1s`. */
  readonly interval?: Amount | undefined;
  /** When full copies are taken, in UTC, or `off`. Default `0 3 * * *`. */
  readonly cron?: string | undefined;
  /** How far back a restore can go. Default `30d`. */
  readonly keep?: Amount | undefined;
  /** Memory for log that is not shipped yet. Default `64MiB`. */
  readonly spoolBytes?: Amount | undefined;
  /** Encrypts to these age keys; the private key of any of them restores. */
  readonly publicKey?: string | readonly string[] | undefined;
  /** For nodes that verify or restore encrypted backups themselves; also `file:PATH`, `env:NAME`. */
  readonly privateKey?: string | undefined;
  /** How often the leader restores the newest backup and compares it. Default 0: never. */
  readonly verifyEvery?: Amount | undefined;
  /** Whether a cluster without data starts from the newest backup. */
  readonly restoreIfEmpty?: boolean | undefined;
  /** For S3; also `file:PATH`, `env:NAME`. Default: `AWS_ACCESS_KEY_ID` and `AWS_SECRET_ACCESS_KEY`. */
  readonly accessKeyId?: string | undefined;
  readonly secretAccessKey?: string | undefined;
}

/** Everything decided: durations are milliseconds, secrets are themselves. */
export interface ResolvedBackup extends BackupConfig {
  readonly continuous: boolean;
  readonly interval: number;
  readonly cron: string;
  readonly keep: number;
  readonly spoolBytes: number;
  readonly publicKey: readonly string[];
  readonly verifyEvery: number;
  readonly restoreIfEmpty: boolean;
}
