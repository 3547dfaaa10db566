/**
 * The checkpoint section of all page tables. It exists from the first database besides `main` on, and differs between
 * replicas. A key is a u53 of the database and the chunk's number. A value is a version byte, the number of pages in the
 * chunk, and for each page its number in the store (uint) and its hash (two u32).
 */
import {
  CHUNK_PAGES,
  type Chunk,
  EMPTY_CHUNK,
  PAGE_WORDS,
  type PageTable,
} from '../../../wasm/page-store/volumes/page-table.ts';
import type { ChunkListener } from '../../../wasm/page-store/volumes/volume.ts';
import { ByteReader, type ByteWriter, malformed } from '../../wire/bytes.ts';
import type { DatabaseId } from '../../wire/databases.ts';
import { MapSection, requireFormat, type SectionPair, type StateModule } from '../state-module.ts';

const TABLE_VERSION = 1;
/** Exceeds the number of chunks in a table. It is odd, so that small databases spread over the map's shards. */
const KEYS_PER_DATABASE = 2 ** 25 + 1;

interface StoredChunk {
  readonly chunk: Chunk;
  readonly pages: number;
}

export class PageTables extends MapSection<number, StoredChunk> implements StateModule {
  readonly section = 'page-tables';

  /** Records the committed chunks of a database. */
  listenerOf(id: DatabaseId): ChunkListener {
    return (number, chunk, pageCount) => {
      const key = id * KEYS_PER_DATABASE + number;
      const pages = Math.min(CHUNK_PAGES, pageCount - number * CHUNK_PAGES);
      if (chunk === undefined) this.map.delete(key);
      else this.map.set(key, { chunk, pages });
    };
  }

  tableOf(id: DatabaseId): PageTable {
    const chunks: Chunk[] = [];
    for (let pageCount = 0; ;) {
      const stored = this.map.get(id * KEYS_PER_DATABASE + chunks.length);
      if (stored === undefined) return { chunks, pageCount };
      chunks.push(stored.chunk);
      pageCount += stored.pages;
    }
  }

  restore(pairs: Iterable<SectionPair>): void {
    for (const [key, value] of pairs) {
      const input = new ByteReader(value);
      requireFormat(input.u8(), TABLE_VERSION, 'a page table');
      const pages = input.u8();
      if (pages > CHUNK_PAGES) throw malformed('a page table');
      const chunk = EMPTY_CHUNK.slice();
      for (let at = 0; at < pages * PAGE_WORDS; at += PAGE_WORDS) {
        chunk[at] = input.uint();
        chunk[at + 1] = input.u32();
        chunk[at + 2] = input.u32();
      }
      this.map.set(new ByteReader(key).u53(), { chunk, pages });
    }
  }

  protected write(out: ByteWriter, { chunk, pages }: StoredChunk): void {
    out.u8(TABLE_VERSION);
    out.u8(pages);
    for (let at = 0; at < pages * PAGE_WORDS; at += PAGE_WORDS) {
      out.uint(chunk[at]!);
      out.u32(chunk[at + 1]! >>> 0);
      out.u32(chunk[at + 2]! >>> 0);
    }
  }
}
