/**
 * The database file of a connection to a local file. SQLite writes it with a rollback journal. A file in WAL mode is shown
 * to SQLite as one in rollback mode, and the first write makes it one, because WAL mode needs shared memory.
 */

import { type BigIntStats, constants } from 'node:fs';
import { dirname } from 'node:path';
import {
  hasSystemCode,
  removeEntry,
  syncDirectory,
} from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { existsSync, openSync, statSync } from '../../../runtime/servers/unhooked-fs.ts';
import { SqliteFailure } from '../engine/errors.ts';
import { LOCK, type LocalFile, type LockedFile, type OpenFlags } from '../engine/files.ts';
import { hasForeignLock } from '../foreign-locks.ts';
import { DiskFile } from './file.ts';
import { JOURNALS, openJournal } from './journals.ts';
import { FileLock } from './lock.ts';
import { LeftoverWal } from './wal.ts';

const HEADER = { bytes: 100, pageSize: 16, versions: [18, 19], changeCounter: 24 } as const;
const VERSION = { rollback: 1, wal: 2 } as const;
/** SQLite zeroes these bytes of a journal that it keeps after its transaction. */
const JOURNAL_HEADER_BYTES = 28;

export class DiskDatabase implements LockedFile {
  readonly path: string;
  readonly isReadOnly: boolean;
  /** Whether the header on disk says WAL mode. */
  isWal = false;
  /** Whether the application has set WAL mode, or the file had it. */
  reportsWal: boolean;
  readonly #file: DiskFile;
  readonly #lock: FileLock;
  readonly #identity: BigIntStats;
  #journal: DiskFile | null = null;
  #hasWalFile = false;
  #wal: LeftoverWal | null = null;
  /** The result of `#readState` that SQLite's page cache matches. */
  #state = '';
  /** The part of it that each read checks. */
  #stamp = '';
  #isCacheStale = false;

  /** `path` has no symbolic links. As in SQLite, a file that cannot be written is opened for reading. */
  static open(path: string, { readOnly, create }: OpenFlags): DiskDatabase {
    const access = readOnly ? constants.O_RDONLY : constants.O_RDWR;
    let file: DiskFile;
    try {
      const creation = create && !readOnly ? constants.O_CREAT : 0;
      file = new DiskFile(openSync(path, access | creation, 0o644), path, false);
    } catch (cause) {
      if (!readOnly && hasSystemCode(cause, 'EACCES', 'EPERM', 'EROFS'))
        return DiskDatabase.open(path, { readOnly: true, create: false });
      throw new SqliteFailure('SQLITE_CANTOPEN', 'unable to open database file', { cause });
    }
    try {
      return new DiskDatabase(path, file, readOnly);
    } catch (error) {
      file.close();
      throw error;
    }
  }

