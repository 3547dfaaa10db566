/**
 * SQLite's lock levels for a local file, among the connections of the drop-in drivers. Node.js has no POSIX locks.
 *
 * A connection creates an empty marker `ID.LEVEL` in the directory `FILE-locks`, and then lists the markers of the
 * others. Of two connections that do so concurrently, at least one sees the other. Each also holds the kernel's lock of
 * its subdirectory `ID`. If another can take that lock, the connection has died, and its markers are removed.
 */

import { randomUUID } from 'node:crypto';
import { closeSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { codeOf, hasSystemCode, removeEntry } from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import type { FolderLock } from '../../../runtime/servers/lock.ts';
import { lockFolder } from '../../../runtime/servers/lock.ts';
import {
  existsSync,
  openSync,
  readdirSync,
  rmdirSync,
  unlinkSync,
} from '../../../runtime/servers/unhooked-fs.ts';
import { SqliteFailure } from '../engine/errors.ts';
import { LOCK } from '../engine/files.ts';

const MARKER = /^([\da-f-]{36})\.(\d)$/;
/**
 * In the order of their removal. A reader that found `reserved` without `pending` would ignore the hot journal of a dead
 * writer. The marker of `none` lasts as long as the subdirectory.
 */
const MARKED = [LOCK.reserved, LOCK.pending, LOCK.shared, LOCK.none] as const;
const REGISTER_ATTEMPTS = 10;

/** A program need not close its connections. */
const registered = new Set<FileLock>();

function closeIdle(): void {
  for (const lock of registered) if (lock.level === LOCK.none) lock.close();
}

export class FileLock {
  level: number = LOCK.none;
  readonly #path: string;
  readonly #directory: string;
  #id = '';
  #alive: FolderLock | null = null;
  readonly #markers = new Set<number>();
  /** Why the shared lock has no marker. */
  #unmarked: unknown = null;

  constructor(path: string) {
    this.#path = path;
    this.#directory = `${path}-locks`;
  }

  /** Whether a connection of a drop-in driver has the file open. `path` has no symbolic links. */
  static isOpen(path: string): boolean {
    return new FileLock(path).#isHeldByOther(LOCK.none);
  }

  /** Whether its shared lock is visible to others, without which it cannot take a higher one. */
  get canWrite(): boolean {
    return this.#unmarked === null;
  }

  /** Returns false if another connection has a conflicting lock. After that, a request for `exclusive` keeps out new readers. */
  acquire(level: number): boolean {
    if (level === LOCK.shared) return this.#share();
    if (this.level < LOCK.pending) {
      const step = Math.min(level, LOCK.pending);
      this.#markWriter(step);
      // A writer ignores the marker of a competitor, which is about to give way.
      if (this.level < LOCK.reserved && this.#isHeldByOther(LOCK.reserved, LOCK.pending)) {
        this.#unmark(step);
        return false;
      }
      this.level = step;
    }
    if (level === LOCK.exclusive && this.#isHeldByOther(LOCK.shared)) return false;
    this.level = level;
    return true;
  }

  /** Makes the connection visible to others, if it can. A file in a read-only directory or on a full disk can still be read. */
  announce(level: typeof LOCK.none | typeof LOCK.shared): void {
    this.#unmarked = null;
    try {
      if (this.#alive === null || !existsSync(join(this.#directory, this.#id))) this.#register();
      this.#mark(level);
    } catch (error) {
      this.#unmarked = error;
    }
  }

  #share(): boolean {
    this.announce(LOCK.shared);
    if (this.#isHeldByOther(LOCK.pending)) this.#unmark(LOCK.shared);
    else this.level = LOCK.shared;
    return this.level === LOCK.shared;
  }

  #markWriter(level: number): void {
    try {
      if (this.#unmarked !== null) throw this.#unmarked;
      // Fails if the directory was replaced during the transaction.
      closeSync(openSync(this.#markerOf(this.#id, LOCK.shared), 'r'));
      this.#mark(level);
    } catch (cause) {
      const code = codeOf(cause);
      const isDenied = hasSystemCode(cause, 'EACCES', 'EPERM', 'EROFS');
      throw new SqliteFailure(
        isDenied ? 'SQLITE_READONLY' : code === 'ENOSPC' ? 'SQLITE_FULL' : 'SQLITE_IOERR_LOCK',
        `${this.#path} cannot be locked (${code || cause}), and nothing was applied: ${this.#directory} must be writable, and must not be removed during a transaction`,
        { cause, outcome: 'not-applied' },
      );
    }
  }

  release(level: number): void {
    for (const marked of MARKED) if (marked > level) this.#unmark(marked);
    this.level = Math.min(this.level, level);
  }

  /** Whether a journal belongs to an open transaction. A connection that recovers a hot journal skips `reserved`. */
  get isReserved(): boolean {
    return this.#markers.has(LOCK.reserved) || this.#isHeldByOther(LOCK.reserved);
  }

  /** Whether a live connection has one of these markers. Removes the dead ones that it finds. */
  #isHeldByOther(...levels: number[]): boolean {
    return this.#others(levels).some((id) => this.#isAlive(id));
  }

  close(): void {
    this.release(LOCK.none);
    if (this.#alive === null) return;
    this.#markers.clear();
    this.#remove(this.#id, this.#alive);
    this.#alive = null;
    registered.delete(this);
    if (registered.size === 0) process.off('exit', closeIdle);
    ignoringErrors(() => rmdirSync(this.#directory));
  }

  /** It can collide with the last connection's removal of the directory, or with a probe of a reused inode. */
  #register(): void {
    this.close();
    for (let attempt = 1; this.#alive === null; attempt++) {
      this.#id = randomUUID();
      const own = join(this.#directory, this.#id);
      try {
        // Not recursive, because the program may have deleted the file's directory.
        makeDirectory(this.#directory);
        inheritOwner(this.#directory, this.#path);
        mkdirSync(own);
        inheritOwner(own);
        this.#alive = lockFolder(own);
      } catch (error) {
        ignoringErrors(() => removeEntry(own));
        const isCollision = codeOf(error) === 'ENOENT' || (error as Error).name === 'FileError';
        if (!isCollision || attempt === REGISTER_ATTEMPTS) throw error;
      }
    }
    if (registered.size === 0) process.on('exit', closeIdle);
    registered.add(this);
    this.#mark(LOCK.none);
    for (const id of this.#others([LOCK.none])) this.#isAlive(id);
  }

  #others(levels: readonly number[]): string[] {
    const ids = new Set<string>();
    for (const name of this.#list()) {
      const [, id, marked] = MARKER.exec(name) ?? [];
      if (id !== undefined && id !== this.#id && levels.includes(Number(marked))) ids.add(id);
    }
    return [...ids];
  }

  #list(): string[] {
    try {
      return readdirSync(this.#directory);
    } catch (error) {
      if (this.#unmarked !== null || codeOf(error) === 'ENOENT') return [];
      throw error;
    }
  }

  #isAlive(id: string): boolean {
    let lock: FolderLock | null = null;
    try {
      lock = lockFolder(join(this.#directory, id));
    } catch (error) {
      if (codeOf(error) !== 'ENOENT') return true;
    }
    this.#remove(id, lock);
    return false;
  }

  /** What cannot be removed belongs to a dead connection once `lock` is released. */
  #remove(id: string, lock: FolderLock | null): void {
    for (const level of MARKED) ignoringErrors(() => unlinkSync(this.#markerOf(id, level)));
    lock?.release();
    ignoringErrors(() => removeEntry(join(this.#directory, id)));
  }

  #mark(level: number): void {
    closeSync(openSync(this.#markerOf(this.#id, level), 'w'));
    this.#markers.add(level);
  }

  #unmark(level: number): void {
    if (this.#markers.delete(level))
      ignoringErrors(() => unlinkSync(this.#markerOf(this.#id, level)));
  }

  #markerOf(id: string, level: number): string {
    return join(this.#directory, `${id}.${level}`);
  }
}

function makeDirectory(path: string): void {
  try {
    mkdirSync(path);
  } catch (error) {
    if (codeOf(error) !== 'EEXIST') throw error;
  }
}

function ignoringErrors(run: () => void): void {
  try {
    run();
  } catch {
    // Another connection has removed the entry, or still uses it.
  }
}
