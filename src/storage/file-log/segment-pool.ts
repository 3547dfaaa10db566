/**
 * Preallocates, recycles and removes log segment files. They are zero-filled and synced before use,
 * so that later syncs write no metadata. File names have no meaning; order and identity are in the
 * records (rule D7).
 */
import type { TimerHandle, Timers } from '../../platform/contract.ts';
import { FileError, type FileFolder, type FileHandle } from '../../platform/files.ts';
import type { SegmentCodec } from '../encryption/contract.ts';
import { encryptionOf } from '../encryption/detect.ts';
import { writeFully } from '../file-io.ts';
import { LOG_FIRST_SEGMENT_BYTES, LOG_SPARES_MAX, ZERO_SLICE_BYTES } from '../limits.ts';

export interface SegmentFile {
  readonly name: string;
  readonly handle: FileHandle;
  readonly bytes: number;
}

/** A segment in use. */
export interface LiveSegment {
  readonly file: SegmentFile;
  readonly generation: number;
  /** The data key of all its records; 0 if they are plain. */
  readonly key: number;
  /** Offset of the next record. */
  end: number;
  /** Highest index of an entry in it that may still be needed; 0 for none. */
  maxIndex: number;
}

export type Provided = (error: FileError | null, file: SegmentFile | null) => void;

/** A file that is being filled with zeros. */
interface Preparation {
  readonly file: SegmentFile;
  filled: number;
  syncing: boolean;
  /** Callback of the batch that waits for this file. */
  provided: Provided | null;
}

const ZEROS = new Uint8Array(ZERO_SLICE_BYTES);

export function isLogFile(name: string): boolean {
  return name.startsWith('log-') && name.endsWith('.seg');
}

export class SegmentPool {
  /** Undefined in a folder without encryption. */
  readonly codec: SegmentCodec | undefined;
  /** The data key of new segments; 0 if they are plain. */
  readonly key: number;
  /** Whether syncs must not block (rule P10). */
  isSlow = false;
  readonly #folder: FileFolder;
  readonly #timers: Timers;
  readonly #segmentBytes: number;
  readonly #sliceBytes: number;
  readonly #spares: SegmentFile[] = [];
  /** The files that have been used before, and may still have old records. */
  readonly #recycled = new WeakSet<SegmentFile>();
  #nextNumber = 1;
  /** The next spare. */
  #preparation: Preparation | null = null;
  /** An oversized file that a batch is waiting for. */
  #oversized: Preparation | null = null;
  #timer: TimerHandle | null = null;
  #closed = false;
  /** Called after each slice of a file that a batch is waiting for. */
  #progressed = (): void => {};

  /** Files of up to `sliceBytes` are filled synchronously. */
  constructor(folder: FileFolder, timers: Timers, segmentBytes: number, sliceBytes: number) {
    this.codec = encryptionOf(folder)?.segments;
    this.key = this.codec?.current ?? 0;
    this.#folder = folder;
    this.#timers = timers;
    this.#segmentBytes = segmentBytes;
    this.#sliceBytes = sliceBytes;
  }

  /** Bytes that a record takes in addition to its length, in a segment with this key. */
  overhead(key: number): number {
    return key === 0 ? 0 : this.codec!.overhead;
  }

  /** The stored form of whole records at the end of `segment`. */
  stored({ file, end, key }: LiveSegment, records: Uint8Array): Uint8Array {
    return this.codec?.encode(file.name, end, records, key) ?? records;
  }

