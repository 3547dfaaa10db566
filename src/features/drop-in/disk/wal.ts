/** The commits that another SQLite has left in the `-wal` of a local file. */

import { type CommittedFrames, scanWal } from '../../import-export/import/sqlite/wal.ts';
import { SqliteFailure } from '../engine/errors.ts';
import type { DiskFile } from './file.ts';
import { openJournal } from './journals.ts';

export class LeftoverWal {
  /** The size of the database after the last commit. */
  readonly size: number;
  readonly file: DiskFile;
  readonly #pageSize: number;
  readonly #offsets: ReadonlyMap<number, number>;

  /** Null if the WAL has no commit. */
  static open(path: string, pageSize: number): LeftoverWal | null {
    const file = openJournal(path, { readOnly: true, create: false }, 0);
    if (file === null)
      throw new SqliteFailure('SQLITE_CANTOPEN', `${path} cannot be read: check its permissions`);
    let frames: CommittedFrames | null = null;
    try {
      const scan = scanWal({ name: path, size: file.size }, pageSize);
      let step = scan.next();
      while (!step.done) {
        const bytes = new Uint8Array(step.value.length);
        file.read(step.value.offset, bytes);
        step = scan.next(bytes);
      }
      frames = step.value;
    } finally {
      if (frames === null) file.close();
    }
    return frames && new LeftoverWal(file, pageSize, frames);
  }

  private constructor(file: DiskFile, pageSize: number, frames: CommittedFrames) {
    this.size = frames.pageCount * pageSize;
    this.file = file;
    this.#pageSize = pageSize;
    this.#offsets = frames.offsets;
  }

  /** `out` has the database file's bytes from `offset`. Replaces those that a commit has changed. */
  overlay(offset: number, out: Uint8Array): void {
    for (let done = 0; done < out.length;) {
      const start = (offset + done) % this.#pageSize;
      const length = Math.min(out.length - done, this.#pageSize - start);
      const at = this.#offsets.get((offset + done - start) / this.#pageSize + 1);
      if (at !== undefined) this.file.read(at + start, out.subarray(done, done + length));
      done += length;
    }
  }

  /** After a crash in it, the WAL still has every page that the database lacks. */
  checkpoint(database: DiskFile): void {
    const page = new Uint8Array(this.#pageSize);
    for (const [number, at] of this.#offsets) {
      this.file.read(at, page);
      database.write((number - 1) * this.#pageSize, page);
    }
    database.truncate(this.size);
    database.sync();
  }
}
