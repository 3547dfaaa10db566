/**
 * Format of a checkpoint's data file. Each file is one generation: a base, or the delta since the
 * previous one.
 *
 *     pages      images of `PAGE_SIZE` bytes, ascending by number; all-zero pages have none
 *     index      per page, 16 bytes: u32 page, u32 image + 1 (0: all zero), i32 hash low, i32 hash
 *     high
 *     sections   per pair: uint key length, key, uint value length + 1 (0: deleted), value
 *     summary    optional checksums of the index and the sections, see `summary.ts`
 *     directory  offsets of the index and the sections, see `encodeDirectory`
 *     tail       16 bytes: u53 offset and u32 length of the directory, u32 magic `QLGN`
 *
 * The manifest holds the checksums, one per block.
 */
import { isZeroPage, PAGE_SIZE } from '../../../wasm/page-store.ts';
import type { FileFolder, FileHandle } from '../../platform/files.ts';
import { crc32c } from '../../util/crc32c.ts';
import { QuorliteError } from '../../util/error.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';
import type { SectionDelta } from '../contract.ts';
import { corruptFile, readFully } from '../file-io.ts';
import {
  CHECKPOINT_BLOCK_BYTES,
  INDEX_PAGES_PER_READ,
  SECTION_ENTRIES_PER_SLICE,
} from '../limits.ts';
import { BlockCursor, BlockReader, BlockWriter } from './block-file.ts';
import { blockCount, type GenerationFile } from './manifest.ts';
import {
  addPieces,
  decodeSummary,
  encodeSummary,
  PIECE_BYTES,
  piecesUpTo,
  type Summary,
  summaryBytes,
} from './summary.ts';

const MAGIC = 0x4e474c51;
const TAIL_BYTES = 16;
const INDEX_ENTRY_BYTES = 16;
const INDEX_WORDS = 4;
/** Size of an unverified read of the directory or the sections, which are usually small. */
const METADATA_READ_BYTES = 4096;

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
  const pieces: number[] = [];
  for (let at = 0; at < index.length; at += CHECKPOINT_BLOCK_BYTES) {
    const part = index.view().subarray(at, at + CHECKPOINT_BLOCK_BYTES);
    out.append(part);
    addPieces(pieces, part);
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
  const directory = encodeDirectory({ pageCount, indexOffset, indexCount, sections });
  const summary = { pieces: Uint32Array.from(pieces), sectionsChecksum: out.sum };
  out.append(encodeSummary(summary, directory));
  const tail = new ByteWriter(TAIL_BYTES);
  tail.u53(out.length);
  tail.u32(directory.length);
  tail.u32(MAGIC);
  out.append(directory);
  out.append(tail.view());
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
    out.appendSummed(pair.view());
    if (value !== null) out.appendSummed(value);
    if (out.written === seen && ++count % SECTION_ENTRIES_PER_SLICE !== 0) continue;
    seen = out.written;
    yield;
  }
}

