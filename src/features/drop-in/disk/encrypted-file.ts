/**
 * A sparse temporary file in blocks of AES-256-GCM. Its key is random and never stored. The nonce counts the writes, and
 * only memory says which one a block has, so a block cannot be moved or replaced by an older one.
 */
import { randomBytes } from 'node:crypto';
import { PAGE_SIZE } from '../../../../wasm/page-store.ts';
import { nodeCipher } from '../../../runtime/servers/cipher.ts';
import { SqliteFailure } from '../engine/errors.ts';
import type { LocalFile } from '../engine/files.ts';

const STORED_BYTES = PAGE_SIZE + 16;
const NOTHING = new Uint8Array(0);

export class EncryptedTemporaryFile implements LocalFile {
  size = 0;
  readonly #disk: LocalFile;
  readonly #key = nodeCipher(randomBytes(32));
  readonly #nonce = Buffer.alloc(12);
  readonly #stored = new Uint8Array(STORED_BYTES);
  /** The number of each block's last write, or 0 for a hole. */
  #writes = new Float64Array(0);
  #lastWrite = 0;

  /** `disk` is empty. */
  constructor(disk: LocalFile) {
    this.#disk = disk;
  }

  read(offset: number, out: Uint8Array): void {
    forBlocks(offset, out, (block, start, part) =>
      part.set(this.#load(block).subarray(start, start + part.length)),
    );
  }

  write(offset: number, bytes: Uint8Array): void {
    forBlocks(offset, bytes, (block, start, part) => {
      const plain = part.length === PAGE_SIZE ? part : this.#load(block);
      if (plain !== part) plain.set(part, start);
      this.#store(block, plain);
    });
    this.size = Math.max(this.size, offset + bytes.length);
  }

  truncate(size: number): void {
    const blocks = Math.ceil(size / PAGE_SIZE);
    if (size < this.size) {
      this.write(size, new Uint8Array(blocks * PAGE_SIZE - size));
      this.#writes.fill(0, blocks);
      this.#disk.truncate(Math.min(this.#disk.size, blocks * STORED_BYTES));
    }
    this.size = size;
  }

  close(): void {
    this.#disk.close();
  }

  #load(block: number): Uint8Array {
    const write = this.#writes[block];
    if (!write) return new Uint8Array(PAGE_SIZE);
    this.#disk.read(block * STORED_BYTES, this.#stored);
    this.#nonce.writeDoubleBE(write);
    const plain = this.#key.decrypt(this.#nonce, NOTHING, this.#stored);
    if (plain !== null) return plain;
    const message = 'a temporary file fails authentication, and nothing was applied';
    throw new SqliteFailure('SQLITE_IOERR', message, { outcome: 'not-applied' });
  }

  #store(block: number, plain: Uint8Array): void {
    if (block >= this.#writes.length) {
      const old = this.#writes;
      this.#writes = new Float64Array(2 * (block + 1));
      this.#writes.set(old);
    }
    this.#nonce.writeDoubleBE(++this.#lastWrite);
    this.#key.encrypt(this.#nonce, NOTHING, plain, this.#stored);
    this.#disk.write(block * STORED_BYTES, this.#stored);
    this.#writes[block] = this.#lastWrite;
  }
}

/** Calls `visit` with each part of `bytes` that lies in one block, and its position there. */
function forBlocks(
  offset: number,
  bytes: Uint8Array,
  visit: (block: number, start: number, part: Uint8Array) => void,
): void {
  for (let done = 0; done < bytes.length;) {
    const start = (offset + done) % PAGE_SIZE;
    const part = bytes.subarray(done, done + PAGE_SIZE - start);
    visit((offset + done - start) / PAGE_SIZE, start, part);
    done += part.length;
  }
}
