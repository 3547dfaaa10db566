/** The shared-memory ring through which an apply thread sends changed pages to their owner. */
import { PAGE_SIZE, type PageNumber } from '../page-store.ts';

/** The capacity of a batch. */
export const BATCH_PAGES = 64;
/** Header words per page: its number and the two halves of its hash. */
const WORDS = 3;
/** The number of batches that the thread may send ahead of the owner. */
export const WRITES_AHEAD = 4;
/** A batch holds the headers of all its pages, then their contents. */
const BATCH_BYTES = BATCH_PAGES * (4 * WORDS + PAGE_SIZE);
export const OUTBOX_BYTES: number = WRITES_AHEAD * BATCH_BYTES;

export class WriteBatch {
  readonly #words: Int32Array;
  readonly #bytes: Uint8Array;

  /** Batch `number` reuses the memory of batch `number - WRITES_AHEAD`. */
  constructor(outbox: SharedArrayBuffer, number: number) {
    const start = (number % WRITES_AHEAD) * BATCH_BYTES;
    this.#words = new Int32Array(outbox, start, WORDS * BATCH_PAGES);
    this.#bytes = new Uint8Array(outbox, start + this.#words.byteLength, PAGE_SIZE * BATCH_PAGES);
  }

  put(i: number, page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number): void {
    const at = WORDS * i;
    this.#words[at] = page;
    this.#words[at + 1] = hashLo;
    this.#words[at + 2] = hashHi;
    this.#bytes.set(bytes, PAGE_SIZE * i);
  }

  /** Passes the first `count` pages to `write`. */
  take(
    count: number,
    write: (page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number) => void,
  ): void {
    for (let i = 0; i < count; i++) {
      const at = WORDS * i;
      const bytes = this.#bytes.subarray(PAGE_SIZE * i, PAGE_SIZE * (i + 1));
      write(this.#words[at]!, bytes, this.#words[at + 1]!, this.#words[at + 2]!);
    }
  }
}