  /** Names of all segment files in the folder, in a fixed order. */
  list(): string[] {
    const names = this.#folder.list().filter((name) => this.#numberOf(name) !== null);
    names.sort((a, b) => this.#numberOf(a)! - this.#numberOf(b)!);
    for (const name of names) {
      this.#nextNumber = Math.max(this.#nextNumber, this.#numberOf(name)! + 1);
    }
    return names;
  }

  /**
   * Returns a durable file of at least `bytes`: a spare, or a small one filled synchronously.
   * Otherwise returns null and passes the file to `provided` later. Throws `FileError` (`no-space`)
   * without leaving a file.
   */
  provide(bytes: number, provided: Provided, progressed: () => void): SegmentFile | null {
    const isStandardSize = bytes <= this.#segmentBytes;
    const spare = isStandardSize ? this.#spares.pop() : undefined;
    if (spare !== undefined) return spare;
    const begun = isStandardSize ? this.#preparation : null;
    const preparation = begun ?? this.#start(Math.max(bytes, this.#segmentBytes));
    if (preparation.file.bytes <= this.#sliceBytes && !this.isSlow)
      return this.#finishNow(preparation);
    preparation.provided = provided;
    this.#progressed = progressed;
    if (isStandardSize) this.#preparation = preparation;
    else this.#oversized = preparation;
    if (begun === null) this.#timers.soon(() => this.#slice(preparation));
    return null;
  }

  /** The first segment of a new log: a spare, or a small file. */
  first(): SegmentFile {
    return this.#spares.pop() ?? this.small();
  }

  /** A small file of zeros. Throws `FileError` without leaving a file. */
  small(): SegmentFile {
    return this.#finishNow(this.#start(Math.min(this.#segmentBytes, LOG_FIRST_SEGMENT_BYTES)));
  }

  /** Removes the spares that may have old records. */
  discardRecycled(): void {
    for (const spare of this.#spares.splice(0)) {
      if (this.#recycled.has(spare)) this.discard(spare);
      else this.#spares.push(spare);
    }
  }

  /** Recycles or removes a file that the log no longer needs. */
  recycle(file: SegmentFile): void {
    if (file.bytes === this.#segmentBytes && this.#spares.length < LOG_SPARES_MAX) {
      this.#recycled.add(file);
      this.#spares.push(file);
    } else {
      this.discard(file);
    }
  }

  discard(file: SegmentFile): void {
    file.handle.close();
    this.#folder.remove(file.name);
  }

  /**
   * Prepares a spare in the background if there is none. A full disk is not an error until the file
   * is needed.
   */
  prepare(): void {
    if (this.#closed || this.#spares.length > 0 || this.#preparation !== null) return;
    if (this.#timer !== null) return;
    this.#timer = this.#timers.after(0, () => {
      this.#timer = null;
      if (this.#closed || this.#spares.length > 0 || this.#preparation !== null) return;
      try {
        this.#preparation = this.#start(this.#segmentBytes);
      } catch {
        return;
      }
      this.#slice(this.#preparation);
    });
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) this.#timers.cancel(this.#timer);
    for (const preparation of [this.#preparation, this.#oversized]) {
      // A sync in flight still uses its handle; its callback closes it.
      if (preparation !== null && !preparation.syncing) preparation.file.handle.close();
    }
    this.#preparation = null;
    this.#oversized = null;
    for (const spare of this.#spares) spare.handle.close();
    this.#spares.length = 0;
  }

  #start(bytes: number): Preparation {
    const name = `log-${this.#nextNumber++}.seg`;
    const handle = this.#folder.open(name, { create: true });
    return { file: { name, handle, bytes }, filled: 0, syncing: false, provided: null };
  }

  #fill(preparation: Preparation): void {
    const left = preparation.file.bytes - preparation.filled;
    const count = Math.min(left, ZEROS.length);
    writeFully(preparation.file.handle, ZEROS.subarray(0, count), preparation.filled);
    preparation.filled += count;
  }

  #isWanted(preparation: Preparation): boolean {
    return preparation === this.#preparation || preparation === this.#oversized;
  }

  #forget(preparation: Preparation): void {
    if (this.#preparation === preparation) this.#preparation = null;
    if (this.#oversized === preparation) this.#oversized = null;
  }

  #slice(preparation: Preparation): void {
    if (!this.#isWanted(preparation)) return;
    try {
      if (preparation.filled < preparation.file.bytes) {
        this.#fill(preparation);
        if (preparation.provided !== null) this.#progressed();
        this.#timers.soon(() => this.#slice(preparation));
        return;
      }
      preparation.syncing = true;
      preparation.file.handle.syncAsync((error) => this.#prepared(preparation, error));
    } catch (error) {
      this.#failed(preparation, error);
    }
  }

  #prepared(preparation: Preparation, error: FileError | null, isListed = false): void {
    const { file, provided } = preparation;
    preparation.syncing = false;
    if (!this.#isWanted(preparation)) {
      // The file was taken or the pool closed meanwhile. `#finishNow` does its own sync.
      if (this.#closed) file.handle.close();
      return;
    }
    if (provided !== null) this.#progressed();
    if (error === null && !isListed && this.isSlow && this.#folder.syncFolderAsync) {
      this.#folder.syncFolderAsync((failure) => this.#prepared(preparation, failure, true));
      return;
    }
    try {
      if (error !== null) throw error;
      if (!isListed) this.#folder.syncFolder();
    } catch (failure) {
      this.#failed(preparation, failure);
      return;
    }
    this.#forget(preparation);
    if (provided === null) this.#spares.push(file);
    else provided(null, file);
  }

  /** The error is reported only if a batch is waiting for the file. */
  #failed(preparation: Preparation, error: unknown): void {
    this.#abandon(preparation);
    if (!(error instanceof FileError)) throw error;
    preparation.provided?.(error, null);
  }

  #finishNow(preparation: Preparation): SegmentFile {
    this.#forget(preparation);
    try {
      while (preparation.filled < preparation.file.bytes) this.#fill(preparation);
      preparation.file.handle.sync();
      this.#folder.syncFolder();
      return preparation.file;
    } catch (error) {
      this.#abandon(preparation);
      throw error;
    }
  }

  #abandon(preparation: Preparation): void {
    this.#forget(preparation);
    try {
      this.discard(preparation.file);
    } catch {
      // The disk is already failing. The file has no records, and the next open cleans it up.
    }
  }

  #numberOf(name: string): number | null {
    if (!isLogFile(name)) return null;
    const digits = name.slice('log-'.length, -'.seg'.length);
    return /^[0-9]{1,15}$/.test(digits) ? Number(digits) : null;
  }
}
