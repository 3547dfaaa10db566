/**
 * A `FileFolder` in the origin private file system (OPFS), using the synchronous access handles
 * that only workers have.
 *
 * OPFS opens, renames and removes files asynchronously, but `FileFolder` is synchronous. The folder
 * therefore holds a pool of open files, and an index maps names to them. `syncFolder` makes the
 * names durable. A removed file retains its contents until then.
 */
import { FileError, type FileFolder, type FileHandle } from '../../../platform/files.ts';
import { fileError, openAccess, writeAll } from './opfs-errors.ts';
import { OpfsIndex } from './opfs-index.ts';

interface Pooled {
  readonly number: number;
  readonly access: FileSystemSyncAccessHandle;
  /** The number of open `FileHandle`s. */
  opens: number;
}

const INDEX_FILE = 'index';
/** The number of files that can be created before the pool must grow, which is asynchronous. */
const SPARES = 16;
/**
 * The files that a new node names in its first seconds. They are created in advance, so that the pool rarely grows while
 * the node runs: if a file is created just after the site's data was cleared, Chromium's OPFS fails for later workers too.
 */
const FIRST_FILES = 12;

/**
 * Opens `directory` exclusively until `unlock`. It must contain no other files. Rejects with
 * `FileError('locked')` while another worker or tab has it open.
 */
export async function openOpfsFolder(
  directory: FileSystemDirectoryHandle,
  spares: number = SPARES,
): Promise<FileFolder> {
  const label = `opfs:${directory.name}`;
  const opened: FileSystemSyncAccessHandle[] = [];
  const listed = new Map<string, FileSystemFileHandle>();
  const open = async (name: string): Promise<FileSystemSyncAccessHandle> => {
    const file = listed.get(name) ?? (await directory.getFileHandle(name, { create: true }));
    const access = await openAccess(file, label);
    opened.push(access);
    return access;
  };
  try {
    // The index is opened first, because its exclusive handle is the folder's lock.
    const index = new OpfsIndex(await open(INDEX_FILE), label);
    for await (const [name, file] of directory.entries()) {
      if (/^\d+$/.test(name)) listed.set(name, file as FileSystemFileHandle);
    }
    const pool = new Map<number, Pooled>();
    await openAll([...listed.keys()].map(Number), open, (file) => pool.set(file.number, file));
    const folder = new OpfsFolder(label, index, pool, open, spares);
    await folder.grow(pool.size === 0 ? spares + FIRST_FILES : spares);
    return folder;
  } catch (error) {
    for (const access of opened) access.close();
    throw fileError(label, error);
  }
}

/** Opens files concurrently. It rejects only after all attempts have finished, so that the caller can close every file. */
async function openAll(
  numbers: readonly number[],
  open: (name: string) => Promise<FileSystemSyncAccessHandle>,
  add: (file: Pooled) => void,
): Promise<void> {
  const attempts = numbers.map(async (number) => {
    add({ number, access: await open(String(number)), opens: 0 });
  });
  await Promise.allSettled(attempts);
  await Promise.all(attempts);
}

class OpfsFolder implements FileFolder {
  readonly label: string;
  readonly #index: OpfsIndex;
  readonly #names = new Map<string, Pooled>();
  /** All files by number. */
  readonly #pool: Map<number, Pooled>;
  /** Empty files without a name. */
  readonly #spares: Pooled[] = [];
  /**
   * Removed files that cannot be reused yet, because they are open or their removal is not durable.
   */
  #nameless: Pooled[] = [];
  readonly #wanted: number;
  readonly #create: (name: string) => Promise<FileSystemSyncAccessHandle>;
  #growing: Promise<void> | null = null;
  /** The error of the last attempt to grow the pool. */
  #problem: unknown = null;
  #locked = false;
  #closed = false;

  constructor(
    label: string,
    index: OpfsIndex,
    pool: Map<number, Pooled>,
    create: (name: string) => Promise<FileSystemSyncAccessHandle>,
    wanted: number,
  ) {
    this.label = label;
    this.#index = index;
    this.#pool = pool;
    this.#create = create;
    this.#wanted = wanted;
    const free = new Map(pool);
    for (const [name, number] of index.load()) {
      const file = free.get(number);
      if (file === undefined) continue;
      free.delete(number);
      this.#names.set(name, file);
    }
    for (const file of free.values()) this.#empty(file);
  }

