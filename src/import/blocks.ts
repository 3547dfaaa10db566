/** How many rows and bytes a block has. Rows are encoded once, where they are read, as the state machine binds them. */

import { ByteWriter } from '../wire/bytes.ts';
import { GROUP_ROWS } from '../wire/import-steps.ts';
import { writeValue } from '../wire/value.ts';
import type { SourceRows, SourceStatement } from './source.ts';

/** From half of it on a block ends with a whole group of rows. */
const BLOCK_BYTES = 28 * 1024;
const BLOCK_ROWS = 16 * GROUP_ROWS;

/** Whose rows they are. */
export interface RowsHead {
  readonly table: string;
  /** None: all of the table. `stored`: as a SQLite file has them, behind the rowid if there is one. */
  readonly columns: readonly string[] | 'stored';
  /** Position in `CONFLICTS`. */
  readonly conflict: number;
  /** See `SourceRows`. */
  readonly hasGenerated?: boolean;
}

/** Encoded rows of equal width. */
export interface RowBlock extends RowsHead {
  readonly kind: 'block';
  readonly width: number;
  readonly count: number;
  readonly bytes: Uint8Array;
  /** Its largest row. */
  readonly largest: { readonly bytes: number; readonly line: number };
}

/** What an import goes through. */
export type Part = SourceStatement | RowBlock;

/** Gathers rows into blocks. The values of a row are written to `out`, between `beginRow` and `endRow`. */
export class Blocks {
  readonly out: ByteWriter = new ByteWriter(2 * BLOCK_BYTES);
  #ready: RowBlock[] = [];
  #head: RowsHead | null = null;
  #width = 0;
  #count = 0;
  #largest = { bytes: 0, line: 0 };
  /** Behind the last whole row. */
  #end = 0;
  #line = 0;

  /** Whether `take` has something. */
  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  /** Forgets a row that was begun and not ended. */
  beginRow(line: number): void {
    const { out } = this;
    out.length = this.#end;
    out.uint(line);
    this.#line = line;
  }

  /** Rows go on in one block while `head` is the same object. */
  endRow(head: RowsHead, width: number): void {
    const { out } = this;
    if (head !== this.#head || width !== this.#width) this.#seal();
    this.#head = head;
    this.#width = width;
    const bytes = out.length - this.#end;
    if (bytes > this.#largest.bytes) this.#largest = { bytes, line: this.#line };
    this.#end = out.length;
    const most = ++this.#count % GROUP_ROWS === 0 ? BLOCK_BYTES / 2 : BLOCK_BYTES;
    if (this.#count === BLOCK_ROWS || out.length >= most) this.#seal();
  }

  /** The blocks that are full. */
  take(): RowBlock[] {
    return this.#ready.splice(0);
  }

  /** All that were not taken. */
  finish(): RowBlock[] {
    this.#seal();
    return this.take();
  }

  #seal(): void {
    if (this.#count === 0) return;
    const { out } = this;
    const bytes = out.bytes.slice(0, this.#end);
    this.#ready.push({
      kind: 'block',
      ...this.#head!,
      width: this.#width,
      count: this.#count,
      bytes,
      largest: this.#largest,
    });
    out.bytes.copyWithin(0, this.#end, out.length);
    out.length -= this.#end;
    this.#end = 0;
    this.#count = 0;
    this.#largest = { bytes: 0, line: 0 };
  }
}

/** Rows of values as blocks. */
export function blocksOf({
  table,
  columns,
  hasGenerated = false,
  rows,
  lines,
}: SourceRows): RowBlock[] {
  const blocks = new Blocks();
  const head = { table, columns: columns ?? [], conflict: 0, hasGenerated };
  for (const [at, row] of rows.entries()) {
    blocks.beginRow(lines[at] ?? 0);
    for (const value of row) writeValue(blocks.out, value);
    blocks.endRow(head, row.length);
  }
  return blocks.finish();
}
