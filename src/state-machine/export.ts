/** The database as a plain SQLite file: the pages of one moment, in order. */

import type { Engine } from '../../wasm/engine.ts';
import { createMemoryPageStore } from '../../wasm/page-store/memory.ts';
import type { PageStore, Pin } from '../../wasm/page-store.ts';
import type { LogIndex } from '../wire/entry.ts';
import { isCrash } from './database/errors.ts';
import type { ReaderPool } from './reads/pool.ts';
import { lost, readError } from './reads/read-errors.ts';

/** An open export; see `StateMachine.openExport`. */
export interface DatabaseExport {
  index: LogIndex;
  bytes: number;
  read(maxBytes: number): Uint8Array | null;
  close(): void;
  /** Throws when whoever opened it may read no more. */
  check?(): void;
  /** What other formats are made with: the pages, readers that see the same in this turn of the loop, their engine. */
  pin: Pin;
  readers: Pick<ReaderPool, 'take'>;
  engine: Engine;
  /** Handed over, not imported: code that a page loads late would cut its first scripts into more parts. */
  createStore: typeof createMemoryPageStore;
  /** What a reader threw, in public terms. */
  explain(error: unknown): unknown;
}

/** Pins the database as it is at `index`; a restore may have staged pages behind its `pageCount`. */
export function exportDatabase(
  store: PageStore,
  index: LogIndex,
  readers: ReaderPool,
  engine: Engine,
  pageCount: number = store.pageCount,
): DatabaseExport {
  const pin = store.pin();
  const { pageSize } = store;
  let next = 1;
  let open = true;
  return {
    index,
    pin,
    readers,
    engine,
    createStore: createMemoryPageStore,
    explain: (error) => (isCrash(error) ? lost(error) : readError(error)),
    bytes: pageCount * pageSize,
    read(maxBytes: number): Uint8Array | null {
      const pages = Math.min(Math.max(1, Math.floor(maxBytes / pageSize)), pageCount + 1 - next);
      if (!open || pages <= 0) return null;
      const bytes = new Uint8Array(pages * pageSize);
      for (let i = 0; i < pages; i++, next++) {
        const page = pin.page(next);
        if (page !== null) bytes.set(page, i * pageSize);
      }
      return bytes;
    },
    close(): void {
      if (open) pin.release();
      open = false;
    },
  };
}
