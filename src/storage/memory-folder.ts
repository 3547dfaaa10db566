/**
 * An in-memory folder with the crash behaviour of a disk, for the virtual runtime, the simulator
 * and tests.
 *
 * Each file has a visible content and a durable one, and `sync` copies the first to the second.
 * Names work the same way with `syncFolder`. `crash` discards the visible state, after a callback
 * has chosen which unsynced writes and sectors reached the disk anyway.
 */
import { FileError, type FileFolder, type FileHandle } from '../platform/files.ts';
import { assert, must } from '../util/assert.ts';

/** The unit of an atomic disk write. */
export const SECTOR_BYTES = 512;

/** An operation that was not yet synced at the time of a crash. */
export type Unsynced =
  | {
      readonly type: 'write';
      readonly file: string;
      readonly position: number;
      readonly bytes: Uint8Array;
    }
  | { readonly type: 'truncate'; readonly file: string; readonly size: number }
  | { readonly type: 'link'; readonly name: string }
  | { readonly type: 'rename'; readonly from: string; readonly to: string }
  | { readonly type: 'remove'; readonly name: string };

/**
 * Whether an operation survives a crash. For a write, a function decides per sector, counted from
 * the write's first.
 */
export type Survival = boolean | ((sector: number) => boolean);

export interface MemoryFolderOptions {
  /** Default `memory`. */
  readonly label?: string | undefined;
  /**
   * Schedules the completion of `syncAsync`. It must not call back synchronously. Default: a
   * microtask.
   */
  readonly later?: ((callback: () => void) => void) | undefined;
  /** False disables `crash`, which halves the memory use. Default true. */
  readonly crashable?: boolean | undefined;
}

export interface MemoryFolder extends FileFolder {
  /**
   * Simulates a power failure, which invalidates handles and the lock. Calls `survives` for each
   * unsynced operation: per file in order, then for names. By default nothing unsynced survives.
   */
  crash(survives?: (operation: Unsynced) => Survival): void;
  /** Simulates `kill -9`, which invalidates handles and the lock but loses no writes. */
  kill(): void;
  /** Simulates corruption: `change` modifies both the visible and the durable content. */
  damage(name: string, change: (content: Uint8Array) => void): void;
  /** A copy of the file's visible content. */
  contentOf(name: string): Uint8Array;
}

export function createMemoryFolder(options: MemoryFolderOptions = {}): MemoryFolder {
  const later = options.later ?? ((callback: () => void) => queueMicrotask(callback));
  return new Folder(options.label ?? 'memory', later, options.crashable ?? true);
}

type Pending =
  | { readonly type: 'write'; readonly position: number; readonly bytes: Uint8Array }
  | { readonly type: 'truncate'; readonly size: number };

type NameChange =
  | { readonly type: 'link'; readonly name: string; readonly file: Inode }
  | { readonly type: 'rename'; readonly from: string; readonly to: string; readonly file: Inode }
  | { readonly type: 'remove'; readonly name: string };

/** A buffer that grows by doubling. */
class Content {
  #bytes: Uint8Array = new Uint8Array(0);
  size = 0;

  view(): Uint8Array {
    return this.#bytes.subarray(0, this.size);
  }

  write(bytes: Uint8Array, position: number): void {
    this.resize(Math.max(this.size, position + bytes.length));
    this.#bytes.set(bytes, position);
  }

