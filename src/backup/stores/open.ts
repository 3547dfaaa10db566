/** Opens a backup store by its URL. */
import { QuorliteError } from '../../wire/error.ts';
import type { BackupStore } from './contract.ts';
import { findCredentials, S3Store } from './s3.ts';
import { parseS3Address, type Variables } from './s3-address.ts';

export interface StoreOptions {
  readonly accessKeyId?: string | undefined;
  readonly secretAccessKey?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How long a failing request is retried. */
  readonly patienceMs?: number | undefined;
}

/** Sends no request. Returns null if `to` is not a URL. Throws `CONFIG_INVALID`. */
export function openByUrl(
  to: string,
  options: StoreOptions,
  variables: Variables,
): BackupStore | null {
  // A single letter is a Windows drive, not a scheme.
  const scheme = /^([a-z][a-z\d+]+):/i.exec(to)?.[1];
  if (scheme === undefined) return null;
  if (scheme !== 's3') {
    throw new QuorliteError('CONFIG_INVALID', `unsupported backup location ${scheme}:…`, {
      hint: 'use a directory, or s3://BUCKET/PATH?endpoint=URL for an S3-compatible service',
    });
  }
  const address = parseS3Address(to, variables);
  return new S3Store({ ...options, address, credentials: findCredentials(options, variables) });
}
