/** Reads and writes of a mirror. They run on the thread of a node, so they yield often, and sync in the background. */
import { fdatasync, readSync, writeSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { promisify } from 'node:util';
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { syncHandle } from '../../../runtime/servers/sync-threads.ts';
import { diskSpace } from '../../../runtime/servers/system.ts';
import { QuorliteError } from '../../../util/error.ts';
import type { MirrorLock } from './lock.ts';

const SLICE_PAGES = 256;
/** A large write leaves this much of the disk to the node's log, or a twentieth of a small disk. */
const RESERVE_BYTES = 256 * 1024 * 1024;
const LARGE_PAGES = 256;

/** Calls `run` for consecutive ranges of `count` pages, for as long as the lock is held. */
export async function inSlices(
  count: number,
  lock: MirrorLock | null,
  run: (from: number, to: number) => void,
): Promise<void> {
  for (let from = 0; from < count; from += SLICE_PAGES) {
    if (from > 0) await nextTurn();
    lock?.expectHeld();
    run(from, Math.min(count, from + SLICE_PAGES));
  }
}

/** Bytes beyond the end of the file are zeros. */
export function readAt(descriptor: number, length: number, offset: number): Buffer {
  return readInto(descriptor, Buffer.allocUnsafeSlow(length), offset);
}

export function readInto(descriptor: number, bytes: Buffer, offset: number): Buffer {
  const { length } = bytes;
  let done = 0;
  for (let count = 1; done < length && count > 0; done += count)
    count = readSync(descriptor, bytes, done, length - done, offset + done);
  return bytes.fill(0, done);
}

export function writeAt(descriptor: number, bytes: Uint8Array, offset: number): void {
  for (let done = 0; done < bytes.length;)
    done += writeSync(descriptor, bytes, done, bytes.length - done, offset + done);
}

export function syncData(descriptor: number): Promise<void> {
  return syncHandle({ fd: descriptor, sync: () => promisify(fdatasync)(descriptor) });
}

/** The mirror must not take the space that a commit needs. */
export function expectSpace(path: string, pages: number): void {
  const space = pages < LARGE_PAGES ? null : diskSpace(path);
  if (space?.size && pages * PAGE_SIZE > space.free - Math.min(RESERVE_BYTES, space.size / 20))
    throw new QuorliteError('STORAGE_FAILED', 'its disk is nearly full', { hint: 'free space' });
}
