/** A page table maps the pages of one database to pages of the shared store, and has their hashes. */
import type { HashHalves, PageNumber } from '../../page-store.ts';

export const CHUNK_PAGES = 64;
/** Words per page: its number in the store (0 if it is all zero), and the halves of its hash in the database. */
export const PAGE_WORDS = 3;
export const CHUNK_WORDS: number = CHUNK_PAGES * PAGE_WORDS;

/**
 * The part of a table for `CHUNK_PAGES` consecutive pages. A commit replaces it instead of changing it, so forks, pins
 * and checkpoints share it.
 */
export type Chunk = Int32Array;

export const EMPTY_CHUNK: Chunk = new Int32Array(CHUNK_WORDS);

const SPARE_CHUNKS = 8;

/** Reuses the memory of replaced chunks. Allocating a typed array would take an eighth of a small commit. */
export class ChunkPool {
  /** A chunk that was committed in an earlier generation may be shared, and must not be recycled. */
  generation = 0;
  readonly #spares: Chunk[] = [];

  /** Must be called before a fork or a checkpoint takes references to committed chunks. */
  share(): void {
    this.generation++;
  }

  copy(chunk: Chunk): Chunk {
    const spare = this.#spares.pop();
    spare?.set(chunk);
    return spare ?? chunk.slice();
  }

  recycle(chunk: Chunk): void {
    if (chunk !== EMPTY_CHUNK && this.#spares.length < SPARE_CHUNKS) this.#spares.push(chunk);
  }
}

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
