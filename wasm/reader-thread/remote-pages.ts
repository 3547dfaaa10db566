/**
 * A thread's view of the database pages. It holds no bytes, only the frame of each page in the
 * owner's shared memory, and requests the frames that it lacks or that the owner has reused. The
 * read-ahead window grows while access is sequential.
 */

import { assert } from '../../src/util/assert.ts';
import { LentFrames } from '../page-store/slabs.ts';
import { grown } from '../page-store/slots.ts';
import { PAGE_SIZE, type PageNumber, type PageStore, type Pin } from '../page-store.ts';
import { CONTROL, FRAME, type PageRequest, type PageSnapshot, RESPONSE_PAGES } from './protocol.ts';
import type { Sleeper } from './sleep.ts';

/** The first read-ahead window of a scan, in pages. */
const MIN_WINDOW = 8;
/** A request covers at least this many pages, because locating them costs less than the message. */
const MIN_COUNT = 64;

/** Thrown when the owner has closed the read. */
export class PagesGone extends Error {
  override readonly name = 'PagesGone';
}

/** Sends a page request. The response is in the control block once `CONTROL.answers` has changed. */
export type RequestPages = (request: PageRequest) => void;

interface Pending extends PageRequest {
  /** The value of `CONTROL.answers` before the response. */
  readonly answers: number;
}

/** Implements only the part of `PageStore` that readers use. */
export class RemotePages implements PageStore {
  readonly pageSize: number = PAGE_SIZE;
  epoch = 0;
  pageCount = 0;
  openScratch: PageStore['openScratch'];
  readonly #sleeper: Sleeper;
  readonly #ask: RequestPages;
  readonly #ring: LentFrames;
  #store = new LentFrames([]);
  /** Two words per page, as in a response: its frame and the stamp. */
  #table: Int32Array = new Int32Array(0);
  /** The first page of the last response to a scan, and the page that follows it. */
  #scanned = 0;
  #expected = 0;
  #window = 0;
  /** The page that follows the last response without read-ahead. */
  #afterSingle = 0;
  /** The control block holds one response, so there is at most one outstanding request. */
  #requested: Pending | null = null;
  readonly #listeners = new Set<() => void>();

  constructor(ring: SharedArrayBuffer, sleeper: Sleeper, ask: RequestPages) {
    this.#ring = new LentFrames([ring]);
    this.#sleeper = sleeper;
    this.#ask = ask;
  }

  get pendingPageCount(): number {
    return this.pageCount;
  }

  get occupiedBytes(): number {
    return 0;
  }

  switchTo({ epoch, pageCount, stale, segments }: PageSnapshot): void {
    this.#awaitResponse();
    if (segments !== undefined) this.#store = new LentFrames(segments);
    if (stale === null) this.#table = new Int32Array(2 * (pageCount + 1));
    else for (const page of stale) this.forget(page);
    this.#table.fill(0, 2 * (pageCount + 1));
    this.epoch = epoch;
    this.pageCount = pageCount;
    this.#scanned = this.#expected = this.#window = this.#afterSingle = 0;
  }

