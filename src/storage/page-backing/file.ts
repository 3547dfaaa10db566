/**
 * A scratch file for database pages that are evicted from memory. It is emptied on open and removed
 * on close.
 */
import { PAGE_SIZE, type PageBacking } from '../../../wasm/page-store.ts';
import { FileError, type FileFolder, type FileHandle } from '../../platform/files.ts';
import { discardFile, guardFiles, readFully, unlessFileError, writeFully } from '../file-io.ts';
import { GATHER_PAGES, SCRATCH_FILE } from '../limits.ts';

/**
 * Opens the backing in `folder`, whose lock the caller holds. Throws `STORAGE_FAILED`.
 *
 * @example
 * const backing = openFileBacking(folder);
 */
export function openFileBacking(folder: FileFolder, name: string = SCRATCH_FILE): PageBacking {
  return guardFiles(`${folder.label}/${name}`, () => {
    const handle = folder.open(name, { create: true });
    handle.truncate(0);
    return new FileBacking(folder, name, handle);
  });
}

/** Removes the scratch file, for example after a crash. Failures are ignored. */
export function removeFileBacking(folder: FileFolder, name: string = SCRATCH_FILE): void {
  discardFile(folder, name);
}

class FileBacking implements PageBacking {
  readonly #folder: FileFolder;
  readonly #name: string;
  readonly #handle: FileHandle;
  readonly #label: string;
  /** Combines pages with consecutive slots into one write. */
  readonly #gather: Uint8Array = new Uint8Array(GATHER_PAGES * PAGE_SIZE);

  constructor(folder: FileFolder, name: string, handle: FileHandle) {
    this.#folder = folder;
    this.#name = name;
    this.#handle = handle;
    this.#label = `${folder.label}/${name}`;
  }

  read(place: number, out: Uint8Array): void {
    guardFiles(this.#label, () => {
      const count = readFully(this.#handle, out, place * PAGE_SIZE);
      if (count < out.length) throw new FileError('io', `there is no page in slot ${place}`);
    });
  }

  write(places: Int32Array, pages: readonly Uint8Array[], count: number): void {
    guardFiles(this.#label, () => {
      for (let from = 0; from < count;) {
        const length = runLength(places, from, count);
        writeFully(this.#handle, this.#joined(pages, from, length), places[from]! * PAGE_SIZE);
        from += length;
      }
    });
  }

  truncate(places: number): void {
    guardFiles(this.#label, () => this.#handle.truncate(places * PAGE_SIZE));
  }

  close(): void {
    unlessFileError(() => {
      // Frees the space now, even on file systems that delay the deletion.
      this.#handle.truncate(0);
      this.#handle.close();
    });
    removeFileBacking(this.#folder, this.#name);
  }

  #joined(pages: readonly Uint8Array[], from: number, length: number): Uint8Array {
    if (length === 1) return pages[from]!;
    for (let i = 0; i < length; i++) this.#gather.set(pages[from + i]!, i * PAGE_SIZE);
    return this.#gather.subarray(0, length * PAGE_SIZE);
  }
}

/** Number of consecutive slots starting at `from`, limited to one write. */
function runLength(places: Int32Array, from: number, count: number): number {
  const most = Math.min(count - from, GATHER_PAGES);
  let length = 1;
  while (length < most && places[from + length] === places[from]! + length) length++;
  return length;
}
