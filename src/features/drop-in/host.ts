/** The clocks, random numbers and local files of a driver's connections. */
import { randomFillSync, randomUUID } from 'node:crypto';
import { closeSync, openSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { removeEntry } from '../../runtime/servers/directory-entries.ts';
import { temporaryDirectory } from '../../runtime/servers/system.ts';
import { EncryptedTemporaryFile } from './disk/encrypted-file.ts';
import { DiskFile } from './disk/file.ts';
import type { LocalFile } from './engine/files.ts';
import type { LocalHost } from './engine/local-instance.ts';

export const NODE_HOST: LocalHost = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  random,
  files: { resolve, open, openTemporary },
};

/** Each transaction draws a seed, and a call into OpenSSL takes as long as a small statement. */
const pool = new Uint8Array(4096);
let drawn = pool.length;

function random(out: Uint8Array): void {
  for (let at = 0; at < out.length; at++) {
    if (drawn === pool.length) {
      randomFillSync(pool);
      drawn = 0;
    }
    out[at] = pool[drawn++]!;
  }
}

function open(path: string): LocalFile | null {
  try {
    closeSync(openSync(path, 'a'));
    return new DiskFile(openSync(path, 'r+'), path, false);
  } catch {
    return null;
  }
}

let isEncrypted = false;

/** Applies to all connections of this thread from now on, because the application may copy rows between them. */
export function encryptTemporaryFiles(): void {
  isEncrypted = true;
}

function openTemporary(): LocalFile | null {
  try {
    const path = join(temporaryDirectory(), `quorlite-${randomUUID()}.tmp`);
    const file = new DiskFile(openSync(path, 'wx+', 0o600), path, true);
    removeEntry(path);
    return isEncrypted ? new EncryptedTemporaryFile(file) : file;
  } catch {
    return null;
  }
}