  /**
   * Notifies open engine instances of the current pin. They read from it, which may throw
   * `PagesGone`.
   */
  announce(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Forgets the frame of a page that has changed. */
  protected forget(page: PageNumber): void {
    if (2 * page < this.#table.length) this.#table[2 * page] = FRAME.unknown;
  }

  read(epoch: number, offset: number, out: Uint8Array): boolean {
    assert(epoch === this.epoch, () => `epoch ${epoch} was read, ${this.epoch} is here`);
    let isComplete = true;
    for (let done = 0; done < out.length;) {
      const start = (offset + done) % PAGE_SIZE;
      const length = Math.min(out.length - done, PAGE_SIZE - start);
      const part = length === out.length ? out : out.subarray(done, done + length);
      if (!this.readPage((offset + done - start) / PAGE_SIZE + 1, start, part)) isComplete = false;
      done += length;
    }
    return isComplete;
  }

  /** Fills `out` from byte `start` of a page. Returns false if the page is not stored. */
  protected readPage(page: PageNumber, start: number, out: Uint8Array): boolean {
    // A retry ends the loop: the owner copies an evicted page to the ring, and only a later request reuses that frame.
    for (;;) {
      const frame = page > this.pageCount ? FRAME.absent : this.#frameOf(page);
      if (frame === FRAME.absent) {
        out.fill(0);
        return false;
      }
      const frames = frame < 0 ? this.#ring : this.#store;
      const stamp = this.#table[2 * page + 1]!;
      if (frame !== FRAME.unknown && frames.copy(Math.abs(frame), stamp, start, out)) {
        this.#keepAhead(page);
        return true;
      }
      if (this.#requested === null) this.#requestAround(page);
      this.receive();
    }
  }

  #frameOf(page: PageNumber): number {
    return this.#table[2 * page] ?? FRAME.unknown;
  }

  #isLocated(page: PageNumber): boolean {
    const frame = this.#frameOf(page);
    if (frame === FRAME.unknown || frame === FRAME.absent) return frame === FRAME.absent;
    const frames = frame < 0 ? this.#ring : this.#store;
    return frames.isLent(Math.abs(frame), this.#table[2 * page + 1]!);
  }

  /** When a scan reaches the pages of its last response, the owner starts on the next ones. */
  #keepAhead(page: PageNumber): void {
    const next = this.#expected;
    if (page < this.#scanned || page >= next || this.#window < RESPONSE_PAGES) return;
    if (this.#requested === null && next <= this.pageCount && !this.#isLocated(next))
      this.#request(next, RESPONSE_PAGES);
  }

  #requestAround(page: PageNumber): void {
    if (page >= this.#expected && page <= this.#expected + this.#window) {
      this.#window = Math.min(2 * this.#window, RESPONSE_PAGES);
    } else if (page >= this.#afterSingle && page < this.#afterSingle + MIN_WINDOW) {
      this.#window = MIN_WINDOW;
    } else {
      // Random read-ahead would only evict pages that are as likely to be needed. A scan keeps its
      // window, because it also reads the interior pages of its table, which are elsewhere.
      this.#request(page, 1);
      return;
    }
    this.#request(page, this.#window);
  }

  #request(first: PageNumber, loads: number): void {
    const count = Math.min(Math.max(loads, MIN_COUNT), this.pageCount - first + 1);
    const answers = Atomics.load(this.#sleeper.words, CONTROL.answers);
    this.#requested = { first, count, loads, answers };
    this.#ask({ first, count, loads });
  }

  /** Whether the outstanding request includes `page`. */
  protected isRequested(page: PageNumber): boolean {
    const requested = this.#requested;
    return (
      requested !== null && page >= requested.first && page < requested.first + requested.count
    );
  }

  /** Waits for the outstanding request, if any, and records its frames. */
  receive(): void {
    const requested = this.#awaitResponse();
    if (requested === null) return;
    const { first, count, loads } = requested;
    const { words } = this.#sleeper;
    const located = Atomics.load(words, CONTROL.answered);
    if (located < 1) throw new PagesGone('the owner of the pages has ended this read');
    if (loads === 1) this.#afterSingle = first + located;
    else [this.#scanned, this.#expected] = [first, first + located];
    if (2 * (first + count) > this.#table.length)
      this.#table = grown(this.#table, 2 * Math.ceil(1.25 * (this.pageCount + 1)));
    for (let i = 0; i < count; i++) {
      const at = CONTROL.frames + 2 * i;
      if (words[at] === FRAME.unknown) continue;
      this.#table[2 * (first + i)] = words[at]!;
      this.#table[2 * (first + i) + 1] = words[at + 1]!;
    }
  }

  #awaitResponse(): Pending | null {
    const requested = this.#requested;
    this.#requested = null;
    if (requested !== null) this.#sleeper.waitWhile(CONTROL.answers, requested.answers);
    return requested;
  }

  hash(): string {
    return '';
  }

  write(_page: PageNumber, _bytes: Uint8Array, _hashLo: number, _hashHi: number): void {
    throw new Error('a reading thread writes no pages');
  }

  truncate(_pages: number): void {
    throw new Error('a reading thread cuts off no pages');
  }

  commit(): void {}

  abort(): void {}

  pin(): Pin {
    throw new Error('a reading thread has one pin');
  }

  /** A reader never commits. */
  onBeforeCommit(): () => void {
    return () => {};
  }

  onCommit(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  close(): void {}
}
