/**
 * How a thread gets the database pages that it reads: from a bounded cache, else from their owner, and how many it asks
 * for ahead. What was read in ascending order is asked for ahead, more and more at a time.
 */
import { assert } from '../../src/wire/assert.ts';
import { Frames } from '../page-store/cached/frames.ts';
import { PAGE_SIZE, type PageNumber, type PageStore, type Pin } from '../page-store.ts';
import { CONTROL, PAGE_STATE, SLOT_PAGES } from './protocol.ts';
import type { Sleeper } from './sleep.ts';

/** Pages that are asked for at once where no order is seen. */
const FEWEST = 8;
/** What stands for the frame of a page that was never written. */
const ABSENT = -1;

/** Thrown when the owner has ended the read. */
export class PagesGone extends Error {
  override readonly name = 'PagesGone';
}

/** How the thread asks: the answer is in the slot when `answers` has grown. */
export type PageAsker = (first: PageNumber, count: number) => void;

/** See the file's comment. Only what readers need of a page store. */
export class RemotePages implements PageStore {
  readonly pageSize: number = PAGE_SIZE;
  epoch = 0;
  pageCount = 0;
  readonly #slot: Uint8Array;
  readonly #sleeper: Sleeper;
  readonly #ask: PageAsker;
  readonly #frames: Frames;
  /** Page → its frame, `ABSENT`, or 0 when the owner has to be asked. */
  #frameOf: Int32Array = new Int32Array(0);
  /** The page behind the last answer, and how many that was asked for. */
  #expected = 0;
  #window = FEWEST;
  readonly #listeners = new Set<() => void>();

  constructor(slot: SharedArrayBuffer, sleeper: Sleeper, ask: PageAsker, cachePages: number) {
    assert(cachePages > SLOT_PAGES, 'a cache for less than one answer');
    this.#slot = new Uint8Array(slot);
    this.#sleeper = sleeper;
    this.#ask = ask;
    this.#frames = new Frames(cachePages);
  }

  get pendingPageCount(): number {
    return this.pageCount;
  }

  get bytesHeld(): number {
    return this.#frames.bytes;
  }

  /** Shows another pin. Pages in `stale` are forgotten, all of them when it is null. */
  become(epoch: number, pageCount: number, stale: Int32Array | null): void {
    const before = this.#frameOf;
    const after = new Int32Array(pageCount + 1);
    if (stale === null) {
      for (const frame of before) this.#free(frame);
    } else {
      for (const page of stale) this.forget(page);
      for (const frame of before.subarray(pageCount + 1)) this.#free(frame);
      after.set(before.subarray(0, pageCount + 1));
    }
    this.#frameOf = after;
    this.epoch = epoch;
    this.pageCount = pageCount;
    this.#expected = 0;
  }

  /** Tells instances that are open of the pin that is shown now. They read of it, which may throw `PagesGone`. */
  announce(): void {
    for (const listener of this.#listeners) listener();
  }

  /** Asks for `page` again when it is read next. */
  protected forget(page: PageNumber): void {
    if (page >= this.#frameOf.length) return;
    this.#free(this.#frameOf[page]!);
    this.#frameOf[page] = 0;
  }

  #free(frame: number): void {
    if (frame > 0) this.#frames.give(frame);
  }

  read(epoch: number, offset: number, out: Uint8Array): boolean {
    assert(epoch === this.epoch, () => `epoch ${epoch} was read, ${this.epoch} is here`);
    if (out.length === PAGE_SIZE && offset % PAGE_SIZE === 0) {
      return this.#readWithin(offset / PAGE_SIZE + 1, 0, out);
    }
    let complete = true;
    for (let done = 0; done < out.length; ) {
      const start = (offset + done) % PAGE_SIZE;
      const length = Math.min(out.length - done, PAGE_SIZE - start);
      const part = out.subarray(done, done + length);
      complete = this.#readWithin((offset + done - start) / PAGE_SIZE + 1, start, part) && complete;
      done += length;
    }
    return complete;
  }

  #readWithin(page: PageNumber, start: number, out: Uint8Array): boolean {
    const frame = page > this.pageCount ? ABSENT : this.#frameOf[page]! || this.#fetch(page);
    if (frame === ABSENT) {
      out.fill(0);
      return false;
    }
    this.#frames.used[frame] = 1;
    const bytes = this.#frames.view(frame);
    out.set(out.length === PAGE_SIZE ? bytes : bytes.subarray(start, start + out.length));
    return true;
  }

  /** Asks for `page` and some behind it; gives its frame. */
  #fetch(page: PageNumber): number {
    const ascending = page >= this.#expected && page <= this.#expected + this.#window;
    this.#window = ascending ? Math.min(2 * this.#window, SLOT_PAGES) : FEWEST;
    const answered = this.#answerFor(page, Math.min(this.#window, this.pageCount - page + 1));
    this.#expected = page + answered;
    // The page itself last: what was asked for ahead must not push it out.
    for (let i = answered - 1; i >= 0; i--) this.#take(page + i, i);
    return this.#frameOf[page]!;
  }

  #answerFor(page: PageNumber, count: number): number {
    const { words } = this.#sleeper;
    const before = Atomics.load(words, CONTROL.answers);
    this.#ask(page, count);
    this.#sleeper.whileIs(CONTROL.answers, before);
    const answered = Atomics.load(words, CONTROL.answered);
    if (answered < 1) throw new PagesGone('the owner of the pages has ended this read');
    return answered;
  }

  /** Keeps page `i` of the answer. */
  #take(page: PageNumber, i: number): void {
    if (this.#frameOf[page] !== 0) return;
    if (Atomics.load(this.#sleeper.words, CONTROL.states + i) === PAGE_STATE.absent) {
      this.#frameOf[page] = ABSENT;
      return;
    }
    this.keep(page, this.#slot.subarray(i * PAGE_SIZE, (i + 1) * PAGE_SIZE));
  }

  /** Puts a copy of `bytes` where `page` is read. */
  protected keep(page: PageNumber, bytes: Uint8Array): void {
    if (page >= this.#frameOf.length) {
      const longer = new Int32Array(Math.max(2 * this.#frameOf.length, page + 1));
      longer.set(this.#frameOf);
      this.#frameOf = longer;
    }
    const before = this.#frameOf[page]!;
    const frame = before > 0 ? before : this.#frame();
    this.#frames.view(frame).set(bytes);
    this.#frames.slotOf[frame] = page;
    this.#frameOf[page] = frame;
  }

  #frame(): number {
    const frames = this.#frames;
    const free = frames.takeFree();
    if (free !== 0) return free;
    const frame = frames.victim();
    this.#frameOf[frames.slotOf[frame]!] = 0;
    return frame;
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

  /** Nothing is committed here. */
  onBeforeCommit(): () => void {
    return () => {};
  }

  onCommit(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  close(): void {}
}
