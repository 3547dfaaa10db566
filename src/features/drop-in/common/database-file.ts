/** Copies a connection's database to a buffer or to a local SQLite file. */

import { randomUUID } from 'node:crypto';
import { closeSync, openSync, type Stats, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import {
  removeEntry,
  renameEntry,
  syncDirectory,
} from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { syncFile } from '../../../runtime/servers/full-sync.ts';
import type { Connection } from '../contract.ts';
import { FileLock } from '../disk/lock.ts';
import { SqliteFailure } from '../engine/errors.ts';
import { asFailure, isClusterError } from '../errors.ts';
import { moveDatabases } from '../file-calls/entries.ts';
import { ownFiles } from '../file-calls/own-files.ts';
import { expectOverwritable } from '../file-calls/protection.ts';
import { withoutHooks } from '../file-calls/state.ts';
import { glance, isSqliteFile } from '../mirror/stamp.ts';
import { realPath } from '../names.ts';
import { runBlocking } from '../task.ts';
import type { BackupProgress } from './types.ts';

export function serialize(connection: Connection, schema: string): Uint8Array<ArrayBuffer> {
  const { bytes, chunks } = connection.serialize(schema);
  const file = new Uint8Array(bytes);
  let at = 0;
  for (const chunk of chunks) {
    file.set(chunk, at);
    at += chunk.length;
  }
  return file;
}

const PAGE_SIZE_OFFSET = 16;

/** Writes one snapshot to a temporary file in steps. The last step renames it to the destination. */
export class FileBackup {
  readonly #path: string;
  readonly #temporary: string;
  readonly #chunks: Generator<Uint8Array>;
  readonly #bytes: number;
  readonly #pageSize: number;
  #descriptor: number | null = null;
  /** The unwritten part of the current chunk. */
  #pending: Uint8Array;
  #written = 0;

  constructor(connection: Connection, schema: string, path: string) {
    // SQLite writes through a symbolic link.
    this.#path = realPath(path);
    this.#temporary = `${this.#path}.${randomUUID()}.tmp`;
    ({ bytes: this.#bytes, chunks: this.#chunks } = connection.serialize(schema));
    const header = (this.#pending = this.#nextChunk());
    // Big-endian, with 1 for 65,536.
    this.#pageSize = (header[PAGE_SIZE_OFFSET]! << 8) | (header[PAGE_SIZE_OFFSET + 1]! << 16) || 1;
    try {
      withoutHooks(() => this.#createTemporary());
    } catch (cause) {
      this.#chunks.return(undefined);
      if (cause instanceof SqliteFailure || isClusterError(cause)) throw asFailure(cause);
      throw new SqliteFailure('SQLITE_CANTOPEN', 'unable to open database file', { cause });
    }
  }

  #createTemporary(): void {
    expectOverwritable(this.#path);
    const existing = statSync(this.#path, { throwIfNoEntry: false });
    if (existing !== undefined) expectDatabase(this.#path, existing);
    this.#descriptor = openSync(this.#temporary, 'wx', existing?.mode ?? 0o644);
    // SQLite writes into the existing file, which keeps its owner.
    if (existing !== undefined) inheritOwner(this.#temporary, this.#path);
  }

  /** Copies up to `pages` pages. */
  copy(pages: number): BackupProgress {
    const end = Math.min(this.#bytes, this.#written + pages * this.#pageSize);
    while (this.#written < end) {
      if (this.#pending.length === 0) this.#pending = this.#nextChunk();
      const part = this.#pending.subarray(0, end - this.#written);
      this.#io(() => writeFileSync(this.#descriptor!, part));
      this.#pending = this.#pending.subarray(part.length);
      this.#written += part.length;
    }
    // Its connections would keep reading the replaced file.
    if (end === this.#bytes && FileLock.isOpen(this.#path))
      throw new SqliteFailure(
        'SQLITE_BUSY',
        `${this.#path} was not replaced, because it is open: close its connections before the backup`,
      );
    if (end === this.#bytes) this.#io(() => this.#publish());
    return {
      totalPages: this.#bytes / this.#pageSize,
      remainingPages: (this.#bytes - end) / this.#pageSize,
    };
  }

  /** Releases the snapshot, and removes an unfinished copy. */
  close(): void {
    this.#closeFile();
    withoutHooks(() => removeEntry(this.#temporary));
    this.#chunks.return(undefined);
  }

  /** A copy, because the connection is used between steps. */
  #nextChunk(): Uint8Array {
    return new Uint8Array(this.#chunks.next().value ?? []);
  }

  #publish(): void {
    syncFile(this.#descriptor!);
    this.#closeFile();
    ownFiles.add(this.#temporary, true);
    if (withoutHooks(() => runBlocking(moveDatabases(this.#temporary, this.#path)))) return;
    // SQLite would apply the replaced file's journal to the new one.
    for (const suffix of ['-journal', '-wal', '-shm']) removeEntry(this.#path + suffix);
    withoutHooks(() => renameEntry(this.#temporary, this.#path));
    syncDirectory(dirname(this.#path));
  }

  #closeFile(): void {
    const descriptor = this.#descriptor;
    this.#descriptor = null;
    if (descriptor !== null) closeSync(descriptor);
  }

  #io(run: () => void): void {
    try {
      run();
    } catch (cause) {
      if (isClusterError(cause)) throw asFailure(cause);
      const { code, message } = cause as NodeJS.ErrnoException;
      throw new SqliteFailure(
        code === 'ENOSPC' ? 'SQLITE_FULL' : 'SQLITE_IOERR',
        `Cannot write the backup ${this.#path}: ${message}`,
        { cause },
      );
    }
  }
}

/** A backup replaces only an empty file or a database. */
function expectDatabase(path: string, stats: Stats): void {
  if (!stats.isFile()) throw new Error(`${path} is not a regular file`);
  if (stats.size === 0 || glance(path).kind === 'marker') return;
  if (!isSqliteFile(path)) throw new SqliteFailure('SQLITE_NOTADB', 'file is not a database');
}
