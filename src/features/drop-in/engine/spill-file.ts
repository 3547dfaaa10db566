/** A sparse temporary file. It stays in memory while it is small, and beyond that is a write cache of a file on disk. */
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import type { FileSystem, LocalFile } from './files.ts';

/** Blocks in the first buffer, and in the largest while there is a disk. */
const BLOCKS = { first: 8, most: 1024 } as const;
const NOTHING = new Uint8Array(0);

/** The first buffers of closed files. A transaction has its written pages, a journal and perhaps a statement journal. */
const spares: Uint8Array[] = [];
const MAX_SPARES = 3;

export class SpillFile implements LocalFile {
  size = 0;
  readonly #system: FileSystem;
  readonly #onDisk: Set<LocalFile>;
  #buffer: Uint8Array = NOTHING;
  /** The offset in `#buffer` of each block that is there, in the order of their offsets. */
  readonly #offsets = new Map<number, number>();
  #disk: LocalFile | null = null;

  /** Its file on disk is in `onDisk` while it is open. */
  constructor(system: FileSystem, onDisk: Set<LocalFile>) {
    this.#system = system;
    this.#onDisk = onDisk;
  }

  read(offset: number, out: Uint8Array): void {
    for (let done = 0; done < out.length;) {
      const start = (offset + done) % PAGE_SIZE;
      const length = Math.min(out.length - done, PAGE_SIZE - start);
      const at = this.#offsets.get((offset + done - start) / PAGE_SIZE);
      if (at !== undefined) out.set(this.#buffer.subarray(at + start, at + start + length), done);
      else this.#readDisk(offset + done, out.subarray(done, done + length));
      done += length;
    }
  }

  #readDisk(offset: number, out: Uint8Array): void {
    if (this.#disk === null || offset >= this.#disk.size) out.fill(0);
    else this.#disk.read(offset, out);
  }

  write(offset: number, bytes: Uint8Array): void {
    for (let done = 0; done < bytes.length;) {
      const start = (offset + done) % PAGE_SIZE;
      const length = Math.min(bytes.length - done, PAGE_SIZE - start);
      const at = this.#offsetOf((offset + done - start) / PAGE_SIZE, length === PAGE_SIZE);
      const part = length === bytes.length ? bytes : bytes.subarray(done, done + length);
      this.#buffer.set(part, at + start);
      done += length;
    }
    this.size = Math.max(this.size, offset + bytes.length);
  }

  /** Brings a block into the buffer. */
  #offsetOf(block: number, isOverwritten: boolean): number {
    const known = this.#offsets.get(block);
    if (known !== undefined) return known;
    if (this.#offsets.size * PAGE_SIZE === this.#buffer.length) this.#makeSpace();
    const at = this.#offsets.size * PAGE_SIZE;
    if (!isOverwritten)
      this.#readDisk(block * PAGE_SIZE, this.#buffer.subarray(at, at + PAGE_SIZE));
    this.#offsets.set(block, at);
    return at;
  }

  #makeSpace(): void {
    const old = this.#buffer;
    if (old.length === 0) {
      this.#buffer = spares.pop() ?? new Uint8Array(BLOCKS.first * PAGE_SIZE);
      return;
    }
    if (old.length >= BLOCKS.most * PAGE_SIZE) this.#disk ??= this.#system.openTemporary();
    if (this.#disk !== null) this.#flush(this.#disk);
    else {
      this.#buffer = new Uint8Array(2 * old.length);
      this.#buffer.set(old);
    }
  }

  /** Writes adjacent blocks together. */
  #flush(disk: LocalFile): void {
    this.#onDisk.add(disk);
    const blocks = [...this.#offsets.keys()];
    for (let from = 0, to = 1; from < blocks.length; from = to++) {
      while (blocks[to] === blocks[to - 1]! + 1) to++;
      disk.write(
        blocks[from]! * PAGE_SIZE,
        this.#buffer.subarray(from * PAGE_SIZE, to * PAGE_SIZE),
      );
    }
    this.#offsets.clear();
  }

  truncate(size: number): void {
    if (size === 0) this.close();
    if (size >= this.size) return;
    for (const [block, at] of this.#offsets)
      this.#buffer.fill(0, at + Math.max(0, size - block * PAGE_SIZE), at + PAGE_SIZE);
    if (this.#disk !== null && size < this.#disk.size) this.#disk.truncate(size);
    this.size = size;
  }

  /** Empties it. It can be used again. */
  close(): void {
    if (this.#buffer.length === BLOCKS.first * PAGE_SIZE && spares.length < MAX_SPARES)
      spares.push(this.#buffer);
    this.#buffer = NOTHING;
    this.#offsets.clear();
    this.size = 0;
    if (this.#disk === null) return;
    this.#onDisk.delete(this.#disk);
    this.#disk.close();
    this.#disk = null;
  }
}
