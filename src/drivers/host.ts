/** The clocks, random numbers and local files of a driver's connections. */
import { randomFillSync, randomUUID } from 'node:crypto';
import {
  closeSync,
  fstatSync,
  fsyncSync,
  ftruncateSync,
  openSync,
  readSync,
  writeSync,
} from 'node:fs';
import { join, resolve } from 'node:path';
import { SqliteFailure } from '../../wasm/local/errors.ts';
import type { LocalFile } from '../../wasm/local/files.ts';
import type { LocalHost } from '../../wasm/local/local-instance.ts';
import { removeEntry } from '../runtime/servers/directory-entries.ts';
import { temporaryDirectory } from '../runtime/servers/system.ts';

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

function openTemporary(): LocalFile | null {
  try {
    const path = join(temporaryDirectory(), `quorlite-${randomUUID()}.tmp`);
    const file = new DiskFile(openSync(path, 'wx+', 0o600), path, true);
    removeEntry(path);
    return file;
  } catch {
    return null;
  }
}

class DiskFile implements LocalFile {
  size: number;
  readonly #path: string;
  readonly #isTemporary: boolean;
  /** Null after `close`. */
  #descriptor: number | null;

  constructor(descriptor: number, path: string, isTemporary: boolean) {
    this.#descriptor = descriptor;
    this.#path = path;
    this.#isTemporary = isTemporary;
    this.size = fstatSync(descriptor).size;
  }

  read(offset: number, out: Uint8Array): void {
    this.#io((descriptor) => {
      for (let done = 0, count = 1; done < out.length && count > 0; done += count) {
        count = readSync(descriptor, out, done, out.length - done, offset + done);
        if (count === 0) out.fill(0, done);
      }
    });
  }

  write(offset: number, bytes: Uint8Array): void {
    this.#io((descriptor) => {
      for (let done = 0; done < bytes.length; )
        done += writeSync(descriptor, bytes, done, bytes.length - done, offset + done);
    });
    this.size = Math.max(this.size, offset + bytes.length);
  }

  truncate(size: number): void {
    this.#io((descriptor) => ftruncateSync(descriptor, size));
    this.size = size;
  }

  sync(): void {
    this.#io(fsyncSync);
  }

  close(): void {
    const descriptor = this.#descriptor;
    this.#descriptor = null;
    if (descriptor !== null) closeSync(descriptor);
  }

  #io(run: (descriptor: number) => void): void {
    try {
      run(this.#descriptor!);
    } catch (cause) {
      const { code } = cause as NodeJS.ErrnoException;
      const hint = this.#isTemporary ? '; set TMPDIR to a directory with more space' : '';
      throw new SqliteFailure(
        code === 'ENOSPC' ? 'SQLITE_FULL' : 'SQLITE_IOERR',
        `${this.#path} cannot be used (${code}), and nothing was applied${hint}`,
        { cause, outcome: 'not-applied' },
      );
    }
  }
}
