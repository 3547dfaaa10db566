/** Exports the database as a plain SQLite file: the pages of one snapshot, in order. */

import { type Engine, SqlError } from '../../../wasm/engine.ts';
import { emptyFirstPage } from '../../../wasm/file-header.ts';
import type { PageStore, Pin } from '../../../wasm/page-store.ts';
import { VECTOR_INDEXES } from '../../sql/vector-index.ts';
import type { LogIndex } from '../../wire/entry.ts';
import { isCrash } from '../database/errors.ts';
import type { Features } from '../features.ts';
import type { ReaderPool } from './pool.ts';
import { lost, readError } from './read-errors.ts';

/** An open export; see `StateMachine.openExport`. */
export interface DatabaseExport {
  index: LogIndex;
  bytes: number;
  read(maxBytes: number): Uint8Array | null;
  close(): void;
  /** Whether the schema has a vector index, with which other programs could not write to the file. */
  hasVectorIndex: boolean;
  /** The cluster setting, which an export carries. */
  numberBinding: number;
  /** Throws if the caller has lost the right to read. */
  check?(): void;
  /** Calls `job`, which reads the next chunk, when it is this database's turn. Absent for `main`. */
  schedule?: ((job: () => void) => void) | undefined;
  /**
   * For other export formats: the pages, and readers that see the same snapshot during this
   * event-loop tick.
   */
  pin: Pin;
  readers: Pick<ReaderPool, 'take' | 'instant' | 'crashed'>;
  engine: Engine;
  features: Features;
  /** Converts a reader's error to a public one. */
  explain(error: unknown): unknown;
}

/** Pins the database at `index`. The pages after `pageCount` are staged. */
export function exportDatabase(
  store: PageStore,
  index: LogIndex,
  readers: ReaderPool,
  { engine, features }: Pick<DatabaseExport, 'engine' | 'features'>,
  numberBinding: number,
  pageCount: number = store.pageCount,
): DatabaseExport {
  const hasVectorIndex = findsVectorIndex(readers);
  const pin = store.pin('expirable');
  const { pageSize } = store;
  // A file without bytes would look like a failed download.
  const filePages = Math.max(pageCount, 1);
  let next = 1;
  let open = true;
  return {
    index,
    pin,
    readers,
    engine,
    features,
    explain: (error) => (isCrash(error) ? lost(error) : readError(error)),
    hasVectorIndex,
    numberBinding,
    bytes: filePages * pageSize,
    read(maxBytes: number): Uint8Array | null {
      const pages = Math.min(Math.max(1, Math.floor(maxBytes / pageSize)), filePages + 1 - next);
      if (!open || pages <= 0) return null;
      const bytes = new Uint8Array(pages * pageSize);
      for (let i = 0; i < pages; i++, next++) {
        const page = pageCount === 0 ? emptyFirstPage() : pin.page(next);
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

/** False for an unreadable schema: the pages must remain exportable. */
function findsVectorIndex(readers: ReaderPool): boolean {
  try {
    const reader = readers.instant();
    reader.setDeadline(Infinity);
    const statement = reader.prepare(VECTOR_INDEXES)!;
    const found = statement.step();
    statement.reset();
    return found;
  } catch (error) {
    if (isCrash(error)) readers.crashed();
    else if (!(error instanceof SqlError)) throw error;
    return false;
  }
}
