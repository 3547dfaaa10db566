/** `FileFolder` on a real directory, using Node's synchronous file calls. */
import {
  close,
  closeSync,
  fstatSync,
  ftruncateSync,
  mkdirSync,
  readSync,
  writeSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import {
  FileError,
  type FileErrorKind,
  type FileFolder,
  type FileHandle,
} from '../../platform/files.ts';
import { encryptionOf } from '../../storage/encryption/detect.ts';
import { blockingCall } from './blocking-calls.ts';
import { trackClosing } from './closing.ts';
import {
  codeOf,
  removeEntry,
  renameEntry,
  syncDirectory,
  syncDirectoryAsync,
} from './directory-entries.ts';
import { watchDirectory } from './directory-watch.ts';
import type { EventGuard } from './event-guard.ts';
import { inheritOwner } from './file-owner.ts';
import { syncFile } from './full-sync.ts';
import { type FolderLock, LOCK_FILE, lockFolder } from './lock.ts';
import { type SyncThreads, syncThreadsOf } from './sync-threads.ts';
import { diskSpace } from './system.ts';
import { existsSync, lstatSync, openSync, readdirSync, unlinkSync } from './unhooked-fs.ts';

export interface FolderOptions {
  readonly isScratch?: boolean;
  /** Runs the callbacks of background syncs. It also stops the node if the locked directory is deleted or replaced. */
  readonly guard?: EventGuard | undefined;
}

/**
 * Opens the directory at `path`, creating it if necessary. `label` is its absolute path. Lock it
 * before use. The syncs of a scratch directory, which nothing reads after a crash, do nothing.
 */
export function openNodeFolder(path: string, options: FolderOptions = {}): FileFolder {
  const absolute = resolve(path);
  guard(absolute, () => createFolder(absolute));
  return new NodeFolder(absolute, options);
}

/**
 * Waits for background syncs, which keep their files open. Until then, Windows can neither move nor
 * delete the directory. Call it after the folder's stores are closed.
 */
export async function filesClosed(folder: FileFolder | undefined): Promise<void> {
  const raw = folder && rawFolder(folder);
  if (!(raw instanceof NodeFolder)) return;
  while (raw.backgroundCalls > 0) await setTimeout(1);
}

/** The directory below any encryption, which also lists the key files. */
export function rawFolder(folder: FileFolder): FileFolder {
  return encryptionOf(folder)?.raw ?? folder;
}

/** Creates a directory and its missing parents, and syncs each new name (rule D7). */
function createFolder(path: string): void {
  if (existsSync(path)) return;
  const parent = dirname(path);
  createFolder(parent);
  try {
    // `recursive` would loop forever where the parent exists but the directory cannot be created
    // (/proc).
    mkdirSync(path, { mode: 0o700 });
    inheritOwner(path);
  } catch (error) {
    // Another node on this machine created it first.
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
  }
  syncDirectory(parent);
}

/** Freeing a larger file blocks for milliseconds. */
const LARGE_FILE_BYTES = 1024 * 1024;

/** Descriptors that the thread pool is slow to close. While there are any, it gets no more. */
const overdue = new Set<Promise<unknown>>();

/**
 * Unlinks immediately. A large file's blocks are freed with its last descriptor, which the thread
 * pool closes.
 */
function removeFile(path: string): void {
  const fd = overdue.size === 0 ? holdIfLarge(path) : null;
  try {
    unlinkSync(path);
  } finally {
    if (fd !== null) closeInPool(fd);
  }
}

function closeInPool(fd: number): void {
  const closed = new Promise((resolve) => close(fd, resolve));
  trackClosing(closed, () => overdue.add(closed));
  void closed.then(() => overdue.delete(closed));
}

function holdIfLarge(path: string): number | null {
  try {
    return lstatSync(path).size > LARGE_FILE_BYTES ? openSync(path, 'r') : null;
  } catch {
    // A file that cannot be opened may still be removable.
    return null;
  }
}

/** Name prefix of files whose removal has begun on Windows. They are not listed. */
const REMOVED = '.removed-';

/**
 * On Windows, a removed file may keep its name until its last handle closes. It would be listed, and
 * could be neither removed again nor recreated. So the file gives up its name first.
 */
function removeFileOnWindows(path: string): void {
  const removed = join(dirname(path), `${REMOVED}${crypto.randomUUID()}`);
  renameEntry(path, removed);
  finishRemoval(removed);
}

function finishRemoval(path: string): void {
  try {
    removeEntry(path);
  } catch {
    // Another program holds the file. The next `lock` tries again.
  }
}

type SyncDone = (error: FileError | null) => void;

class NodeFolder implements FileFolder {
  readonly label: string;
  readonly isScratch: boolean;
  #threads: SyncThreads | undefined;
  /** Background syncs of its files. */
  backgroundCalls = 0;
  #lock: FolderLock | null = null;
  readonly #guard: EventGuard | undefined;
  #stopWatching: (() => void) | undefined;
  /** Set once the path no longer leads to the locked directory. Another node may own what is there now. */
  #lost: FileError | null = null;

  constructor(path: string, options: FolderOptions) {
    this.label = path;
    this.isScratch = options.isScratch === true;
    this.#guard = options.guard;
  }

  guarded(done: SyncDone): SyncDone {
    return this.#guard?.wrap(done) ?? done;
  }

  open(name: string, options: { create: boolean }): FileHandle {
    if (this.#lost !== null) throw this.#lost;
    const path = this.#path(name);
    return guard(path, () => {
      const fd = openExisting(path) ?? (options.create ? createFile(path) : null);
      if (fd === null) throw new FileError('not-found', `${path} does not exist`);
      return new NodeFile(fd, path, this);
    });
  }

  list(): string[] {
    return guard(this.label, () => {
      const files = readdirSync(this.label, { withFileTypes: true });
      return files
        .filter(
          (file) => file.isFile() && file.name !== LOCK_FILE && !file.name.startsWith(REMOVED),
        )
        .map((file) => file.name)
        .sort();
    });
  }

  exists(name: string): boolean {
    return blockingCall(() => existsSync(this.#path(name)));
  }

  rename(from: string, to: string): void {
    if (this.#lost !== null) throw this.#lost;
    guard(this.#path(from), () => renameEntry(this.#path(from), this.#path(to)));
  }

  remove(name: string): void {
    if (this.#lost !== null) throw this.#lost;
    const remove = process.platform === 'win32' ? removeFileOnWindows : removeFile;
    guard(this.#path(name), () => remove(this.#path(name)));
  }

  freeBytes(): number | null {
    return diskSpace(this.label)?.free ?? null;
  }

  syncFolder(): void {
    if (!this.isScratch) guard(this.label, () => syncDirectory(this.label));
  }

  syncFolderAsync(callback: SyncDone): void {
    const done = this.guarded(callback);
    this.backgroundCalls++;
    syncDirectoryAsync(this.label, (fd, synced) => this.threadsFor(fd).sync(fd, synced, true))
      .finally(() => this.backgroundCalls--)
      .then(
        () => done(null),
        (error) => done(fileError(this.label, error)),
      );
  }

  /** `fd` is this directory, or a file in it. */
  threadsFor(fd: number): SyncThreads {
    this.#threads ??= syncThreadsOf(deviceOf(fd));
    return this.#threads;
  }

  lock(): void {
    if (this.#lock !== null) {
      throw new FileError('locked', `${this.label} is in use by another node of this process`);
    }
    this.#lock = guard(this.label, () => lockFolder(this.label));
    for (const name of guard(this.label, () => readdirSync(this.label))) {
      if (name.startsWith(REMOVED)) finishRemoval(this.#path(name));
    }
    if (this.#guard === undefined) return;
    this.#stopWatching = watchDirectory(this.label, (error) => {
      this.#lost = error;
      this.#guard!.fail(error);
    });
  }

  unlock(): void {
    this.#stopWatching?.();
    this.#lock?.release();
    this.#lock = null;
  }

  #path(name: string): string {
    return join(this.label, name);
  }
}

class NodeFile implements FileHandle {
  readonly #fd: number;
  readonly #path: string;
  readonly #folder: NodeFolder;
  #closed = false;
  /** Background syncs. The descriptor must stay open until they finish. */
  #syncs = 0;

  constructor(fd: number, path: string, folder: NodeFolder) {
    this.#fd = fd;
    this.#path = path;
    this.#folder = folder;
  }

  size(): number {
    return guard(this.#path, () => fstatSync(this.#open()).size);
  }

  read(out: Uint8Array, position: number): number {
    return guard(this.#path, () => readSync(this.#open(), out, 0, out.length, position));
  }

  write(bytes: Uint8Array, position: number): number {
    return guard(this.#path, () => writeSync(this.#open(), bytes, 0, bytes.length, position));
  }

  truncate(size: number): void {
    guard(this.#path, () => ftruncateSync(this.#open(), size));
  }

  sync(): void {
    const fd = this.#open();
    if (!this.#folder.isScratch) guard(this.#path, () => syncFile(fd, 'data'));
  }

  syncAsync(callback: SyncDone): void {
    const done = this.#folder.guarded(callback);
    const fd = this.#open();
    this.#syncs++;
    this.#folder.backgroundCalls++;
    const synced = (error: Error | null): void => {
      this.#syncs--;
      this.#folder.backgroundCalls--;
      if (this.#closed && this.#syncs === 0) closeFile(fd);
      done(error === null ? null : fileError(this.#path, error));
    };
    if (this.#folder.isScratch) setImmediate(synced, null);
    else this.#folder.threadsFor(fd).sync(fd, synced);
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    if (this.#syncs === 0) closeFile(this.#fd);
  }

  #open(): number {
    if (this.#closed) throw new FileError('closed', `${this.#path} is closed`);
    return this.#fd;
  }
}

function deviceOf(fd: number): number {
  try {
    return blockingCall(() => fstatSync(fd)).dev;
  } catch {
    // The sync reports a failed disk.
    return 0;
  }
}

/** Never throws, because files are closed while a node stops. The system frees the descriptor even after an error. */
function closeFile(fd: number): void {
  try {
    blockingCall(() => closeSync(fd));
  } catch {
    // Only a sync reports whether the data is durable.
  }
}

function createFile(path: string): number {
  const fd = openSync(path, 'wx+', 0o600);
  inheritOwner(path);
  return fd;
}

function openExisting(path: string): number | null {
  try {
    return openSync(path, 'r+');
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return null;
    throw error;
  }
}

function guard<T>(path: string, work: () => T): T {
  try {
    return blockingCall(work);
  } catch (error) {
    throw fileError(path, error);
  }
}

const KINDS: Readonly<Record<string, FileErrorKind>> = {
  ENOENT: 'not-found',
  ENOSPC: 'no-space',
  EDQUOT: 'no-space',
  EFBIG: 'no-space',
};

function fileError(path: string, error: unknown): FileError {
  if (error instanceof FileError) return error;
  const message = error instanceof Error ? error.message : String(error);
  return new FileError(KINDS[codeOf(error)] ?? 'io', `${path}: ${message}`, error);
}
