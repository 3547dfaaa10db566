/**
 * The content of a file as sealed blocks of a fixed size, of which only the last may be shorter.
 *
 * A write to part of a block rewrites the block, so this format is only for files that count once
 * they are complete (checkpoints, manifests, the identity), and for scratch files. Their readers
 * know their length, and so detect a truncation. Files that grow between syncs use frames.ts.
 */
import type { FileHandle } from '../../platform/files.ts';
import { corruptFile, readFully, writeFully } from '../file-io.ts';
import { type FileHeader, HEADER_BYTES } from './file-header.ts';
import { Binding, type DataKeys, SEAL_BYTES } from './keyring.ts';

/** What a file's format implements. Sizes and positions are those of the plaintext. */
export type FileContent = Pick<FileHandle, 'size' | 'read' | 'write' | 'truncate'>;

/** Stored bytes per system call. */
const BUFFER_BYTES = 272 * 1024;
/** Shared by all files, since no call yields. */
let buffer: Uint8Array | null = null;
const NOTHING = new Uint8Array(0);

export function plainSize(storedBytes: number, blockBytes: number): number {
  const bytes = Math.max(0, storedBytes - HEADER_BYTES);
  const stride = blockBytes + SEAL_BYTES;
  return Math.floor(bytes / stride) * blockBytes + Math.max(0, (bytes % stride) - SEAL_BYTES);
}

export class Blocks implements FileContent {
  readonly #handle: FileHandle;
  readonly #label: string;
  readonly #keys: DataKeys;
  readonly #key: number;
  readonly #binding: Binding;
  readonly #blockBytes: number;
  readonly #stride: number;
  readonly #blocksPerCall: number;
  /** The block that was read last. A scan reads several pages of it in turn. */
  #cachedNumber = -1;
  #cached: Uint8Array = NOTHING;

  constructor(handle: FileHandle, label: string, keys: DataKeys, header: FileHeader) {
    this.#handle = handle;
    this.#label = label;
    this.#keys = keys;
    this.#key = header.key;
    this.#binding = new Binding(header.id);
    this.#blockBytes = header.blockBytes;
    this.#stride = header.blockBytes + SEAL_BYTES;
    this.#blocksPerCall = Math.floor(BUFFER_BYTES / this.#stride);
  }

  size(): number {
    return plainSize(this.#handle.size(), this.#blockBytes);
  }

  read(out: Uint8Array, position: number): number {
    const size = this.#blockBytes;
    const last = Math.floor((position + out.length - 1) / size);
    let stored: Uint8Array = NOTHING;
    let done = 0;
    for (let number = Math.floor(position / size); done < out.length; number++) {
      if (number !== this.#cachedNumber) {
        if (stored.length === 0) stored = this.#readStored(number, last + 1 - number);
        if (stored.length <= SEAL_BYTES) break;
        this.#cached = this.#open(number, stored.subarray(0, this.#stride)) ?? this.#fail(number);
        this.#cachedNumber = number;
        stored = stored.subarray(this.#stride);
      }
      const from = position + done - number * size;
      const part = this.#cached.subarray(from, from + out.length - done);
      out.set(part, done);
      done += part.length;
      if (this.#cached.length < size) break;
    }
    return done;
  }

  write(bytes: Uint8Array, position: number): number {
    if (bytes.length === 0) return 0;
    this.#cachedNumber = -1;
    const size = this.#blockBytes;
    const fileBytes = this.size();
    if (position > fileBytes) this.#extend(fileBytes, position);
    for (let done = 0; done < bytes.length;) {
      const at = position + done;
      const number = Math.floor(at / size);
      const from = at - number * size;
      const rest = bytes.subarray(done);
      if (from === 0 && (rest.length >= size || at + rest.length >= fileBytes)) {
        const isTail = at + rest.length >= fileBytes;
        const whole = isTail ? rest.length : rest.length - (rest.length % size);
        const count = Math.min(whole, this.#blocksPerCall * size);
        this.#writeBlocks(number, rest.subarray(0, count));
        done += count;
      } else {
        const part = rest.subarray(0, size - from);
        this.#patch(number, from, part);
        done += part.length;
      }
    }
    return bytes.length;
  }

  truncate(bytes: number): void {
    this.#cachedNumber = -1;
    const fileBytes = this.size();
    if (bytes >= fileBytes) {
      this.#extend(fileBytes, bytes);
      return;
    }
    const number = Math.floor(bytes / this.#blockBytes);
    const kept = new Uint8Array(bytes - number * this.#blockBytes);
    this.read(kept, number * this.#blockBytes);
    this.#cachedNumber = -1;
    this.#handle.truncate(this.#offsetOf(number));
    if (kept.length > 0) this.#writeBlocks(number, kept);
  }

  /** Writes zeros, because a hole would not be authentic. */
  #extend(from: number, to: number): void {
    const number = Math.floor(from / this.#blockBytes);
    // A write to a full disk may have left a part of a block.
    if (from % this.#blockBytes > 0 && this.#open(number, this.#readStored(number, 1)) === null)
      from = number * this.#blockBytes;
    const zeros = new Uint8Array(Math.min(to - from, this.#blocksPerCall * this.#blockBytes));
    for (let at = from; at < to; at += zeros.length) this.write(zeros.subarray(0, to - at), at);
  }

  #patch(number: number, from: number, part: Uint8Array): void {
    const stored = this.#readStored(number, 1);
    // A download that resumes after a crash overwrites a torn block from its start.
    const old =
      this.#open(number, stored) ??
      (from === 0 ? new Uint8Array(stored.length - SEAL_BYTES) : this.#fail(number));
    const block = new Uint8Array(Math.max(old.length, from + part.length));
    block.set(old);
    block.set(part, from);
    this.#writeBlocks(number, block);
  }

  #writeBlocks(first: number, plain: Uint8Array): void {
    buffer ??= new Uint8Array(BUFFER_BYTES);
    let end = 0;
    for (let at = 0, number = first; at < plain.length; at += this.#blockBytes, number++) {
      const block = plain.subarray(at, at + this.#blockBytes);
      const out = buffer.subarray(end, end + block.length + SEAL_BYTES);
      this.#keys.sealInto(out, this.#binding.at(number), block, this.#key);
      end += out.length;
    }
    writeFully(this.#handle, buffer.subarray(0, end), this.#offsetOf(first));
  }

  #readStored(first: number, count: number): Uint8Array {
    buffer ??= new Uint8Array(BUFFER_BYTES);
    const out = buffer.subarray(0, Math.min(count, this.#blocksPerCall) * this.#stride);
    return out.subarray(0, readFully(this.#handle, out, this.#offsetOf(first)));
  }

  #open(number: number, stored: Uint8Array): Uint8Array | null {
    return this.#keys.openBound(this.#binding.at(number), stored);
  }

  #offsetOf(number: number): number {
    return HEADER_BYTES + number * this.#stride;
  }

  #fail(number: number): never {
    throw corruptFile(this.#label, number * this.#blockBytes, 'a block fails authentication');
  }
}
