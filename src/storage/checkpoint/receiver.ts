/**
 * Receives a snapshot from another node. Each block is verified when it is complete, and the
 * transfer resumes after a lost connection or a restart (rule S8). The partial files become a
 * checkpoint in one atomic switch (rule S4).
 */

import type { FileHandle } from '../../platform/files.ts';
import { assert } from '../../util/assert.ts';
import { crc32c } from '../../util/crc32c.ts';
import { equalBytes } from '../../util/equal-bytes.ts';
import { badRequest, QuorliteError } from '../../util/error.ts';
import { BAD_BLOCK, type CheckpointMeta, type Done, type SnapshotReceiver } from '../contract.ts';
import { CorruptFile, guardFiles, readFully, writeFully } from '../file-io.ts';
import { CHECKPOINT_BLOCK_BYTES } from '../limits.ts';
import type { CheckpointFiles } from './checkpoint-files.ts';
import { LayeredContent } from './content.ts';
import type { GenerationFile, Manifest } from './manifest.ts';

/** A partially received file. */
interface Part {
  readonly file: GenerationFile;
  readonly name: string;
  readonly handle: FileHandle;
  /** Bytes received. */
  filled: number;
  /** Running checksum of the incomplete last block. */
  sum: number;
}

type Install = (receiver: Receiver, done: Done) => void;

export class Receiver implements SnapshotReceiver {
  readonly meta: CheckpointMeta;
  /** Identifies the snapshot in the names of its partial files. */
  readonly id: string;
  readonly #files: CheckpointFiles;
  readonly #bytes: Uint8Array;
  readonly #manifest: Manifest;
  readonly #install: Install;
  readonly #parts: Part[] = [];
  #state: 'open' | 'finishing' | 'ended' = 'open';
  #isGivenUp: (() => boolean) | undefined;

  constructor(files: CheckpointFiles, bytes: Uint8Array, manifest: Manifest, install: Install) {
    this.meta = manifest.meta;
    this.id = crc32c(bytes).toString(16).padStart(8, '0');
    this.#files = files;
    this.#bytes = bytes.slice();
    this.#manifest = manifest;
    this.#install = install;
    try {
      for (let i = 0; i < manifest.files.length; i++) this.#parts.push(this.#openPart(i));
    } catch (error) {
      this.leave();
      throw error;
    }
  }

  /** Whether this receiver is open and belongs to the manifest `bytes`. */
  takes(bytes: Uint8Array): boolean {
    return this.#state === 'open' && equalBytes(bytes, this.#bytes);
  }

  owns(name: string): boolean {
    return this.#state !== 'ended' && this.#parts.some((part) => part.name === name);
  }

  /**
   * Aborts and throws `STORAGE_FAILED` if the disk is known to lack space for the remaining bytes.
   */
  requireFreeSpace(): void {
    const missing = this.#parts.reduce((sum, { file, filled }) => sum + file.bytes - filled, 0);
    try {
      this.#files.requireFreeSpace(missing);
    } catch (error) {
      this.abort();
      throw error;
    }
  }

  next(): { file: number; offset: number } | null {
    const file = this.#parts.findIndex((part) => part.filled < part.file.bytes);
    return file < 0 ? null : { file, offset: this.#parts[file]!.filled };
  }

  write(file: number, offset: number, bytes: Uint8Array): void {
    const next = this.next();
    const part = this.#parts[file];
    assert(this.#state === 'open', 'a receiver that ended takes nothing');
    assert(next?.file === file && next.offset === offset && part, 'chunks come in order');
    if (offset + bytes.length > part.file.bytes) {
      throw badRequest('the snapshot is larger than its manifest declares');
    }
    for (let at = 0; at < bytes.length;) {
      const space = CHECKPOINT_BLOCK_BYTES - (part.filled % CHECKPOINT_BLOCK_BYTES);
      const count = Math.min(space, bytes.length - at);
      this.#add(part, bytes.subarray(at, at + count));
      at += count;
    }
  }

  finish(done: Done, isGivenUp?: () => boolean): void {
    assert(
      this.#state === 'open' && this.next() === null,
      'a snapshot is finished once, when whole',
    );
    this.#state = 'finishing';
    this.#isGivenUp = isGivenUp;
    this.#install(this, done);
  }

  abort(): void {
    if (this.#state === 'ended') return;
    this.leave();
    for (const { name } of this.#parts) this.#files.forget(name);
  }

  /** Closes the partial files but leaves them on disk, so that the transfer can resume. */
  leave(): void {
    this.#state = 'ended';
    for (const { handle } of this.#parts) handle.close();
  }

  /** Syncs and validates the partial files, then renames them to data files. */
  *prepare(): Generator<FileHandle | void, GenerationFile[]> {
    for (const part of this.#parts) yield part.handle;
    if (this.#isGivenUp?.()) throw new QuorliteError('SHUTTING_DOWN', 'this node has stopped');
    const names = new Map(this.#parts.map(({ file, name }) => [file, name]));
    const nameOf = (file: GenerationFile): string => names.get(file)!;
    const content = new LayeredContent(this.#files.folder, this.#manifest, { nameOf });
    try {
      content.mapPages();
    } finally {
      content.close();
    }
    this.leave();
    return this.#parts.map(({ file, name }) => {
      const own = this.#files.newName();
      this.#files.folder.rename(name, own);
      this.#files.checked(own);
      return { ...file, name: own };
    });
  }

  #openPart(number: number): Part {
    const file = this.#manifest.files[number]!;
    const name = this.#files.partName(this.id, number);
    const handle = this.#files.folder.open(name, { create: true });
    const part = { file, name, handle, filled: 0, sum: 0 };
    const block = new Uint8Array(CHECKPOINT_BLOCK_BYTES);
    for (const sum of file.blocks) {
      const want = block.subarray(0, Math.min(block.length, file.bytes - part.filled));
      if (!readsWhole(handle, want, part.filled) || crc32c(want) !== sum) break;
      part.filled += want.length;
    }
    return part;
  }

  #add(part: Part, bytes: Uint8Array): void {
    guardFiles(this.#files.label, () => writeFully(part.handle, bytes, part.filled));
    const block = Math.floor(part.filled / CHECKPOINT_BLOCK_BYTES);
    part.sum = crc32c(bytes, 0, bytes.length, part.sum);
    part.filled += bytes.length;
    if (part.filled % CHECKPOINT_BLOCK_BYTES !== 0 && part.filled < part.file.bytes) return;
    const good = part.sum === part.file.blocks[block];
    part.sum = 0;
    if (good) return;
    part.filled = block * CHECKPOINT_BLOCK_BYTES;
    throw new QuorliteError('CORRUPT', BAD_BLOCK, { outcome: 'unknown', retryable: true });
  }
}

/** False if the file ends early, or if an encrypted block is torn. */
function readsWhole(handle: FileHandle, out: Uint8Array, position: number): boolean {
  try {
    return readFully(handle, out, position) === out.length;
  } catch (error) {
    if (error instanceof CorruptFile) return false;
    throw error;
  }
}
