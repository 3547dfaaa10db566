/** Opens a backup store by its URL. */
import type { BackupConfig, S3CredentialsProvider } from '../../config/backup-config.ts';
import { QuorliteError } from '../../util/error.ts';
import type { BackupStore, Warn } from './contract.ts';
import { S3Store } from './s3.ts';
import { parseS3Address, type S3Address, type Variables } from './s3-address.ts';
import { findCredentials } from './s3-credentials.ts';
import type { S3Options } from './s3-requests.ts';

export interface StoreOptions
  extends Pick<BackupConfig, 'accessKeyId' | 'secretAccessKey' | 'credentials'> {
  readonly signal?: AbortSignal | undefined;
  /** How long a failing request is retried. */
  readonly patienceMs?: number | undefined;
  readonly warn?: Warn | undefined;
  /** Rejects options that a node ignores with a warning, because it must still start with them. */
  readonly strict?: boolean | undefined;
}

/** What a runtime provides for S3. */
export interface S3Host extends Pick<S3Options, 'md5'> {
  readonly variables: Variables;
  /** Implements `credentials=aws` for a bucket in this region. */
  readonly awsProviders?: ((region: string) => S3CredentialsProvider) | undefined;
}

/** Sends no request. Returns null if `to` is not a URL. Throws `CONFIG_INVALID`. */
export function openByUrl(to: string, options: StoreOptions, host: S3Host): BackupStore | null {
  // A single letter is a Windows drive, not a scheme.
  const scheme = /^([a-z][a-z\d+]+):/i.exec(to)?.[1];
  if (scheme === undefined) return null;
  if (scheme !== 's3') {
    throw new QuorliteError('CONFIG_INVALID', `unsupported backup location ${scheme}:…`, {
      hint: 'use a directory, or s3://BUCKET/PATH?endpoint=URL for an S3-compatible service',
    });
  }
  const address = parseS3Address(to, host.variables);
  if (address.archiveClass !== undefined) {
    const problem = `storageClass=${address.archiveClass} cannot be used for backups, because archived objects cannot be read without restoring them first`;
    const hint = 'remove storageClass from the backup URL, or use STANDARD_IA or GLACIER_IR';
    if (options.strict) throw new QuorliteError('CONFIG_INVALID', problem, { hint });
    options.warn?.(`${problem}; uploads use the bucket's default class`, hint);
  }
  const credentials = credentialsFor(address, options, host);
  return new S3Store({ ...options, address, credentials, md5: host.md5 });
}

function credentialsFor(
  address: S3Address,
  options: StoreOptions,
  host: S3Host,
): S3Options['credentials'] {
  if (!address.usesAwsProviders)
    return options.credentials ?? findCredentials(options, host.variables);
  if (host.awsProviders !== undefined) return host.awsProviders(address.region);
  throw new QuorliteError('CONFIG_INVALID', 'credentials=aws is supported only on servers', {
    hint: 'set backup.credentials to a function, or use an access key',
  });
}
