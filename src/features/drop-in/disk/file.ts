/** An open file on disk, as the VFS uses it. */
import {
  type BigIntStats,
  closeSync,
  fstatSync,
  ftruncateSync,
  readSync,
  writeSync,
} from 'node:fs';
import { syncFile } from '../../../runtime/servers/full-sync.ts';
import { SqliteFailure } from '../engine/errors.ts';
import type { LocalFile } from '../engine/files.ts';

export class DiskFile implements LocalFile {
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

  get isOpen(): boolean {
    return this.#descriptor !== null;
  }

  stats(): BigIntStats {
    return fstatSync(this.#descriptor!, { bigint: true });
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
      for (let done = 0; done < bytes.length;)
        done += writeSync(descriptor, bytes, done, bytes.length - done, offset + done);
    });
    this.size = Math.max(this.size, offset + bytes.length);
  }

  truncate(size: number): void {
    this.#io((descriptor) => ftruncateSync(descriptor, size));
    this.size = size;
  }

  sync(): void {
    this.#io(syncFile);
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