  private constructor(path: string, file: DiskFile, isReadOnly: boolean) {
    this.path = path;
    this.isReadOnly = isReadOnly;
    this.#file = file;
    this.#lock = new FileLock(path);
    this.#identity = file.stats();
    if (!this.#identity.isFile())
      throw new SqliteFailure('SQLITE_CANTOPEN', 'unable to open database file');
    this.#refresh();
    this.reportsWal = this.isWal;
    this.#lock.announce(LOCK.none);
  }

  get size(): number {
    return this.#wal?.size ?? this.#file.size;
  }

  read(offset: number, out: Uint8Array): void {
    // SQLite keeps its cache while the change counter is the same, which a commit in WAL mode does not advance.
    if (offset === HEADER.changeCounter && this.#isCacheStale) {
      this.#isCacheStale = false;
      out.fill(0xff);
      return;
    }
    this.#file.read(offset, out);
    this.#wal?.overlay(offset, out);
    if (offset === 0) {
      for (const at of HEADER.versions) if (out[at] === VERSION.wal) out[at] = VERSION.rollback;
      // SQLite reads the header once without a lock, for the page size.
      if (out.length === HEADER.bytes) return;
      this.#isCacheStale = false;
    }
    if (this.#lock.level < LOCK.exclusive && this.#readStamp() !== this.#stamp)
      throw this.#changedByOther();
  }

  write(offset: number, bytes: Uint8Array): void {
    this.#expectExclusive();
    this.#file.write(offset, bytes);
    if (offset === 0) this.isWal = false;
  }

  truncate(size: number): void {
    this.#expectExclusive();
    this.#file.truncate(size);
  }

  #expectExclusive(): void {
    if (this.#lock.level === LOCK.exclusive) return;
    throw new SqliteFailure(
      'SQLITE_READONLY',
      `${this.path} cannot be written without locks, so nothing was applied: remove nolock from its URI`,
    );
  }

  sync(): void {
    this.#file.sync();
    this.mayFinish();
  }

  /**
   * Another SQLite does not see our lock, so it takes the journal for that of a crash, rolls it back and deletes it. The
   * failure makes SQLite roll back the remaining pages from the journal that it still has open.
   */
  mayFinish(): boolean {
    const journal = this.#journal;
    if (!journal?.isOpen || journal.stats().nlink > 0n) return true;
    this.#journal = null;
    throw new SqliteFailure(
      'SQLITE_IOERR',
      `another program deleted the journal of ${this.path}, so the transaction was rolled back: do not open the file with another SQLite during a write`,
      { outcome: 'not-applied' },
    );
  }

  pragma(name: string): string | undefined {
    return name === 'journal_mode' && this.reportsWal ? 'wal' : undefined;
  }

  openJournal(flags: OpenFlags): LocalFile | null {
    const mode = Number(this.#identity.mode) & 0o777;
    const path = `${this.path}-journal`;
    this.#journal = openJournal(path, flags, mode);
    if (flags.create) inheritOwner(path, this.path);
    return this.#journal;
  }

  lock(level: number): boolean {
    const before = this.#lock.level;
    if (level <= before) return true;
    let isGranted = false;
    try {
      isGranted = level === LOCK.shared ? this.#lockToRead() : this.#lockToWrite(level);
    } finally {
      // A writer that waits for readers keeps its place.
      if (!isGranted && this.#lock.level !== LOCK.pending) this.#lock.release(before);
    }
    return isGranted;
  }

  #lockToRead(): boolean {
    if (!this.#lock.acquire(LOCK.shared) || this.#hasForeignWriter()) return false;
    if (this.#refresh()) this.#isCacheStale = true;
    // The program may copy the file after its next `wal_checkpoint` or `close`.
    if (this.#hasWalFile && !this.isReadOnly && !this.#hasMoved()) this.#checkpoint();
    return true;
  }

  #lockToWrite(level: number): boolean {
    if (this.#hasMoved())
      throw new SqliteFailure('SQLITE_READONLY_DBMOVED', 'attempt to write a readonly database');
    const isFirst = this.#lock.level === LOCK.shared;
    if (isFirst && this.#hasForeignWriter()) return false;
    if (isFirst && this.#readState() !== this.#state) return false;
    if (this.#hasWalFile && !this.#checkpoint()) return false;
    if (!this.#lock.acquire(level)) return false;
    if (level === LOCK.exclusive && this.#readState() !== this.#state) throw this.#changedByOther();
    return true;
  }

  unlock(level: number): void {
    try {
      if (this.#lock.level === LOCK.exclusive) this.#noteState(this.#readState());
    } finally {
      this.#lock.release(level);
    }
  }

  isReserved(): boolean {
    return this.#lock.isReserved;
  }

  close(): void {
    this.#journal?.close();
    this.#wal?.file.close();
    this.#file.close();
    this.#lock.close();
  }

  /** Whether the journal belongs to an open transaction of another SQLite. Rolling it back would corrupt the file. */
  #hasForeignWriter(): boolean {
    const path = `${this.path}-journal`;
    if (!JOURNALS.exists(path) || this.isReserved()) return false;
    const journal = JOURNALS.open(path, { readOnly: true, create: false });
    const header = new Uint8Array(JOURNAL_HEADER_BYTES);
    try {
      journal?.read(0, header);
    } finally {
      journal?.close();
    }
    return header.some((byte) => byte !== 0) && hasForeignLock(this.path, this.#identity.ino);
  }

  /** Moves the WAL into the file, with a shared lock before and after. Returns false if another connection may use it. */
  #checkpoint(): boolean {
    if (hasForeignLock(this.path, this.#identity.ino) || !this.#lock.canWrite) return false;
    try {
      if (!this.#lock.acquire(LOCK.exclusive) || this.#readState() !== this.#state) return false;
      // Windows refuses this while another SQLite has it open.
      removeEntry(`${this.path}-shm`);
      this.#wal?.checkpoint(this.#file);
      this.#wal?.file.close();
      removeEntry(`${this.path}-wal`);
      syncDirectory(dirname(this.path));
      return true;
    } finally {
      if (this.#lock.level === LOCK.exclusive) this.#refresh();
      this.#lock.release(LOCK.shared);
    }
  }

  /** Takes over what other connections and programs have written. Returns whether there was anything. */
  #refresh(): boolean {
    const state = this.#readState();
    if (state === this.#state) return false;
    this.#state = '';
    this.#file.size = Number(this.#file.stats().size);
    this.#wal?.file.close();
    this.#wal = null;
    const header = this.#readHeader();
    // Big-endian, with 1 for 65,536.
    const pageSize = (header[HEADER.pageSize]! << 8) | (header[HEADER.pageSize + 1]! << 16);
    this.isWal = header[HEADER.versions[1]] === VERSION.wal;
    this.#hasWalFile = existsSync(`${this.path}-wal`) && !this.#hasMoved();
    // As in SQLite, the WAL of an empty file is left over from a deleted database.
    if (this.#hasWalFile && pageSize > 0)
      this.#wal = LeftoverWal.open(`${this.path}-wal`, pageSize);
    this.#noteState(state);
    return true;
  }

  #noteState(state: string): void {
    this.#state = state;
    this.#stamp = state.split(' ', this.#wal === null ? 1 : 2).join(' ');
  }

  #readStamp(): string {
    const stamp = stampOf(this.#file.stats());
    return this.#wal === null ? stamp : `${stamp} ${stampOf(this.#wal.file.stats())}`;
  }

  /** The header has the change counter. A file's time may be too coarse. */
  #readState(): string {
    const wal = statSync(`${this.path}-wal`, { bigint: true, throwIfNoEntry: false });
    return `${stampOf(this.#file.stats())} ${wal && stampOf(wal)} ${this.#readHeader().toString('hex')}`;
  }

  #readHeader(): Buffer {
    const header = Buffer.alloc(HEADER.bytes);
    this.#file.read(0, header);
    return header;
  }

  #hasMoved(): boolean {
    const stats = statSync(this.path, { bigint: true, throwIfNoEntry: false });
    return stats?.ino !== this.#identity.ino;
  }

  #changedByOther(): SqliteFailure {
    return new SqliteFailure(
      'SQLITE_BUSY',
      `another program wrote to ${this.path} during a transaction, so nothing was applied: repeat the transaction, and let only one program use the file at a time`,
      { outcome: 'not-applied' },
    );
  }
}

function stampOf({ size, mtimeNs }: BigIntStats): string {
  return `${size}:${mtimeNs}`;
}
