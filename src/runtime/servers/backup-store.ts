/** Where a server keeps backups, and how hard it compresses them: zlib's fastest level, off the event loop. */
import { finished } from 'node:stream/promises';
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { createGzip, gunzip } from 'node:zlib';
import { MAX_OBJECT_BYTES } from '../../backup/bytes.ts';
import { type Codec, type CodecKeys, createCodec } from '../../backup/format/codec.ts';
import type { BackupStore, Bytes } from '../../backup/stores/contract.ts';
import { openByUrl, type StoreOptions } from '../../backup/stores/open.ts';
import { FolderStore, plain } from './backup-folder.ts';

/** The store behind a folder's path or `s3://…`. Throws `CONFIG_INVALID`. */
export function openServerStore(to: string, options: StoreOptions = {}): BackupStore {
  return openByUrl(to, options, (name) => process.env[name]) ?? new FolderStore(to, options.signal);
}

/** See `createCodec`. */
export function createServerCodec(keys: CodecKeys): Promise<Codec> {
  return createCodec(keys, {
    gzip: fastGzip,
    gunzip: async (bytes) => plain(await promisify(gunzip)(bytes, roomFor(bytes))),
    turn: () => setImmediate(),
  });
}

/** `CompressionStream` has no levels, and its own is a slow one. */
function fastGzip(): TransformStream<Bytes, Bytes> {
  const packed: Bytes[] = [];
  const zlib = createGzip({ level: 1, chunkSize: 128 * 1024 });
  const ended = finished(zlib.on('data', (chunk) => packed.push(plain(chunk))));
  // A failure also reaches the write that met it.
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

/** Each chunk is a trip to the thread and back. */
function roomFor({ length }: Uint8Array): { chunkSize: number; maxOutputLength: number } {
  return { chunkSize: length + 16 * 1024, maxOutputLength: MAX_OBJECT_BYTES };
}
