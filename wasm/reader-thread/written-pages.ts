/**
 * The page store of a thread that applies a log entry. Writes are sent in batches to the owner,
 * which publishes all or none of them. The thread caches its latest writes, and reads all other
 * pages in the owner's memory.
 *
 * An update of a large index writes the same pages many times. A page that is written again while it
 * is cached is therefore sent only when it is evicted or committed.
 */
import { assert } from '../../src/util/assert.ts';
import { Frames } from '../page-store/cached/frames.ts';
import { PAGE_SIZE, type PageNumber } from '../page-store.ts';
import type { PageSnapshot } from './protocol.ts';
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
  readonly #frames: Frames;
  /** The frames of the cached writes. */
  readonly #written = new Map<PageNumber, number>();
  /** The hashes of the cached pages that are newer than the owner's. */
  readonly #unsent = new Map<PageNumber, { lo: number; hi: number }>();
  #segments: PageSnapshot['segments'];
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
    ring: SharedArrayBuffer,
    sleeper: Sleeper,
    ask: RequestPages,
    cachePages: number,
    sender: WriteSender,
  ) {
    super(ring, sleeper, ask);
    this.#frames = new Frames(cachePages);
    this.#sender = sender;
    const askCommitted: RequestPages = (request) => ask({ ...request, committed: true });
    this.#openCommitted = () => new RemotePages(ring, sleeper, askCommitted);
  }

  override get occupiedBytes(): number {
    return this.#frames.bytes;
  }

  override switchTo(snapshot: PageSnapshot): void {
    super.switchTo(snapshot);
    this.#evictAfter(0);
    this.#segments = snapshot.segments ?? this.#segments;
    this.#ownerEpoch = snapshot.epoch;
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
      this.#committed.switchTo(this.#lastCommit());
    }
    // Both share the control block.
    this.receive();
    const isComplete = this.#committed.read(this.epoch, offset, out);
    this.#committed.receive();
    return isComplete;
  }

  #lastCommit(): PageSnapshot {
    return { epoch: this.epoch, pageCount: this.#pageCount, stale: null, segments: this.#segments };
  }

  protected override readPage(page: PageNumber, start: number, out: Uint8Array): boolean {
    const frame = this.#written.get(page);
    if (frame === undefined) return super.readPage(page, start, out);
    this.#frames.used[frame] = 1;
    const bytes = this.#frames.view(frame);
    out.set(out.length === PAGE_SIZE ? bytes : bytes.subarray(start, start + out.length));
    return true;
  }

  override write(page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number): void {
    this.#begin();
    const frame = this.#written.get(page);
    this.#frames.view(frame ?? this.#frameFor(page)).set(bytes);
    if (page > this.pageCount) this.pageCount = page;
    if (frame === undefined) this.#send(page, bytes, hashLo, hashHi);
    else this.#unsent.set(page, { lo: hashLo, hi: hashHi });
  }

  #sendIfUnsent(page: PageNumber): void {
    const hash = this.#unsent.get(page);
    if (hash === undefined) return;
    this.#unsent.delete(page);
    this.#send(page, this.#frames.view(this.#written.get(page)!), hash.lo, hash.hi);
  }

  #send(page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number): void {
    // A response that arrived later would be older than this write.
    if (this.isRequested(page)) this.receive();
    this.forget(page);
    this.#batch ??= this.#sender.open();
    this.#batch.put(this.#gathered++, page, bytes, hashLo, hashHi);
    if (this.#gathered === BATCH_PAGES) this.flush();
  }

  #frameFor(page: PageNumber): number {
    const frames = this.#frames;
    const frame = frames.takeFree() || frames.victim();
    const evicted = frames.slotOf[frame]!;
    this.#sendIfUnsent(evicted);
    this.#written.delete(evicted);
    frames.slotOf[frame] = page;
    this.#written.set(page, frame);
    return frame;
  }

  #evictAfter(last: PageNumber): void {
    for (const [page, frame] of this.#written) {
      if (page <= last) continue;
      this.#written.delete(page);
      this.#unsent.delete(page);
      this.#frames.give(frame);
    }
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
    for (let page = pages + 1; page <= this.pageCount; page++) this.forget(page);
    this.#evictAfter(pages);
    this.pageCount = pages;
    this.flush();
    this.#sender.truncated(pages);
  }

  override commit(): void {
    if (!this.#isOpen) return;
    for (const page of this.#unsent.keys()) this.#sendIfUnsent(page);
    this.flush();
    this.#isOpen = false;
    this.epoch++;
  }

  override abort(): void {
    if (!this.#isOpen) return;
    this.#gathered = 0;
    this.#isOpen = false;
    // Forgets everything, because a list of the written pages would grow with the transaction.
    super.switchTo(this.#lastCommit());
    this.#evictAfter(0);
    this.#sender.aborted();
  }

  #begin(): void {
    if (this.#isOpen) return;
    this.#isOpen = true;
    this.#pageCount = this.pageCount;
    this.#committed = null;
  }
}
