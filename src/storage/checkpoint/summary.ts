/**
 * The summary of a checkpoint's data file. It lets a reader verify the file's metadata, and find
 * and verify a part of its page index, without reading the manifest's much larger blocks.
 *
 * Format 1, little-endian: per piece of the index, u32 first page and u32 CRC-32C; u32 CRC-32C of
 * the sections; u32 magic `QLS1`; u32 CRC-32C of all the above and of the file's directory.
 *
 * It lies between the sections and the directory. Nothing points to it, so releases that do not
 * know it skip it. Their own files have none.
 */

import { crc32c } from '../../util/crc32c.ts';
import { ByteReader, ByteWriter } from '../../wire/bytes.ts';

const MAGIC = 0x31534c51;

/** Bytes of the index per piece: the entries of 256 pages. */
export const PIECE_BYTES = 4096;

export interface Summary {
  /** Two words per piece of the index: its first page and its checksum. */
  readonly pieces: Uint32Array;
  readonly sectionsChecksum: number;
}

export function summaryBytes(indexBytes: number): number {
  return 8 * Math.ceil(indexBytes / PIECE_BYTES) + 12;
}

/** Appends the words of `Summary.pieces` for a part of the index that starts with a piece. */
export function addPieces(pieces: number[], index: Uint8Array): void {
  for (let at = 0; at < index.length; at += PIECE_BYTES) {
    const piece = index.subarray(at, at + PIECE_BYTES);
    pieces.push(new ByteReader(piece).u32(), crc32c(piece));
  }
}

export function encodeSummary(summary: Summary, directory: Uint8Array): Uint8Array {
  const out = new ByteWriter(summary.pieces.byteLength + 12);
  for (const word of summary.pieces) out.u32(word);
  out.u32(summary.sectionsChecksum);
  out.u32(MAGIC);
  out.u32(crc32c(directory, 0, directory.length, crc32c(out.view())));
  return out.take();
}

/** Returns null unless `bytes` are a summary, and both they and `directory` are intact. */
export function decodeSummary(bytes: Uint8Array, directory: Uint8Array): Summary | null {
  const input = new ByteReader(bytes);
  const pieces = new Uint32Array((bytes.length - 12) / 4);
  for (let i = 0; i < pieces.length; i++) pieces[i] = input.u32();
  const sectionsChecksum = input.u32();
  const checksum = crc32c(directory, 0, directory.length, crc32c(bytes, 0, bytes.length - 4));
  return input.u32() === MAGIC && input.u32() === checksum ? { pieces, sectionsChecksum } : null;
}

/** The number of pieces whose first page is at most `page`. */
export function piecesUpTo(pieces: Uint32Array, page: number): number {
  let low = 0;
  let high = pieces.length / 2;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (pieces[2 * middle]! <= page) low = middle + 1;
    else high = middle;
  }
  return low;
}
