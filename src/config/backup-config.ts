/** Types of the `backup` option. */

/** Milliseconds or bytes, or a string with a unit such as `30d` or `64MiB`. */
type Amount = number | string;

/** Credentials for S3. */
export interface S3Credentials {
  /** The access key ID. */
  readonly accessKeyId: string;
  /** The secret access key. */
  readonly secretAccessKey: string;
  /** The session token of temporary credentials. */
  readonly sessionToken?: string | undefined;
  /** When the credentials expire. */
  readonly expiration?: Date | undefined;
}

/**
 * Returns current S3 credentials. It is called every five minutes while the store is in use, more often shortly before
 * `expiration`, and with `forceRefresh` after the service has rejected the last result. The providers of the AWS SDK
 * have this type.
 */
export type S3CredentialsProvider = (options: {
  /** Whether a cached result must not be used. */
  readonly forceRefresh: boolean;
}) => S3Credentials | Promise<S3Credentials>;

/** Backup options of a node. Durations and sizes are numbers (milliseconds, bytes) or strings with a unit. */
export interface BackupConfig {
  /** Backup destination: a directory, or `s3://BUCKET/PATH?endpoint=URL&region=NAME`. */
  readonly to: string;
  /** Whether to upload the log continuously, which enables point-in-time restore. Default: `true`. */
  readonly continuous?: boolean | undefined;
  /** Interval between log uploads. Default: `1s`. */
  readonly interval?: Amount | undefined;
  /** Schedule of full backups as a cron expression in UTC, or `off`. Default: `0 3 * * *`. */
  readonly cron?: string | undefined;
  /** Retention period: how far back a restore can go. Default: `30d`. */
  readonly keep?: Amount | undefined;
  /** Memory for log entries that are waiting to be uploaded. Default: `64MiB`. */
  readonly spoolBytes?: Amount | undefined;
  /**
   * Disk space for those entries during an outage of the store. A node uses less if its disk is nearly full.
   * Default: `1GiB`, or `256MiB` in a Durable Object.
   */
  readonly spoolDiskBytes?: Amount | undefined;
  /**
   * Encrypts backups to these age public keys (1 to 16). Any one of the private keys can decrypt them. A node with
   * `encryptionKey` requires it; there, `'none'` chooses unencrypted backups.
   */
  readonly publicKey?: string | readonly string[] | undefined;
  /** Private key for nodes that verify or restore encrypted backups themselves. Accepts `file:PATH` and `env:NAME`. */
  readonly privateKey?: string | undefined;
  /** Interval at which the leader test-restores the latest backup and compares its hash. Default: 0 (never). */
  readonly verifyEvery?: Amount | undefined;
  /** Whether a cluster without data restores the latest backup at startup. Default: `false`. */
  readonly restoreIfEmpty?: boolean | undefined;
  /**
   * Whether a node refuses to start an empty cluster, and `quorlite restore --if-empty` fails if the store has no backup.
   * Set it after the first deployment. Default: `false`.
   */
  readonly restoreRequired?: boolean | undefined;
  /**
   * Whether `restoreIfEmpty` and `quorlite restore --config` keep the API tokens of the backup, including those that
   * were revoked after it. Default: `false`.
   */
  readonly restoreTokens?: boolean | undefined;
  /** S3 access key ID. Accepts `file:PATH` and `env:NAME`. Default: `AWS_ACCESS_KEY_ID`. */
  readonly accessKeyId?: string | undefined;
  /** S3 secret access key. Accepts `file:PATH` and `env:NAME`. Default: `AWS_SECRET_ACCESS_KEY`. */
  readonly secretAccessKey?: string | undefined;
  /** Provides S3 credentials that expire. For an IAM role on a server, add `credentials=aws` to the URL instead. */
  readonly credentials?: S3CredentialsProvider | undefined;
}

/**
 * The validated options, with defaults. Durations are in milliseconds, and secret references are
 * resolved.
 */
export interface ResolvedBackup extends BackupConfig {
  readonly continuous: boolean;
  readonly interval: number;
  readonly cron: string;
  readonly keep: number;
  readonly spoolBytes: number;
  readonly spoolDiskBytes: number;
  readonly publicKey: readonly string[];
  readonly verifyEvery: number;
  readonly restoreIfEmpty: boolean;
  readonly restoreRequired: boolean;
  readonly restoreTokens: boolean;
}
