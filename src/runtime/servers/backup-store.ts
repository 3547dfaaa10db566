/**
 * Backup stores and the backup codec on servers. Compression uses zlib's fastest level, off the
 * event loop.
 */

import { createHash } from 'node:crypto';
import { finished } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createGzip, gunzip } from 'node:zlib';
import { MAX_OBJECT_BYTES } from '../../backup/bytes.ts';
import { type Codec, type CodecKeys, createCodec } from '../../backup/format/codec.ts';
import type { BackupStore, Bytes } from '../../backup/stores/contract.ts';
import { openByUrl, type S3Host, type StoreOptions } from '../../backup/stores/open.ts';
import type { S3CredentialsProvider } from '../../config/backup-config.ts';
import { QuorliteError } from '../../util/error.ts';
import { plainBytes } from '../buffers.ts';
import { FolderStore } from './backup-folder.ts';
import { variable } from './system.ts';

/** An optional peer dependency. A variable hides it from users' bundlers, which would require it. */
const AWS_PROVIDERS: string = '@aws-sdk/credential-providers';

const HOST: S3Host = {
  variables: variable,
  md5: nativeMd5(),
  awsProviders(region) {
    let chain: S3CredentialsProvider | undefined;
    return async (options) => {
      chain ??= (await loadAwsProviders()).fromNodeProviderChain(chainOptions(region));
      return chain(options);
    };
  },
};

interface ChainOptions {
  /** Otherwise the SDK reads each profile file only once per process. */
  readonly ignoreCache: true;
  /** The region of STS. `clientConfig` would also override the region of single sign-on. */
  readonly parentClientConfig?: { readonly region: string };
}

/** By itself, the SDK takes the region of STS from `AWS_REGION` or the profile, or uses us-east-1. */
function chainOptions(region: string): ChainOptions {
  if (variable('AWS_REGION') || region === 'us-east-1') return { ignoreCache: true };
  return { ignoreCache: true, parentClientConfig: { region } };
}

/** Opens the store for a directory path or an `s3://` URL. Throws `CONFIG_INVALID`. */
export function openServerStore(to: string, options: StoreOptions = {}): BackupStore {
  return openByUrl(to, options, HOST) ?? new FolderStore(to, options.signal);
}

/** Contacts no service. Throws `CONFIG_INVALID` if the package is not installed. */
export async function loadAwsProviders(): Promise<{
  fromNodeProviderChain(options: ChainOptions): S3CredentialsProvider;
}> {
  try {
    return await import(/* @vite-ignore */ /* webpackIgnore: true */ AWS_PROVIDERS);
  } catch (cause) {
    throw new QuorliteError(
      'CONFIG_INVALID',
      `credentials=aws needs the package ${AWS_PROVIDERS}`,
      {
        cause,
        hint: `run npm install ${AWS_PROVIDERS} where quorlite is installed; in a bundle, pass fromNodeProviderChain() as backup.credentials`,
      },
    );
  }
}

/** Undefined in FIPS mode, where OpenSSL has no MD5. */
function nativeMd5(): S3Host['md5'] {
  try {
    createHash('md5');
    return (bytes) => createHash('md5').update(bytes).digest();
  } catch {
    return undefined;
  }
}

/** See `createCodec`. */
export function createServerCodec(keys: CodecKeys): Promise<Codec> {
  return createCodec(keys, {
    gzip: fastGzip,
    gunzip: async (bytes) => plainBytes(await promisify(gunzip)(bytes, gunzipOptions(bytes))),
    turn: () => setImmediate(),
  });
}

/** `CompressionStream` has no level option, and its default is slow. */
function fastGzip(): TransformStream<Bytes, Bytes> {
  const packed: Bytes[] = [];
  const zlib = createGzip({ level: 1, chunkSize: 128 * 1024 });
  const ended = finished(zlib.on('data', (chunk) => packed.push(plainBytes(chunk))));
  // The failing write reports the error too.
  ended.catch(() => {});
  return new TransformStream({
    async transform(chunk, controller) {
      await promisify((done: (error?: Error | null) => void) => zlib.write(chunk, done))();
      for (const bytes of packed.splice(0)) controller.enqueue(bytes);
    },
    async flush(controller) {
      zlib.end();
      await ended;
      for (const bytes of packed) controller.enqueue(bytes);
    },
  });
}

/** Uses large chunks, because each costs a round trip to the thread pool. */
function gunzipOptions({ length }: Uint8Array): { chunkSize: number; maxOutputLength: number } {
  return { chunkSize: length + 16 * 1024, maxOutputLength: MAX_OBJECT_BYTES };
}
