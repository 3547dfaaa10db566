/**
 * The page store of a thread that applies a log entry. Writes are sent in batches to the owner,
 * which publishes all or none of them. The thread sees its own writes.
 */
import { assert } from '../../src/util/assert.ts';
import type { PageNumber } from '../page-store.ts';
import { SLOT_PAGES } from './protocol.ts';
import { RemotePages, type RequestPages } from './remote-pages.ts';
import type { Sleeper } from './sleep.ts';
import { BATCH_PAGES, type WriteBatch } from './write-batch.ts';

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
  #isOpen = false;
  /** The page count before the open transaction. */
  #pageCount = 0;
  /** The owner's epoch, which a commit advances only when the entry is done. */
  #ownerEpoch = 0;
  /** The pages before the open transaction, which a spilling writer reads to roll back. */
  #committed: RemotePages | null = null;
  readonly #openCommitted: () => RemotePages;

  constructor(
    slot: SharedArrayBuffer,
    sleeper: Sleeper,
    ask: RequestPages,
    cachePages: number,
    sender: WriteSender,
  ) {
    super(slot, sleeper, ask, cachePages);
    this.#sender = sender;
    const askCommitted: RequestPages = (first, count) => ask(first, count, true);
    this.#openCommitted = () => new RemotePages(slot, sleeper, askCommitted, 2 * SLOT_PAGES);
  }

  override switchTo(epoch: number, pageCount: number, stale: Int32Array | null): void {
    super.switchTo(epoch, pageCount, stale);
    this.#ownerEpoch = epoch;
    this.#isOpen = false;
    this.#batch = null;
    this.#gathered = 0;
  }

  /** Any finite `epoch` means the newest commit. */
  override read(epoch: number, offset: number, out: Uint8Array): boolean {
    if (epoch === Infinity || !this.#isOpen) return super.read(this.epoch, offset, out);
    if (this.#committed === null) {
      assert(this.epoch === this.#ownerEpoch, 'the owner has not published the last commit');
      this.#committed = this.#openCommitted();
      this.#committed.switchTo(this.epoch, this.#pageCount, null);
    }
    // Both share the slot.
    this.receive();
    const isComplete = this.#committed.read(this.epoch, offset, out);
    this.#committed.receive();
    return isComplete;
  }

  override write(page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number): void {
    // A response that arrived later would be older than this write.
    if (this.isRequested(page)) this.receive();
    this.#begin();
    this.cache(page, bytes);
    if (page > this.pageCount) this.pageCount = page;
    this.#batch ??= this.#sender.open();
    this.#batch.put(this.#gathered++, page, bytes, hashLo, hashHi);
    if (this.#gathered === BATCH_PAGES) this.flush();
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
    this.receive();
    this.#begin();
    for (let page = pages + 1; page <= this.pageCount; page++) this.evict(page);
    this.pageCount = pages;
    this.flush();
    this.#sender.truncated(pages);
  }

  override commit(): void {
    if (!this.#isOpen) return;
    this.flush();
    this.#isOpen = false;
    this.epoch++;
  }

  override abort(): void {
    if (!this.#isOpen) return;
    this.#gathered = 0;
    this.#isOpen = false;
    // Evicts everything, because a list of the written pages would grow with the transaction.
    super.switchTo(this.epoch, this.#pageCount, null);
    this.#sender.aborted();
  }

  #begin(): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    this.#pageCount = this.pageCount;
    this.#committed = null;
  }
}
