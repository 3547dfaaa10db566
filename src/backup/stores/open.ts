/** Which store an address stands for. */
import { QuorliteError } from '../../wire/error.ts';
import type { BackupStore } from './contract.ts';
import { findCredentials, S3Store } from './s3.ts';
import { parseS3Address, type Variables } from './s3-address.ts';

/** What a store is opened with, beside its address. */
export interface StoreOptions {
  readonly accessKeyId?: string | undefined;
  readonly secretAccessKey?: string | undefined;
  /** Ends what is under way. */
  readonly signal?: AbortSignal | undefined;
  /** How long a request that fails is tried again. */
  readonly patienceMs?: number | undefined;
}

/** The store behind `s3://…`; null for what is no URL. Asks nothing of it yet. Throws `CONFIG_INVALID`. */
export function openByUrl(
  to: string,
  options: StoreOptions,
  variables: Variables,
): BackupStore | null {
  // One letter is a drive.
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
