/**
 * An in-memory model of the OPFS subset that the drivers use: one synchronous handle per file, and
 * writes that are durable once flushed. Browser tests run the same suites on the real OPFS.
 */

class File {
  /**
   * Created since the last start. The name is not durable yet, and OPFS cannot sync a directory.
   */
  isNew = true;
  bytes: Uint8Array = new Uint8Array(0);
  durable: Uint8Array = new Uint8Array(0);
  open = false;
}

function domException(name: string): Error {
  return Object.assign(new Error(name), { name });
}

class Access {
  readonly #file: File;
  readonly #disk: PrivateFiles;
  #closed = false;

  constructor(file: File, disk: PrivateFiles) {
    this.#file = file;
    this.#disk = disk;
  }

  #live(): File {
    if (this.#closed || this.#disk.dead(this)) throw domException('InvalidStateError');
    return this.#file;
  }

  getSize(): number {
    return this.#live().bytes.length;
  }

  read(out: Uint8Array, { at }: { at: number }): number {
    const part = this.#live().bytes.subarray(at, at + out.length);
    out.set(part);
    return part.length;
  }

  write(bytes: Uint8Array, { at }: { at: number }): number {
    const file = this.#live();
    if (this.#disk.full) throw domException('QuotaExceededError');
    if (at + bytes.length > file.bytes.length) this.truncate(at + bytes.length);
    file.bytes.set(bytes, at);
    return bytes.length;
  }

  truncate(size: number): void {
    const file = this.#live();
    const resized = new Uint8Array(size);
    resized.set(file.bytes.subarray(0, size));
    file.bytes = resized;
  }

  flush(): void {
    const file = this.#live();
    file.durable = file.bytes.slice();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#file.open = false;
  }
}

/** A directory. */
export class PrivateFiles {
  full = false;
  readonly #files = new Map<string, File>();
  #accesses = new Set<Access>();
  #life = 0;

  dead(access: Access): boolean {
    return !this.#accesses.has(access);
  }

  /** The handle for the drivers. Its calls never settle after the worker is killed. */
  get handle(): FileSystemDirectoryHandle {
    const life = this.#life;
    const alive = <T>(work: () => T): Promise<T> =>
      Promise.resolve().then(() => (life === this.#life ? work() : new Promise<never>(() => {})));
    const files = this.#files;
    const directory = {
      name: 'node-1',
      getFileHandle: (name: string) =>
        alive(() => {
          const file = files.get(name) ?? new File();
          files.set(name, file);
          return { createSyncAccessHandle: () => alive(() => this.#access(file)) };
        }),
      async *entries(): AsyncIterableIterator<[string, unknown]> {
        for (const name of [...files.keys()]) yield [name, await this.getFileHandle(name)];
      },
    };
    return directory as unknown as FileSystemDirectoryHandle;
  }

  #access(file: File): Access {
    if (file.open) throw domException('NoModificationAllowedError');
    file.open = true;
    const access = new Access(file, this);
    this.#accesses.add(access);
    return access;
  }

  /**
   * Simulates a power failure: drops unflushed writes and every file created since the last start.
   */
  cutPower(): void {
    for (const [name, { isNew }] of this.#files) if (isNew) this.#files.delete(name);
    this.kill(true);
  }

  /** Kills the worker. With `lost`, the machine crashes too and unflushed writes are dropped. */
  kill(lost: boolean): void {
    this.#accesses = new Set();
    this.#life++;
    for (const file of this.#files.values()) {
      file.open = false;
      file.isNew = false;
      if (lost) file.bytes = file.durable.slice();
    }
  }
}
