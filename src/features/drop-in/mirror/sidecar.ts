/**
 * The directory beside a database file, named like it with `-quorlite`. It has the file's record, the lock and the journal
 * of updates, and the files that a mirror has displaced. Losing it loses no data of the cluster.
 */

import { randomUUID } from 'node:crypto';
import {
  accessSync,
  chmodSync,
  constants,
  copyFileSync,
  existsSync,
  lchownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  type Stats,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import {
  codeOf,
  hasSystemCode,
  removeEntry,
  renameEntry,
} from '../../../runtime/servers/directory-entries.ts';
import { inheritOwner } from '../../../runtime/servers/file-owner.ts';
import { QuorliteError } from '../../../util/error.ts';
import { isPermitted } from '../../../util/permissions.ts';
import type { DatabaseId } from '../../../wire/databases.ts';
import type { LogIndex } from '../../../wire/entry.ts';
import type { Origin } from '../../../wire/position.ts';
import { withoutHooks } from '../file-calls/state.ts';
import { SAVED_REPLICAS, SIDECAR_SUFFIX, SIDECAR_TAG } from './file-names.ts';
import { inspect } from './stamp.ts';

const RECORD_FILE = 'record.json';
const RECORD_VERSION = 1;
const IGNORE_FILE = '.gitignore';
/** An empty file has the record's log index in its name. A backup that is copied over the directory leaves it there. */
const INDEX_PREFIX = 'index-';
/** An empty file, which exists if the database is in WAL mode. */
const WAL_FILE = 'wal-mode';
const TIMELINE_FILE = 'timeline';
const HOLD_PREFIX = 'hold-';
const OVERWRITE_PREFIX = 'overwrite-';
/** An older hold or overwrite is that of a process that has crashed, or of a descriptor that is no longer copying. */
const ABANDONED_MS = 3_600_000;
const JOURNALS = ['-wal', '-journal'];

/** Stored as JSON. `id` and `database` are the id and the name of the database. */
export interface FileRecord {
  readonly cluster: string;
  readonly id: DatabaseId;
  readonly path: string;
  readonly database: string;
  /** The `stateOf` the file when this was written. */
  readonly state: string;
  /** When the file was created, in milliseconds. A copy of it has another time. */
  readonly createdAt: number;
  /** Absent for a marker, and for a file that is never written. */
  readonly content?: MirrorContent | undefined;
  /** The log index of an encrypted copy. Its hash is not recorded, because that depends on the data. */
  readonly copyIndex?: LogIndex | undefined;
  /** Set if the file was found ahead of the cluster, which has then lost writes. */
  readonly wasAhead?: true;
  /** The name and the `stateOf` the file that was displaced last. */
  readonly kept?: readonly [name: string, state: string] | undefined;
}

export function isRecordOf(
  record: Pick<FileRecord, 'cluster' | 'id'> | null | undefined,
  origin: Origin,
): boolean {
  return record?.cluster === origin.cluster && record.id === origin.database;
}

export interface MirrorContent {
  readonly index: LogIndex;
  /** The database's hash. */
  readonly hash: string;
  /** The same without page 1, which differs in the mirror. */
  readonly restHash: string;
  readonly pageCount: number;
}

/** Changes with every write to a SQLite file or its journals. */
export function stateOf(path: string): string {
  const states = ['', ...JOURNALS].map((suffix) => {
    const stats = withoutHooks(() =>
      statSync(path + suffix, { bigint: true, throwIfNoEntry: false }),
    );
    return stats?.size ? `${stats.size}@${stats.mtimeNs}` : '';
  });
  return inMilliseconds(states.join(' ').trimEnd());
}

/** Deno reports no finer times. Records of release 0.5 have them. */
function inMilliseconds(state: string): string {
  return state.replace(/\d{6}(?= |$)/g, '000000');
}

function createdAt(path: string): number {
  const stats = withoutHooks(() => statSync(path, { throwIfNoEntry: false }));
  return Math.floor(stats?.birthtimeMs ?? 0);
}

/** A journal that SQLite would apply to the file, if there is one. */
export function journalBeside(path: string): string | undefined {
  return JOURNALS.map((suffix) => path + suffix).find(
    (journal) => statSync(journal, { throwIfNoEntry: false })?.size,
  );
}

export class Sidecar {
  /** The real path of the database file. */
  readonly file: string;
  readonly directory: string;

  constructor(file: string) {
    this.file = file;
    this.directory = file + SIDECAR_SUFFIX;
  }

  pathOf(name: string): string {
    return join(this.directory, name);
  }

  get exists(): boolean {
    return existsSync(this.pathOf(SIDECAR_TAG));
  }

  /** Its entries. There are none if it does not exist. */
  names(prefix: string = ''): string[] {
    return this.exists ? readdirSync(this.directory).filter((name) => name.startsWith(prefix)) : [];
  }

  create(): void {
    if (this.exists) return;
    try {
      mkdirSync(this.directory);
      inheritOwner(this.directory, this.file);
    } catch (error) {
      if (codeOf(error) !== 'EEXIST') throw error;
      if (readdirSync(this.directory).length > 0 && !this.exists)
        throw new QuorliteError('STORAGE_FAILED', `it needs the name ${this.directory}`, {
          hint: 'rename that directory',
        });
    }
    writeText(this.pathOf(SIDECAR_TAG), '');
    writeText(this.pathOf(IGNORE_FILE), '*\n');
  }

  readRecord(): FileRecord | null {
    try {
      const { version, ...record } = JSON.parse(readFileSync(this.pathOf(RECORD_FILE), 'utf8'));
      const isValid = typeof record.path === 'string' && typeof record.database === 'string';
      if (version !== RECORD_VERSION || !isValid) return null;
      record.state = inMilliseconds(record.state);
      if (record.kept) record.kept[1] = inMilliseconds(record.kept[1]);
      return record;
    } catch {
      return null;
    }
  }

  /** Records the file as it is now. */
  writeRecord(record: Omit<FileRecord, 'path' | 'state' | 'createdAt'>): void {
    const { file } = this;
    const whole = { ...record, path: file, state: stateOf(file), createdAt: createdAt(file) };
    replaceText(this.pathOf(RECORD_FILE), JSON.stringify({ version: RECORD_VERSION, ...whole }));
    this.#markIndex(record.content?.index ?? record.copyIndex);
  }

  #markIndex(index: LogIndex | undefined): void {
    if (index !== undefined) writeText(this.pathOf(INDEX_PREFIX + index), '');
    for (const marked of this.#markedIndexes())
      if (marked !== index) removeEntry(this.pathOf(INDEX_PREFIX + marked));
  }

  #markedIndexes(): LogIndex[] {
    return this.names(INDEX_PREFIX).map((name) => Number(name.slice(INDEX_PREFIX.length)));
  }

  /** Whether the mirror was copied here together with its record, as when a backup of the directory is extracted. */
  get isCopy(): boolean {
    const record = this.readRecord();
    const index = record?.content?.index ?? record?.copyIndex;
    if (index === undefined) return false;
    const isSameFile = record!.createdAt === createdAt(this.file);
    if (isSameFile && this.#markedIndexes().every((marked) => marked <= index)) return false;
    // After a crash, the file may be newer than its record.
    return inspect(this.file).stamp?.index === index;
  }

  /** A mirror cannot be in WAL mode, and its release must know the mode without the cluster. */
  get isWal(): boolean {
    return existsSync(this.pathOf(WAL_FILE));
  }

  markWal(isWal: boolean): void {
    if (isWal === this.isWal) return;
    try {
      if (isWal) writeText(this.pathOf(WAL_FILE), '');
      else removeEntry(this.pathOf(WAL_FILE));
    } catch {
      // A current mirror on a read-only disk can still be read. Each update tries again.
    }
  }

  /** The id of the database's timeline at the last update. It precedes that update, so a crash cannot leave an older one. */
  get timeline(): string | undefined {
    try {
      return readFileSync(this.pathOf(TIMELINE_FILE), 'utf8');
    } catch {
      return undefined;
    }
  }

  /** The caller holds the lock. */
  markTimeline(id: string | undefined): void {
    if (id === this.timeline) return;
    const path = this.pathOf(TIMELINE_FILE);
    if (id === undefined) removeEntry(path);
    else replaceText(path, id);
  }

  removeRecord(): void {
    removeEntry(this.pathOf(RECORD_FILE));
    this.#markIndex(undefined);
    for (const name of Object.values(SAVED_REPLICAS)) removeEntry(this.pathOf(name));
  }

  /**
   * Announces a reader of the file's bytes, which removes the returned path when it has finished. Until then, an update
   * writes a new file, and leaves the old one to that reader. The caller holds the lock.
   */
  addHold(): string {
    const path = this.pathOf(HOLD_PREFIX + randomUUID());
    writeText(path, '');
    return path;
  }

  /** A hard link, such as one of `cp -al`, is a copy that must not change either. */
  get isHeld(): boolean {
    for (const name of this.names(HOLD_PREFIX)) {
      if (!this.#isAbandoned(name)) return true;
      removeEntry(this.pathOf(name));
    }
    return statSync(this.file).nlink > 1;
  }

  /** A path for the new content of the file. It also removes those that crashed processes have left. */
  newOverwrite(): string {
    this.removeOverwrites(ABANDONED_MS);
    return this.pathOf(OVERWRITE_PREFIX + randomUUID());
  }

  /** Removes those that were not written for `idleMs`. If one is still in use, its overwrite fails. */
  removeOverwrites(idleMs: number): void {
    for (const name of this.names(OVERWRITE_PREFIX))
      if (this.#isAbandoned(name, idleMs)) removeEntry(this.pathOf(name));
  }

  #isAbandoned(name: string, idleMs: number = ABANDONED_MS): boolean {
    const changedAt = statSync(this.pathOf(name), { throwIfNoEntry: false })?.ctimeMs ?? 0;
    return Date.now() - changedAt >= idleMs;
  }

  removeHolds(): void {
    for (const name of this.names(HOLD_PREFIX)) removeEntry(this.pathOf(name));
  }

  /**
   * Puts `replacement` in the file's place. The file and its journals are kept here as `keptName`, or else removed. They
   * must not stay, because SQLite would apply a journal to the replacement and make that writable.
   */
  replaceFile(replacement: string, keptName: string | null): void {
    this.keepFile(keptName);
    moveOrCopy(replacement, this.file);
    removeEntry(replacement);
  }

  /** With null, it only removes the journals. */
  keepFile(keptName: string | null): void {
    const { file } = this;
    if (keptName !== null && existsSync(file)) moveOrCopy(file, this.pathOf(keptName));
    this.displaceJournals(keptName);
  }

  displaceJournals(keptName: string | null): void {
    const { file } = this;
    for (const suffix of [...JOURNALS, '-shm']) {
      if (keptName === null) removeEntry(file + suffix);
      else if (existsSync(file + suffix))
        renameEntry(file + suffix, this.pathOf(keptName + suffix));
    }
  }

  removeIfUnused(): void {
    const isUnused = (name: string): boolean => name === IGNORE_FILE || name === SIDECAR_TAG;
    if (this.names().every(isUnused)) this.remove();
  }

  /** Whether a crash during a delete or rename has left it without its file, and it has no data of the application. */
  get isLeftover(): boolean {
    const hasData = (name: string): boolean => /^(?:original-|overwrite-|edit)/.test(name);
    return this.exists && !existsSync(this.file) && !this.names().some(hasData);
  }

  /** The tag is removed last. Without it, what a crash leaves would count as another program's directory. */
  remove(): void {
    for (const name of this.names()) if (name !== SIDECAR_TAG) removeEntry(this.pathOf(name));
    if (this.exists) removeEntry(this.directory);
  }

  removeWithFile(): void {
    removeEntry(this.file);
    this.remove();
  }
}

function writeText(path: string, text: string): void {
  writeFileSync(path, text);
  inheritOwner(path);
}

function replaceText(path: string, text: string): void {
  writeText(`${path}.new`, text);
  renameEntry(`${path}.new`, path);
}

/** Throws the system's error. */
export function expectWritable(path: string): void {
  if (isPermitted('sys', 'uid') && isPermitted('sys', 'gid')) accessSync(path, constants.W_OK);
}

export function copyPermissions({ mode, uid, gid }: Stats, path: string): void {
  chmodSync(path, mode & 0o777);
  try {
    lchownSync(path, uid, gid);
  } catch {
    // Only root can give a file away.
  }
}

/** A file that is mounted into a container cannot be renamed or replaced. */
function moveOrCopy(from: string, to: string): void {
  try {
    renameEntry(from, to);
  } catch (error) {
    if (!hasSystemCode(error, 'EBUSY', 'EXDEV')) throw error;
    copyFileSync(from, to);
    inheritOwner(to, from);
  }
}
