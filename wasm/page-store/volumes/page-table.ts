/** A page table maps the pages of one database to pages of the shared store, and has their hashes. */
import type { HashHalves, PageNumber } from '../../page-store.ts';

export const CHUNK_PAGES = 64;
/** Words per page: its number in the store (0 if it is all zero), and the halves of its hash in the database. */
export const PAGE_WORDS = 3;
export const CHUNK_WORDS: number = CHUNK_PAGES * PAGE_WORDS;

/**
 * The part of a table for `CHUNK_PAGES` consecutive pages. It never changes once committed, so forks, pins and
 * checkpoints share it.
 */
export type Chunk = Int32Array;

export const EMPTY_CHUNK: Chunk = new Int32Array(CHUNK_WORDS);

export interface PageTable {
  readonly pageCount: number;
  readonly chunks: readonly Chunk[];
}

export function chunkOf(page: PageNumber): number {
  return ((page - 1) / CHUNK_PAGES) | 0;
}

/** The position of a page's first word in its chunk. */
export function wordOf(page: PageNumber): number {
  return ((page - 1) % CHUNK_PAGES) * PAGE_WORDS;
}

export function hashIn(chunk: Chunk, page: PageNumber): HashHalves {
  return { lo: chunk[wordOf(page) + 1]!, hi: chunk[wordOf(page) + 2]! };
}