  resize(size: number): void {
    if (size > this.#bytes.length) {
      const grown = new Uint8Array(Math.max(size, this.#bytes.length * 2));
      grown.set(this.view());
      this.#bytes = grown;
    } else if (size < this.size) {
      this.#bytes.fill(0, size, this.size);
    }
    this.size = size;
  }

  copyFrom(other: Content): void {
    this.#bytes = other.view().slice();
    this.size = other.size;
  }
}

class Inode {
  readonly seen: Content = new Content();
  readonly durable: Content = new Content();
  readonly #crashable: boolean;
  pending: Pending[] = [];

  constructor(crashable: boolean) {
    this.#crashable = crashable;
  }

  write(bytes: Uint8Array, position: number): void {
    this.seen.write(bytes, position);
    if (this.#crashable) this.pending.push({ type: 'write', position, bytes: bytes.slice() });
  }

  truncate(size: number): void {
    this.seen.resize(size);
    if (this.#crashable) this.pending.push({ type: 'truncate', size });
  }

  /** Makes the first `count` unsynced operations durable. */
  sync(count: number): void {
    for (const operation of this.pending.splice(0, count)) this.settle(operation, true);
  }

  settle(operation: Pending, survives: Survival): void {
    if (survives === false) return;
    if (operation.type === 'truncate') {
      this.durable.resize(operation.size);
    } else if (survives === true) {
      this.durable.write(operation.bytes, operation.position);
    } else {
      this.#settleSectors(operation.bytes, operation.position, survives);
    }
  }

  #settleSectors(bytes: Uint8Array, position: number, keep: (sector: number) => boolean): void {
    const first = Math.floor(position / SECTOR_BYTES);
    const end = position + bytes.length;
    for (let sector = first; sector * SECTOR_BYTES < end; sector++) {
      if (!keep(sector - first)) continue;
      const from = Math.max(position, sector * SECTOR_BYTES);
      const to = Math.min(end, (sector + 1) * SECTOR_BYTES);
      this.durable.write(bytes.subarray(from - position, to - position), from);
    }
  }
}

class Folder implements MemoryFolder {
  readonly label: string;
  readonly #later: (callback: () => void) => void;
  #visible = new Map<string, Inode>();
  #durable = new Map<string, Inode>();
  #pending: NameChange[] = [];
  #locked = false;
  readonly #crashable: boolean;
  /** Incremented by each crash, to invalidate older handles. */
  epoch = 0;

  constructor(label: string, later: (callback: () => void) => void, crashable: boolean) {
    this.label = label;
    this.#later = later;
    this.#crashable = crashable;
  }

  open(name: string, options: { create: boolean }): FileHandle {
    let file = this.#visible.get(name);
    if (file === undefined) {
      if (!options.create) throw notFound(name);
      file = new Inode(this.#crashable);
      this.#visible.set(name, file);
      this.#pending.push({ type: 'link', name, file });
    }
    return new Handle(this, name, file, this.#later);
  }

  list(): string[] {
    return [...this.#visible.keys()].sort();
  }

  exists(name: string): boolean {
    return this.#visible.has(name);
  }

  rename(from: string, to: string): void {
    const file = this.#visible.get(from);
    if (file === undefined) throw notFound(from);
    this.#visible.delete(from);
    this.#visible.set(to, file);
    this.#pending.push({ type: 'rename', from, to, file });
  }

  remove(name: string): void {
    if (!this.#visible.delete(name)) throw notFound(name);
    this.#pending.push({ type: 'remove', name });
  }

  syncFolder(): void {
    if (this.#crashable) this.#durable = new Map(this.#visible);
    this.#pending = [];
  }

  lock(): void {
    if (this.#locked) throw new FileError('locked', `${this.label} is in use by another node`);
    this.#locked = true;
  }

  unlock(): void {
    this.#locked = false;
  }

  crash(survives: (operation: Unsynced) => Survival = () => false): void {
    assert(this.#crashable, 'only a crashable folder can crash');
    this.epoch++;
    this.#locked = false;
    for (const [name, file] of this.#filesInOrder()) {
      for (const operation of file.pending) {
        file.settle(operation, survives({ ...operation, file: name }));
      }
      file.pending = [];
    }
    for (const change of this.#pending) this.#settleName(change, survives);
    this.#pending = [];
    this.#visible = new Map(this.#durable);
    for (const file of this.#visible.values()) file.seen.copyFrom(file.durable);
  }

  kill(): void {
    this.epoch++;
    this.#locked = false;
  }

  damage(name: string, change: (content: Uint8Array) => void): void {
    const file = must(this.#visible.get(name), `no file ${name}`);
    assert(file.pending.length === 0, 'rot is tried on synced files');
    change(file.seen.view());
    if (this.#crashable) file.durable.copyFrom(file.seen);
  }

  contentOf(name: string): Uint8Array {
    return must(this.#visible.get(name), `no file ${name}`).seen.view().slice();
  }

  /** All files in a deterministic order, including those with an unsynced removal. */
  #filesInOrder(): [string, Inode][] {
    const files = new Map<Inode, string>();
    for (const [name, file] of this.#durable) files.set(file, name);
    for (const [name, file] of this.#visible) files.set(file, name);
    const sorted = [...files].map(([file, name]): [string, Inode] => [name, file]);
    return sorted.sort(([a], [b]) => (a < b ? -1 : a > b ? 1 : 0));
  }

  #settleName(change: NameChange, survives: (operation: Unsynced) => Survival): void {
    if (change.type === 'link') {
      if (survives({ type: 'link', name: change.name }))
        this.#durable.set(change.name, change.file);
    } else if (change.type === 'rename') {
      const { from, to } = change;
      if (!survives({ type: 'rename', from, to })) return;
      this.#durable.delete(from);
      this.#durable.set(to, change.file);
    } else if (survives({ type: 'remove', name: change.name })) {
      this.#durable.delete(change.name);
    }
  }
}

class Handle implements FileHandle {
  readonly #folder: Folder;
  readonly #name: string;
  readonly #file: Inode;
  readonly #epoch: number;
  readonly #later: (callback: () => void) => void;
  #closed = false;

  constructor(folder: Folder, name: string, file: Inode, later: (callback: () => void) => void) {
    this.#folder = folder;
    this.#name = name;
    this.#file = file;
    this.#epoch = folder.epoch;
    this.#later = later;
  }

  size(): number {
    return this.#alive().seen.size;
  }

  read(out: Uint8Array, position: number): number {
    const content = this.#alive().seen.view();
    if (position >= content.length) return 0;
    const count = Math.min(out.length, content.length - position);
    out.set(content.subarray(position, position + count));
    return count;
  }

  write(bytes: Uint8Array, position: number): number {
    this.#alive().write(bytes, position);
    return bytes.length;
  }

  truncate(size: number): void {
    this.#alive().truncate(size);
  }

  sync(): void {
    const file = this.#alive();
    file.sync(file.pending.length);
  }

  syncAsync(done: (error: FileError | null) => void): void {
    const file = this.#alive();
    const count = file.pending.length;
    this.#later(() => {
      if (this.#folder.epoch !== this.#epoch) return;
      // A blocking sync may have run in between.
      file.sync(Math.min(count, file.pending.length));
      done(null);
    });
  }

  close(): void {
    this.#closed = true;
  }

  #alive(): Inode {
    if (this.#closed || this.#folder.epoch !== this.#epoch) {
      throw new FileError('closed', `${this.#name} is closed`);
    }
    return this.#file;
  }
}

function notFound(name: string): FileError {
  return new FileError('not-found', `${name} does not exist`);
}