function encodeDirectory(directory: Directory): Uint8Array {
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
  return bytes.view();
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
  /** Reads the directory and the sections. */
  readonly #metadata: BlockReader;
  readonly #label: string;
  readonly #check: boolean;
  readonly #directory: Directory & { readonly offset: number; readonly bytes: Uint8Array };
  /** `Summary.pieces`, once they are verified. */
  #pieces: Uint32Array | null = null;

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
      this.#metadata = check
        ? this.#reader
        : new BlockReader(this.#handle, file, this.#label, false, METADATA_READ_BYTES);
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

  /**
   * Verifies the directory and the sections. Readers of the index must use `indexOf`, and check
   * the pages against its hashes.
   */
  *checksOfMetadata(): Generator<void, void> {
    const summary = this.#summary();
    const start = this.#indexEnd;
    const end = this.#directory.offset - summaryBytes(start - this.imageBytes);
    let sum = 0;
    for (let at = start; summary !== null && at < end; at += CHECKPOINT_BLOCK_BYTES) {
      const bytes = this.#readRange(at, Math.min(end, at + CHECKPOINT_BLOCK_BYTES));
      sum = crc32c(bytes, 0, bytes.length, sum);
      yield;
    }
    // The manifest's checksums decide whether the summary is absent or something is corrupt.
    if (summary?.sectionsChecksum !== sum) yield* this.checks(start);
  }

  get #indexEnd(): number {
    return this.#directory.indexOffset + this.#directory.indexCount * INDEX_ENTRY_BYTES;
  }

  /** Null if the file has no intact summary. */
  #summary(): Summary | null {
    const { offset, bytes, indexCount } = this.#directory;
    const start = offset - summaryBytes(indexCount * INDEX_ENTRY_BYTES);
    return start < this.#indexEnd ? null : decodeSummary(this.#readRange(start, offset), bytes);
  }

  /** Computes the pieces of a file without a summary, from its whole verified index. */
  #computePieces(): Uint32Array {
    const reader = new BlockReader(this.#handle, this.file, this.#label, true);
    const pieces: number[] = [];
    const buffer = new Uint8Array(PIECE_BYTES);
    for (let at = this.imageBytes; at < this.#indexEnd; at += PIECE_BYTES) {
      const piece = buffer.subarray(0, this.#indexEnd - at);
      reader.read(piece, at);
      addPieces(pieces, piece);
    }
    for (const _ of this.checks(this.#indexEnd));
    return Uint32Array.from(pieces);
  }

  /**
   * The verified part of the raw index that includes all entries of the pages `first` to `last`.
   * Throws `CORRUPT`.
   */
  indexOf(first: number, last: number): Int32Array {
    const pieces = (this.#pieces ??= this.#summary()?.pieces ?? this.#computePieces());
    const from = Math.max(0, piecesUpTo(pieces, first) - 1);
    const to = piecesUpTo(pieces, last);
    const start = this.imageBytes + from * PIECE_BYTES;
    const end = Math.min(this.#indexEnd, this.imageBytes + to * PIECE_BYTES);
    const bytes = this.#readRange(start, end);
    for (let at = 0, piece = from; at < bytes.length; at += PIECE_BYTES, piece++) {
      if (crc32c(bytes.subarray(at, at + PIECE_BYTES)) !== pieces[2 * piece + 1])
        throw corruptFile(this.#label, start + at, 'the page index fails its checksum');
    }
    return new Int32Array(bytes.buffer);
  }

  /** Reads without verifying. */
  #readRange(start: number, end: number): Uint8Array {
    const bytes = new Uint8Array(end - start);
    if (readFully(this.#handle, bytes, start) < bytes.length) {
      throw corruptFile(this.#label, start, 'the file is truncated');
    }
    return bytes;
  }

  /** Verifies the block that contains `offset`. Throws `CORRUPT`. */
  checkAt(offset: number): void {
    this.checks(offset).next();
  }

  /** Pages of the whole database when this generation was written. */
  get pageCount(): number {
    return this.#directory.pageCount;
  }

  /** Size of the page images, which precede the index. */
  get imageBytes(): number {
    return this.#directory.indexOffset;
  }

  /** The raw index, unverified. Per page: page number, image + 1, and the two halves of the hash. */
  index(): Int32Array {
    return new Int32Array(this.#readRange(this.imageBytes, this.#indexEnd).buffer);
  }

  /** Iterates the index in ascending order. It may be large, so it is read in chunks. */
  *pages(): IterableIterator<IndexedPage> {
    const { indexOffset, indexCount } = this.#directory;
    // A separate reader avoids evicting the block that `readImage` has cached.
    const reader = new BlockReader(this.#handle, this.file, this.#label, this.#check);
    const piece = new Int32Array(Math.min(indexCount, INDEX_PAGES_PER_READ) * INDEX_WORDS);
    for (let done = 0; done < indexCount;) {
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
      const cursor = new BlockCursor(this.#metadata, offset, offset + bytes);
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

  #readDirectory(): Directory & { offset: number; bytes: Uint8Array } {
    const { bytes } = this.file;
    if (bytes < TAIL_BYTES)
      throw corruptFile(this.#label, 0, 'the file is too small for a checkpoint');
    const tail = new Uint8Array(TAIL_BYTES);
    this.#metadata.read(tail, bytes - TAIL_BYTES);
    const input = new ByteReader(tail);
    try {
      const offset = input.u53();
      const length = input.u32();
      if (input.u32() !== MAGIC || offset + length + TAIL_BYTES !== bytes) throw this.#malformed();
      const content = new Uint8Array(length);
      this.#metadata.read(content, offset);
      return { ...this.#parseDirectory(new ByteReader(content), offset), offset, bytes: content };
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
