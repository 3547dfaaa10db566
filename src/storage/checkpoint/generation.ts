/**
 * Format of a checkpoint's data file. Each file is one generation: a base, or the delta since the
 * previous one.
 *
 *     pages      images of `PAGE_SIZE` bytes, ascending by number; all-zero pages have none
 *     index      per page, 16 bytes: u32 page, u32 image + 1 (0: all zero), i32 hash low, i32 hash
 *     high
 *     sections   per pair: uint key length, key, uint value length + 1 (0: deleted), value
 *     directory  offsets of the above, see `writeDirectory`
 *     tail       16 bytes: u53 offset and u32 length of the directory, u32 magic `QLGN`
 *
 * The manifest holds the checksums, one per block.
 */
import { isZeroPage, PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { FileFolder, FileHandle } from '../../platform/files.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import { QuorliteError } from '../../wire/error.ts';
import type { SectionDelta } from '../contract.ts';
import { corruptFile, readFully } from '../file-io.ts';
import {
  CHECKPOINT_BLOCK_BYTES,
  INDEX_PAGES_PER_READ,
  SECTION_ENTRIES_PER_SLICE,
} from '../limits.ts';
import { BlockCursor, BlockReader, BlockWriter } from './block-file.ts';
import { blockCount, type GenerationFile } from './manifest.ts';

const MAGIC = 0x4e474c51;
const TAIL_BYTES = 16;
const INDEX_ENTRY_BYTES = 16;
const INDEX_WORDS = 4;

export interface SourcePage {
  readonly page: number;
  /** Null for an all-zero page. Valid until the iterator advances. */
  readonly bytes: Uint8Array | null;
  readonly hashLo: number;
  readonly hashHi: number;
}

/** The input for writing a generation. It is iterated once. */
export interface GenerationSource {
  /** Pages of the whole database. */
  readonly pageCount: number;
  /** Pages in ascending order. */
  pages(): Iterable<SourcePage>;
  readonly sections: Iterable<SectionDelta>;
}

/** An entry of a generation's page index. */
export interface IndexedPage {
  readonly page: number;
  /** Position among the images, or -1 for an all-zero page. */
  readonly image: number;
  readonly hashLo: number;
  readonly hashHi: number;
}

interface SectionRange {
  readonly name: string;
  readonly offset: number;
  readonly bytes: number;
}

interface Directory {
  readonly pageCount: number;
  readonly indexOffset: number;
  readonly indexCount: number;
  readonly sections: readonly SectionRange[];
}

/**
 * Writes a generation, yielding after each slice of work. Returns its manifest entry. Does not
 * sync.
 */
export function* writeGeneration(
  handle: FileHandle,
  name: string,
  source: GenerationSource,
): Generator<void, GenerationFile> {
  const out = new BlockWriter(handle);
  const index = new ByteWriter(4096);
  let images = 0;
  let seen = out.written;
  let entries = 0;
  for (const { page, bytes: given, hashLo, hashHi } of source.pages()) {
    // SQLite overwrites freed pages with zeros, so omitting them makes free pages cost no disk space.
    const bytes = given !== null && (hashLo | hashHi) === 0 && isZeroPage(given) ? null : given;
    index.u32(page);
    index.u32(bytes === null ? 0 : ++images);
    index.u32(hashLo >>> 0);
    index.u32(hashHi >>> 0);
    if (bytes !== null) out.append(bytes);
    if (out.written === seen && ++entries % SECTION_ENTRIES_PER_SLICE !== 0) continue;
    seen = out.written;
    yield;
  }
  const indexOffset = out.length;
  for (let at = 0; at < index.length; at += CHECKPOINT_BLOCK_BYTES) {
    out.append(index.view().subarray(at, at + CHECKPOINT_BLOCK_BYTES));
    yield;
  }
  const sections: SectionRange[] = [];
  for (const section of source.sections) {
    const offset = out.length;
    yield* writeSection(out, section);
    sections.push({ name: section.section, offset, bytes: out.length - offset });
  }
  const { pageCount } = source;
  const indexCount = index.length / INDEX_ENTRY_BYTES;
  writeDirectory(out, { pageCount, indexOffset, indexCount, sections });
  return out.finish(name);
}

function* writeSection(out: BlockWriter, section: SectionDelta): Generator<void, void> {
  const pair = new ByteWriter(256);
  let count = 0;
  let seen = out.written;
  for (const [key, value] of section.entries()) {
    pair.length = 0;
    pair.blob(key);
    pair.uint(value === null ? 0 : value.length + 1);
    out.append(pair.view());
    if (value !== null) out.append(value);
    if (out.written === seen && ++count % SECTION_ENTRIES_PER_SLICE !== 0) continue;
    seen = out.written;
    yield;
  }
}

function writeDirectory(out: BlockWriter, directory: Directory): void {
  const bytes = new ByteWriter();
  bytes.uint(directory.pageCount);
  bytes.uint(directory.indexOffset);
  bytes.uint(directory.indexCount);
  bytes.uint(directory.sections.length);
  for (const section of directory.sections) {
    bytes.text(section.name);
    bytes.uint(section.offset);
    bytes.uint(section.bytes);
  }
  const { length } = bytes;
  bytes.u53(out.length);
  bytes.u32(length);
  bytes.u32(MAGIC);
  out.append(bytes.view());
}

/** Opens all files, or none. Throws `CORRUPT` or `FileError`. */
export function openGenerations(
  folder: FileFolder,
  files: readonly GenerationFile[],
  check: boolean,
  nameOf: (file: GenerationFile) => string = ({ name }) => name,
): GenerationReader[] {
  const readers: GenerationReader[] = [];
  try {
    for (const file of files) {
      readers.push(new GenerationReader(folder, file, check, nameOf(file)));
    }
    return readers;
  } catch (error) {
    for (const reader of readers) reader.close();
    throw error;
  }
}

export class GenerationReader {
  readonly file: GenerationFile;
  readonly #handle: FileHandle;
  readonly #reader: BlockReader;
  readonly #label: string;
  readonly #check: boolean;
  readonly #directory: Directory;

  /**
   * Opens `file`, stored under `name`. Throws `CORRUPT` if it is incomplete. With `check`, blocks
   * are verified as they are read.
   */
  constructor(folder: FileFolder, file: GenerationFile, check: boolean, name: string = file.name) {
    this.file = file;
    this.#check = check;
    this.#label = `${folder.label}/${name}`;
    this.#handle = folder.open(name, { create: false });
    try {
      const size = this.#handle.size();
      if (size !== file.bytes) {
        throw corruptFile(this.#label, size, `the file should have ${file.bytes} bytes`);
      }
      this.#reader = new BlockReader(this.#handle, file, this.#label, check);
      this.#directory = this.#readDirectory();
    } catch (error) {
      this.#handle.close();
      throw error;
    }
  }

  /** Verifies the file against the manifest, one block per step. Throws `CORRUPT`. */
  *checks(from: number = 0): Generator<void, void> {
    const reader = new BlockReader(this.#handle, this.file, this.#label, true);
    const first = Math.floor(from / CHECKPOINT_BLOCK_BYTES);
    for (let block = first; block < blockCount(this.file.bytes); block++) {
      reader.block(block);
      yield;
    }
  }

  /**
   * Verifies everything except the page images, which readers can check against the hashes in the
   * index.
   */
  *checksOfIndex(): Generator<void, void> {
    yield* this.checks(this.#directory.indexOffset);
  }

  /** Pages of the whole database when this generation was written. */
  get pageCount(): number {
    return this.#directory.pageCount;
  }

  /** Size of the page images, which precede the index. */
  get imageBytes(): number {
    return this.#directory.indexOffset;
  }

  /** The raw index. Per page: page number, image + 1, and the two halves of the hash. */
  index(): Int32Array {
    const { indexOffset, indexCount } = this.#directory;
    const words = new Int32Array((indexCount * INDEX_ENTRY_BYTES) / 4);
    this.#reader.read(new Uint8Array(words.buffer), indexOffset);
    return words;
  }

  /** Iterates the index in ascending order. It may be large, so it is read in chunks. */
  *pages(): IterableIterator<IndexedPage> {
    const { indexOffset, indexCount } = this.#directory;
    // A separate reader avoids evicting the block that `readImage` has cached.
    const reader = new BlockReader(this.#handle, this.file, this.#label, this.#check);
    const piece = new Int32Array(Math.min(indexCount, INDEX_PAGES_PER_READ) * INDEX_WORDS);
    for (let done = 0; done < indexCount; ) {
      const index = piece.subarray(0, (indexCount - done) * INDEX_WORDS);
      const bytes = new Uint8Array(index.buffer, 0, index.byteLength);
      reader.read(bytes, indexOffset + done * INDEX_ENTRY_BYTES);
      for (let at = 0; at < index.length; at += INDEX_WORDS, done++) {
        yield {
          page: index[at]! >>> 0,
          image: index[at + 1]! - 1,
          hashLo: index[at + 2]!,
          hashHi: index[at + 3]!,
        };
      }
    }
  }

  readImage(image: number, out: Uint8Array): void {
    this.#reader.read(out, image * PAGE_SIZE);
  }

  /** Reads only the image, without verifying its block. For random access. */
  readImageInPlace(image: number, out: Uint8Array): void {
    const offset = image * PAGE_SIZE;
    if (readFully(this.#handle, out, offset) < out.length) {
      throw corruptFile(this.#label, offset, 'the file is truncated');
    }
  }

  sections(): string[] {
    return this.#directory.sections.map(({ name }) => name);
  }

  /** Iterates a section's pairs as copies. A null value is a deletion. */
  *entries(section: string): IterableIterator<[Uint8Array, Uint8Array | null]> {
    for (const { name, offset, bytes } of this.#directory.sections) {
      if (name !== section) continue;
      const cursor = new BlockCursor(this.#reader, offset, offset + bytes);
      while (!cursor.done) {
        const key = cursor.raw(cursor.uint());
        const length = cursor.uint();
        yield [key, length === 0 ? null : cursor.raw(length - 1)];
      }
    }
  }

  close(): void {
    this.#handle.close();
  }

  #readDirectory(): Directory {
    const { bytes } = this.file;
    if (bytes < TAIL_BYTES)
      throw corruptFile(this.#label, 0, 'the file is too small for a checkpoint');
    const tail = new Uint8Array(TAIL_BYTES);
    this.#reader.read(tail, bytes - TAIL_BYTES);
    const input = new ByteReader(tail);
    try {
      const offset = input.u53();
      const length = input.u32();
      if (input.u32() !== MAGIC || offset + length + TAIL_BYTES !== bytes) throw this.#malformed();
      const content = new Uint8Array(length);
      this.#reader.read(content, offset);
      return this.#parseDirectory(new ByteReader(content), offset);
    } catch (error) {
      if (error instanceof QuorliteError && error.code === 'BAD_REQUEST') throw this.#malformed();
      throw error;
    }
  }

  #parseDirectory(input: ByteReader, end: number): Directory {
    const pageCount = input.uint();
    const indexOffset = input.uint();
    const indexCount = input.uint();
    if (indexOffset + indexCount * INDEX_ENTRY_BYTES > end) throw this.#malformed();
    const sections: SectionRange[] = [];
    for (let left = input.uint(); left > 0; left--) {
      const place = { name: input.text(), offset: input.uint(), bytes: input.uint() };
      if (place.offset + place.bytes > end) throw this.#malformed();
      sections.push(place);
    }
    input.finish();
    return { pageCount, indexOffset, indexCount, sections };
  }

  #malformed(): QuorliteError {
    return corruptFile(this.#label, this.file.bytes - TAIL_BYTES, 'not a checkpoint file');
  }
}
