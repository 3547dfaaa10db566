/**
 * The page store of a thread that applies a log entry. Writes are sent in batches to the owner,
 * which publishes all or none of them. The thread sees its own writes.
 */
import type { PageNumber } from '../page-store.ts';
import { SLOT_PAGES } from './protocol.ts';
import { RemotePages, type RequestPages } from './remote-pages.ts';
import type { Sleeper } from './sleep.ts';
import type { WriteBatch } from './write-batch.ts';

export interface WriteSender {
  /** Returns the next batch. Blocks while the ring is full. */
  open(): WriteBatch;
  /** Submits the last opened batch, which holds `count` pages. */
  written(count: number): void;
  truncated(pages: number): void;
  aborted(): void;
}

export class WrittenPages extends RemotePages {
  readonly #sender: WriteSender;
  #batch: WriteBatch | null = null;
  /** The number of pages in `#batch`. */
  #gathered = 0;
  /** The pages that the open transaction has written, or null outside a transaction. */
  #pending: Set<PageNumber> | null = null;
  /** The page count before that transaction. */
  #pageCount = 0;

  constructor(
    slot: SharedArrayBuffer,
    sleeper: Sleeper,
    ask: RequestPages,
    cachePages: number,
    sender: WriteSender,
  ) {
    super(slot, sleeper, ask, cachePages);
    this.#sender = sender;
  }

  override switchTo(epoch: number, pageCount: number, stale: Int32Array | null): void {
    super.switchTo(epoch, pageCount, stale);
    this.#batch = null;
    this.#gathered = 0;
  }

  /** Always reads the open transaction's view, because this store has no other readers. */
  override read(_epoch: number, offset: number, out: Uint8Array): boolean {
    return super.read(this.epoch, offset, out);
  }

  override write(page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number): void {
    this.#begin().add(page);
    this.cache(page, bytes);
    if (page > this.pageCount) this.pageCount = page;
    this.#batch ??= this.#sender.open();
    this.#batch.put(this.#gathered++, page, bytes, hashLo, hashHi);
    if (this.#gathered === SLOT_PAGES) this.flush();
  }

  /** Sends the current batch. It must precede any page request or other message to the owner. */
  flush(): void {
    const count = this.#gathered;
    if (count === 0) return;
    this.#gathered = 0;
    this.#batch = null;
    this.#sender.written(count);
  }

  override truncate(pages: number): void {
    const pending = this.#begin();
    for (let page = pages + 1; page <= this.pageCount; page++) {
      this.evict(page);
      pending.add(page);
    }
    this.pageCount = pages;
    this.flush();
    this.#sender.truncated(pages);
  }

  override commit(): void {
    if (this.#pending === null) return;
    this.flush();
    this.#pending = null;
    this.epoch++;
  }

  override abort(): void {
    if (this.#pending === null) return;
    this.#gathered = 0;
    for (const page of this.#pending) this.evict(page);
    this.#pending = null;
    this.pageCount = this.#pageCount;
    this.#sender.aborted();
  }

  #begin(): Set<PageNumber> {
    if (this.#pending !== null) return this.#pending;
    this.#pageCount = this.pageCount;
    this.#pending = new Set();
    return this.#pending;
  }
}
