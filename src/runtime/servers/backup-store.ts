/**
 * Backup stores and the backup codec on servers. Compression uses zlib's fastest level, off the
 * event loop.
 */
import { finished } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createGzip, gunzip } from 'node:zlib';
import { MAX_OBJECT_BYTES } from '../../backup/bytes.ts';
import { type Codec, type CodecKeys, createCodec } from '../../backup/format/codec.ts';
import type { BackupStore, Bytes } from '../../backup/stores/contract.ts';
import { openByUrl, type StoreOptions } from '../../backup/stores/open.ts';
import { FolderStore, plainBytes } from './backup-folder.ts';

/** Opens the store for a directory path or an `s3://` URL. Throws `CONFIG_INVALID`. */
export function openServerStore(to: string, options: StoreOptions = {}): BackupStore {
  return openByUrl(to, options, (name) => process.env[name]) ?? new FolderStore(to, options.signal);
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
