/** Where a server keeps backups, and how hard it compresses them: zlib's fastest level, off the event loop. */
import { setImmediate } from 'node:timers/promises';
import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { MAX_OBJECT_BYTES } from '../../backup/bytes.ts';
import { type Codec, type CodecKeys, createCodec } from '../../backup/format/codec.ts';
import type { BackupStore } from '../../backup/stores/contract.ts';
import { openByUrl, type StoreOptions } from '../../backup/stores/open.ts';
import { FolderStore, plain } from './backup-folder.ts';

/** The store behind a folder's path or `s3://…`. Throws `CONFIG_INVALID`. */
export function openServerStore(to: string, options: StoreOptions = {}): BackupStore {
  return openByUrl(to, options, (name) => process.env[name]) ?? new FolderStore(to, options.signal);
}

/** See `createCodec`. */
export function createServerCodec(keys: CodecKeys): Promise<Codec> {
  return createCodec(keys, {
    gzip: async (bytes) => plain(await promisify(gzip)(bytes, { level: 1, ...roomFor(bytes) })),
    gunzip: async (bytes) => plain(await promisify(gunzip)(bytes, roomFor(bytes))),
    turn: () => setImmediate(),
  });
}

/** Each chunk is a trip to the thread and back. */
function roomFor({ length }: Uint8Array): { chunkSize: number; maxOutputLength: number } {
  return { chunkSize: length + 16 * 1024, maxOutputLength: MAX_OBJECT_BYTES };
}
