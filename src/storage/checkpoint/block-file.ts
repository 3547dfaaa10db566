/** Buffered writing and verified reading of files that have one checksum per fixed-size block. */
import type { FileHandle } from '../../platform/files.ts';
import { crc32c } from '../../util/crc32c.ts';
import { corruptFile, readFully, writeFully } from '../file-io.ts';
import { CHECKPOINT_BLOCK_BYTES } from '../limits.ts';
import type { GenerationFile } from './manifest.ts';

/** Appends to a file with one write and one checksum per block. */
export class BlockWriter {
  readonly #handle: FileHandle;
  readonly #block: Uint8Array = new Uint8Array(CHECKPOINT_BLOCK_BYTES);
  #filled = 0;
  readonly #checksums: number[] = [];
  /** Number of blocks written. The caller watches it to yield between blocks. */
  written = 0;
  /** CRC-32C of the bytes that `appendSummed` has appended. */
  sum = 0;

  constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  /** Bytes appended so far. */
  get length(): number {
    return this.written * CHECKPOINT_BLOCK_BYTES + this.#filled;
  }

  append(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const count = Math.min(bytes.length - at, CHECKPOINT_BLOCK_BYTES - this.#filled);
      this.#block.set(
        count === bytes.length ? bytes : bytes.subarray(at, at + count),
        this.#filled,
      );
      this.#filled += count;
      at += count;
      if (this.#filled === CHECKPOINT_BLOCK_BYTES) this.#flush();
    }
  }

  appendSummed(bytes: Uint8Array): void {
    this.sum = crc32c(bytes, 0, bytes.length, this.sum);
    this.append(bytes);
  }

  /** Writes the last, partial block and returns the file's manifest entry. Does not sync. */
  finish(name: string): GenerationFile {
    const bytes = this.length;
    if (this.#filled > 0) this.#flush();
    return { name, bytes, blocks: Uint32Array.from(this.#checksums) };
  }

  #flush(): void {
    const block = this.#block.subarray(0, this.#filled);
    writeFully(this.#handle, block, this.written * CHECKPOINT_BLOCK_BYTES);
    this.#checksums.push(crc32c(block));
    this.written++;
    this.#filled = 0;
  }
}

/** Reads a finished file by block, and caches the last block read. */
export class BlockReader {
  readonly #handle: FileHandle;
  readonly #file: GenerationFile;
  readonly #label: string;
  readonly #check: boolean;
  readonly blockBytes: number;
  /** Allocated on first use, because many readers stay open without reading a block. */
  #buffer: Uint8Array | null = null;
  #current = -1;
  #length = 0;

  /**
   * With `check`, every block's checksum is verified whenever it is read. Without it, the file is
   * read in blocks of `uncheckedBytes`.
   */
  constructor(
    handle: FileHandle,
    file: GenerationFile,
    label: string,
    check: boolean,
    uncheckedBytes: number = CHECKPOINT_BLOCK_BYTES,
  ) {
    this.#handle = handle;
    this.#file = file;
    this.#label = label;
    this.#check = check;
    this.blockBytes = check ? CHECKPOINT_BLOCK_BYTES : uncheckedBytes;
  }

  /** Returns a view of the block, valid until the next call. Throws `CORRUPT`. */
  block(number: number): Uint8Array {
    if (number !== this.#current) this.#load(number);
    return this.#buffer!.subarray(0, this.#length);
  }

  /** Copies bytes from `offset` on into `out`. Throws `CORRUPT` past the end. */
  read(out: Uint8Array, offset: number): void {
    for (let done = 0; done < out.length;) {
      const at = offset + done;
      const number = Math.floor(at / this.blockBytes);
      const start = at - number * this.blockBytes;
      const block = this.block(number);
      const count = Math.min(out.length - done, block.length - start);
      if (count <= 0) throw corruptFile(this.#label, at, 'unexpected end of file');
      out.set(block.subarray(start, start + count), done);
      done += count;
    }
  }

  #load(number: number): void {
    const start = number * this.blockBytes;
    const length = Math.min(this.blockBytes, this.#file.bytes - start);
    if (length <= 0) throw corruptFile(this.#label, start, 'unexpected end of file');
    this.#current = -1;
    this.#buffer ??= new Uint8Array(Math.min(this.blockBytes, this.#file.bytes));
    const block = this.#buffer.subarray(0, length);
    if (readFully(this.#handle, block, start) < length) {
      throw corruptFile(this.#label, start, 'the file is truncated');
    }
    if (this.#check && crc32c(block) !== this.#file.blocks[number]) {
      throw corruptFile(this.#label, start, 'a block fails its checksum');
    }
    this.#current = number;
    this.#length = length;
  }
}

/** Reads a range of a file sequentially. */
export class BlockCursor {
  readonly #reader: BlockReader;
  readonly #end: number;
  #at: number;

  constructor(reader: BlockReader, start: number, end: number) {
    this.#reader = reader;
    this.#at = start;
    this.#end = end;
  }

  get done(): boolean {
    return this.#at >= this.#end;
  }

  /** Reads a varint written by `ByteWriter.uint`. */
  uint(): number {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = this.#byte();
      value += (byte & 127) * scale;
      if (!Number.isSafeInteger(value))
        throw corruptFile('a checkpoint', this.#at, 'a section has an invalid length');
      if (byte < 128) return value;
    }
  }

  /** Returns a copy. */
  raw(count: number): Uint8Array {
    if (count > this.#end - this.#at)
      throw corruptFile('a checkpoint', this.#at, 'a section is truncated');
    const bytes = new Uint8Array(count);
    this.#reader.read(bytes, this.#at);
    this.#at += count;
    return bytes;
  }

  #byte(): number {
    if (this.done) throw corruptFile('a checkpoint', this.#at, 'a section is truncated');
    const { blockBytes } = this.#reader;
    const number = Math.floor(this.#at / blockBytes);
    const byte = this.#reader.block(number)[this.#at - number * blockBytes]!;
    this.#at++;
    return byte;
  }
}