  open(name: string, options: { create: boolean }): FileHandle {
    this.#alive();
    let file = options.create ? this.#names.get(name) : this.#named(name);
    if (file === undefined) {
      // Take the oldest spare. A power failure may lose a recently created file even after a flush.
      file = this.#spares.sort((a, b) => b.number - a.number).pop();
      if (file === undefined) {
        throw new FileError('io', `${this.label}: no file is ready for ${name}`, this.#problem);
      }
      this.#names.set(name, file);
      void this.grow();
    }
    file.opens++;
    return new OpfsFile(`${this.label}/${name}`, file);
  }

  list(): string[] {
    return [...this.#names.keys()].sort();
  }

  exists(name: string): boolean {
    return this.#names.has(name);
  }

  rename(from: string, to: string): void {
    const file = this.#named(from);
    if (from === to) return;
    const old = this.#names.get(to);
    if (old !== undefined) this.#nameless.push(old);
    this.#names.delete(from);
    this.#names.set(to, file);
  }

  remove(name: string): void {
    this.#nameless.push(this.#named(name));
    this.#names.delete(name);
  }

  syncFolder(): void {
    this.#alive();
    this.#index.save(new Map([...this.#names].map(([name, { number }]) => [name, number])));
    const nameless = this.#nameless;
    this.#nameless = nameless.filter(({ opens }) => opens > 0);
    for (const file of nameless) if (file.opens === 0) this.#empty(file);
  }

  /** Excludes other nodes in this worker. Opening the folder has already excluded other workers. */
  lock(): void {
    this.#alive();
    if (this.#locked) throw new FileError('locked', `${this.label} is in use by another node`);
    this.#locked = true;
  }

  unlock(): void {
    if (this.#closed) return;
    this.#closed = true;
    for (const { access } of this.#pool.values()) access.close();
    this.#index.close();
  }

  /** Refills the spares. A failure is reported only when `open` finds none. */
  grow(wanted: number = this.#wanted): Promise<void> {
    this.#growing ??= this.#grow(wanted).finally(() => {
      this.#growing = null;
    });
    return this.#growing;
  }

  async #grow(wanted: number): Promise<void> {
    try {
      while (!this.#closed && this.#spares.length < wanted) {
        const first = Math.max(0, ...this.#pool.keys()) + 1;
        const length = wanted - this.#spares.length;
        const numbers = Array.from({ length }, (_, i) => first + i);
        await openAll(numbers, this.#create, (file) => this.#addSpare(file));
      }
      this.#problem = null;
    } catch (error) {
      this.#problem = error;
    }
  }

  #addSpare(file: Pooled): void {
    if (this.#closed) {
      file.access.close();
      return;
    }
    this.#pool.set(file.number, file);
    this.#spares.push(file);
  }

  #empty(file: Pooled): void {
    // Chromium counts 1 MiB of the quota for each open file that was modified, even if it is empty.
    if (file.access.getSize() > 0) file.access.truncate(0);
    this.#spares.push(file);
  }

  #named(name: string): Pooled {
    this.#alive();
    const file = this.#names.get(name);
    if (file === undefined)
      throw new FileError('not-found', `${this.label}/${name} does not exist`);
    return file;
  }

  #alive(): void {
    if (this.#closed) throw new FileError('closed', `${this.label} is closed`);
  }
}

class OpfsFile implements FileHandle {
  readonly #path: string;
  readonly #file: Pooled;
  #closed = false;

  constructor(path: string, file: Pooled) {
    this.#path = path;
    this.#file = file;
  }

  size(): number {
    return this.#do((access) => access.getSize());
  }

  read(out: Uint8Array, position: number): number {
    return this.#do((access) => access.read(out, { at: position }));
  }

  write(bytes: Uint8Array, position: number): number {
    this.#do((access) => writeAll(access, bytes, position, this.#path));
    return bytes.length;
  }

  truncate(size: number): void {
    this.#do((access) => access.truncate(size));
  }

  sync(): void {
    this.#do((access) => access.flush());
  }

  /** Blocks like `sync`, because there is no thread for it, and calls `done` asynchronously. */
  syncAsync(done: (error: FileError | null) => void): void {
    let failure: FileError | null = null;
    try {
      this.sync();
    } catch (error) {
      failure = fileError(this.#path, error);
    }
    queueMicrotask(() => done(failure));
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#file.opens--;
  }

  #do<T>(work: (access: FileSystemSyncAccessHandle) => T): T {
    if (this.#closed) throw new FileError('closed', `${this.#path} is closed`);
    try {
      return work(this.#file.access);
    } catch (error) {
      throw fileError(this.#path, error);
    }
  }
}
