/**
 * The copy-on-write core of both page stores. Each version of a page is a slot, in a chain from
 * newest to oldest. A write creates a version tagged epoch + 1. A commit frees the previous version
 * unless a pin needs it, and an abort restores it.
 *
 * A superseded version is listed on the newest pin that can see it. Releasing that pin passes it to
 * the next older pin or frees it. A chain therefore has at most (number of pins + 1) committed
 * versions. A write that finds the store full expires the oldest pins of readers.
 */
import { assert } from '../../src/util/assert.ts';
import { QuorliteError } from '../../src/util/error.ts';
import {
  type HashHalves,
  isZeroPage,
  PAGE_SIZE,
  type PageNumber,
  type PageSource,
  type PageStore,
  type Pin,
  type PinKind,
} from '../page-store.ts';
import { hashText, type PinnedEpoch, pinExpired, StorePin } from './pin.ts';
import type { Slabs } from './slabs.ts';
import { grown, type SlotTable } from './slots.ts';

export class VersionedPageStore<Slots extends SlotTable = SlotTable> implements PageStore {
  readonly pageSize: number = PAGE_SIZE;
  epoch = 0;
  pageCount = 0;
  readonly openScratch: PageStore['openScratch'];
  readonly slots: Slots;
  /** Expires one snapshot that holds slots without a pin. Returns false if there is none. */
  expireOther: () => boolean = () => false;
  /** Page → its newest slot, 0 for none. */
  #newest: Int32Array = new Int32Array(1024);
  #hashLo = 0;
  #hashHi = 0;
  #open = false;
  #pendingPages = 0;
  /** Pages with a version in the open transaction. */
  #pending: PageNumber[] = [];
  /** The largest page with a slot. Truncated pages lie between `pageCount` and this. */
  #highest = 0;
  /** Pinned epochs, ascending. */
  #pins: PinnedEpoch[] = [];
  /** The epochs whose pins have expired, until they are released. */
  readonly #expired = new Set<number>();
  #beforeCommit: readonly (() => void)[] = [];
  #onCommit: readonly (() => void)[] = [];

  constructor(slots: Slots) {
    this.slots = slots;
  }

  get slabs(): Slabs {
    return this.slots.slabs;
  }

  get pendingPageCount(): number {
    return this.#open ? this.#pendingPages : this.pageCount;
  }

  get occupiedBytes(): number {
    return this.slots.used * PAGE_SIZE;
  }

  hash(): string {
    return hashText(this.#hashLo, this.#hashHi);
  }

  read(epoch: number, offset: number, out: Uint8Array): boolean {
    if (this.#expired.size > 0 && this.#expired.has(epoch)) throw pinExpired();
    const within = offset % PAGE_SIZE;
    const page = (offset - within) / PAGE_SIZE + 1;
    if (within + out.length <= PAGE_SIZE) return this.#readWithin(epoch, page, within, out);
    let complete = true;
    for (let done = 0; done < out.length;) {
      const start = (offset + done) % PAGE_SIZE;
      const length = Math.min(out.length - done, PAGE_SIZE - start);
      const part = out.subarray(done, done + length);
      const number = (offset + done - start) / PAGE_SIZE + 1;
      complete = this.#readWithin(epoch, number, start, part) && complete;
      done += length;
    }
    return complete;
  }

  #readWithin(epoch: number, page: PageNumber, start: number, out: Uint8Array): boolean {
    const slot = this.slotAt(page, epoch);
    if (slot === 0) {
      out.fill(0);
      return false;
    }
    const bytes = this.slots.bytes(slot);
    out.set(out.length === PAGE_SIZE ? bytes : bytes.subarray(start, start + out.length));
    return true;
  }

  frameOf(epoch: number, page: PageNumber): number {
    return this.slots.frameOf(this.slotAt(page, epoch));
  }

  write(page: PageNumber, bytes: Uint8Array, hashLo: number, hashHi: number): void {
    assert(bytes.length === PAGE_SIZE, () => `a page of ${bytes.length} bytes was written`);
    assert(page >= 1 && page <= 0x7fffffff, () => `page ${page} was written`);
    this.#begin();
    const slot = this.#newVersion(page);
    // Deleting data zeroes its pages. They need no cache frame and no scratch space.
    if ((hashLo | hashHi) === 0 && isZeroPage(bytes)) this.slots.zero(slot);
    else this.slots.room(slot).set(bytes);
    this.slots.lo[slot] = hashLo;
    this.slots.hi[slot] = hashHi;
    if (page > this.#pendingPages) this.#pendingPages = page;
  }

  /** Stores a version of `page` outside any transaction, for `install` or `unstage`. Throws like `write`. */
  stage(page: PageNumber, bytes: Uint8Array, { lo, hi }: HashHalves): number {
    const slot = this.#allocate(page);
    this.slots.room(slot).set(bytes);
    this.slots.lo[slot] = lo;
    this.slots.hi[slot] = hi;
    return slot;
  }

  unstage(slot: number): void {
    this.slots.free(slot);
  }

  /** Adds a staged version to the open transaction, which must not have written that page. */
  install(page: PageNumber, slot: number): void {
    this.#begin();
    this.#link(page, slot, this.#current(page));
    if (page > this.#pendingPages) this.#pendingPages = page;
  }

  /** Zeroes a page that the open transaction has not written. It ignores the size limit: a commit must not fail halfway. */
  erase(page: PageNumber): void {
    const newest = this.slotAt(page, Infinity);
    if (this.slots.epoch[newest]! > this.epoch) return;
    const slot = this.slots.allocate(page, true);
    this.slots.zero(slot);
    this.slots.lo[slot] = this.slots.hi[slot] = 0;
    this.install(page, slot);
  }

  /** The slot of `page` in the newest commit. */
  committedSlot(page: PageNumber): number {
    return this.slotAt(page, this.epoch);
  }

  truncate(pages: number): void {
    this.#begin();
    for (let page = pages + 1; page <= this.#pendingPages; page++) {
      const slot = this.#newVersion(page);
      this.slots.zero(slot);
      this.slots.lo[slot] = 0;
      this.slots.hi[slot] = 0;
    }
    this.#pendingPages = pages;
  }

  commit(): void {
    if (!this.#open) return;
    for (const listener of this.#beforeCommit) listener();
    for (const page of this.#pending) this.#publish(page);
    this.#pending = [];
    this.epoch++;
    this.pageCount = this.#pendingPages;
    this.#open = false;
    if (this.#highest !== this.pageCount && this.#pins.length === 0) this.#sweep();
    for (const listener of this.#onCommit) listener();
  }

  #publish(page: PageNumber): void {
    const { epoch, prev, lo, hi } = this.slots;
    const slot = this.#newest[page]!;
    const old = prev[slot]!;
    this.#hashLo ^= lo[slot]! ^ lo[old]!;
    this.#hashHi ^= hi[slot]! ^ hi[old]!;
    if (old === 0) return;
    const pin = this.#pins.at(-1);
    if (pin !== undefined && pin.epoch >= epoch[old]!) {
      pin.superseded.push(page, old);
      return;
    }
    prev[slot] = prev[old]!;
    this.slots.drop(old);
  }

  abort(): void {
    for (const page of this.#pending) {
      const slot = this.#newest[page]!;
      this.#newest[page] = this.slots.prev[slot]!;
      this.slots.free(slot);
    }
    this.#pending = [];
    this.#open = false;
    if (this.#highest !== this.pageCount && this.#pins.length === 0) this.#sweep();
  }

  pin(kind: PinKind = 'firm'): Pin {
    let pinned = this.#pins.at(-1);
    if (pinned === undefined || pinned.epoch !== this.epoch) {
      pinned = {
        epoch: this.epoch,
        pageCount: this.pageCount,
        hashLo: this.#hashLo,
        hashHi: this.#hashHi,
        references: 0,
        firm: 0,
        isExpired: false,
        superseded: [],
      };
      this.#pins.push(pinned);
    }
    pinned.references++;
    if (kind === 'firm') pinned.firm++;
    return new StorePin(pinned, {
      slots: this.slots,
      openScratch: this.openScratch,
      slotAt: (page, epoch) => this.slotAt(page, epoch),
      isMapped: (page) => this.isMapped(page),
      retainedBytes: () => this.#retainedFrom(pinned),
      release: (released) => this.#release(released, kind),
    });
  }

  /** The oldest epoch that a pin holds, or Infinity. */
  get oldestPinned(): number {
    return this.#pins[0]?.epoch ?? Infinity;
  }

  expirePins(maxBytes: number): void {
    this.#expireWhile((oldest) => this.#retainedFrom(oldest) > maxBytes);
  }

  #expireWhile(isNeeded: (oldest: PinnedEpoch) => boolean): void {
    // A pin of the newest epoch retains nothing yet.
    for (const pinned of this.#pins.filter(({ firm, epoch }) => firm === 0 && epoch < this.epoch)) {
      if (!isNeeded(pinned)) return;
      pinned.isExpired = true;
      this.#expired.add(pinned.epoch);
      this.#unpin(pinned);
    }
  }

  #retainedFrom(oldest: PinnedEpoch): number {
    let versions = 0;
    for (const { epoch, superseded } of this.#pins)
      if (epoch >= oldest.epoch) versions += superseded.length / 2;
    return versions * PAGE_SIZE;
  }

  #release(pinned: PinnedEpoch, kind: PinKind): void {
    if (kind === 'firm') pinned.firm--;
    pinned.references--;
    if (pinned.references > 0) return;
    if (pinned.isExpired) this.#expired.delete(pinned.epoch);
    else this.#unpin(pinned);
  }

  #unpin(pinned: PinnedEpoch): void {
    const at = this.#pins.indexOf(pinned);
    this.#pins.splice(at, 1);
    const older = this.#pins[at - 1];
    const { epoch, prev } = this.slots;
    const list = pinned.superseded;
    for (let i = 0; i < list.length; i += 2) {
      const page = list[i]!;
      const slot = list[i + 1]!;
      if (older !== undefined && older.epoch >= epoch[slot]!) {
        older.superseded.push(page, slot);
        continue;
      }
      let newer = this.#newest[page]!;
      while (prev[newer] !== slot) newer = prev[newer]!;
      prev[newer] = prev[slot]!;
      this.slots.drop(slot);
    }
    if (this.#pins.length === 0 && !this.#open) this.#sweep();
  }

  onBeforeCommit(listener: () => void): () => void {
    this.#beforeCommit = [...this.#beforeCommit, listener];
    return () => {
      this.#beforeCommit = this.#beforeCommit.filter((other) => other !== listener);
    };
  }

  onCommit(listener: () => void): () => void {
    this.#onCommit = [...this.#onCommit, listener];
    return () => {
      this.#onCommit = this.#onCommit.filter((other) => other !== listener);
    };
  }

  close(): void {
    this.abort();
    this.#beforeCommit = [];
    this.#onCommit = [];
    this.slots.close();
  }

  /**
   * Copies the pages of `source` into this new store. Throws `CORRUPT` if their hashes do not
   * combine to the recorded total, and `PageStoreFull` if they do not fit.
   */
  fill(source: PageSource): void {
    const aside = new Uint8Array(PAGE_SIZE);
    for (let page = 1; page <= source.pageCount; page++) {
      const { lo, hi } = source.pageHash(page);
      // A hash of 0 does not prove that a page is all zero.
      if (lo === 0 && hi === 0 && !source.readPage(page, aside)) continue;
      const slot = this.#recorded(page, lo, hi);
      const present = source.readPage(page, this.slots.room(slot));
      if (!present) throw corrupt(`page ${page} is missing from its source`);
    }
    this.filled(source.pageCount, source.hash);
  }

  protected reserve(pages: number): void {
    if (pages >= this.#newest.length) this.#newest = grown(this.#newest, pages + 1);
    this.slots.reserve(pages);
  }

  /** A slot for `page` with its hash in the open transaction. */
  #recorded(page: PageNumber, lo: number, hi: number): number {
    this.#begin();
    const slot = this.#newVersion(page);
    this.slots.lo[slot] = lo;
    this.slots.hi[slot] = hi;
    return slot;
  }

  /** False while `map` has yet to give `page` the slot that it had at epoch 1. */
  protected isMapped(_page: PageNumber): boolean {
    return true;
  }

  /** Called before a page without a slot is read or written. */
  protected map(_page: PageNumber): void {}

  /**
   * Allocates the slot that `page` had at epoch 1; the caller sets the location of its bytes. The
   * page must have no other slot.
   */
  protected placed(page: PageNumber, lo: number, hi: number): number {
    this.#cover(page);
    const slot = this.slots.allocate(page);
    this.slots.epoch[slot] = 1;
    this.slots.prev[slot] = 0;
    this.slots.lo[slot] = lo;
    this.slots.hi[slot] = hi;
    this.#newest[page] = slot;
    if (page > this.#highest) this.#highest = page;
    return slot;
  }

  /** Undoes `placed` for a range of pages, unless any of them has been written since. */
  protected unplace(first: PageNumber, last: PageNumber): boolean {
    const slots = this.#newest.subarray(first, last + 1);
    if (slots.some((slot) => this.slots.epoch[slot]! > 1)) return false;
    for (const slot of slots) if (slot !== 0) this.slots.drop(slot);
    slots.fill(0);
    return true;
  }

  /** Adds pages of a new store to its hash. */
  protected addHash(lo: number, hi: number): void {
    this.#hashLo ^= lo;
    this.#hashHi ^= hi;
  }

  #cover(page: PageNumber): void {
    if (page < this.#newest.length) return;
    this.#newest = grown(this.#newest, Math.max(this.#newest.length * 2, page + 1));
  }

  /** Finishes filling a new store. Throws `CORRUPT`. */
  protected filled(pageCount: number, hash: string | undefined): void {
    if (pageCount > 0) this.#begin();
    this.#pendingPages = pageCount;
    this.#highest = pageCount;
    this.commit();
    if (hash !== undefined && hash !== this.hash()) {
      throw corrupt(`the pages hash to ${this.hash()}, but their source recorded ${hash}`);
    }
  }

  #begin(): void {
    if (this.#open) return;
    this.#open = true;
    this.#pendingPages = this.pageCount;
  }

  /** The slot of `page` in the open transaction, created if needed. */
  #newVersion(page: PageNumber): number {
    const current = this.#current(page);
    if (current !== 0 && this.slots.epoch[current]! > this.epoch) return current;
    return this.#link(page, this.#allocate(page), current);
  }

  #current(page: PageNumber): number {
    if (!this.#newest[page]) {
      this.#cover(page);
      this.map(page);
    }
    return this.#newest[page]!;
  }

  #allocate(page: PageNumber): number {
    if (this.slots.isFull) {
      this.#expireWhile(() => this.slots.isFull);
      while (this.slots.isFull && this.expireOther());
    }
    return this.slots.allocate(page);
  }

  #link(page: PageNumber, slot: number, current: number): number {
    this.slots.epoch[slot] = this.epoch + 1;
    this.slots.prev[slot] = current;
    this.#newest[page] = slot;
    this.#pending.push(page);
    if (page > this.#highest) this.#highest = page;
    return slot;
  }

  /** The version of `page` that `epoch` sees, 0 for none. */
  protected slotAt(page: PageNumber, epoch: number): number {
    let slot = page < this.#newest.length ? this.#newest[page]! : 0;
    if (slot === 0) {
      this.map(page);
      slot = this.#newest[page] ?? 0;
    }
    const { epoch: epochs, prev } = this.slots;
    while (slot !== 0 && epochs[slot]! > epoch) slot = prev[slot]!;
    return slot;
  }

  /** Frees the zero pages that mark a truncation, once no pin can see them. */
  #sweep(): void {
    for (let page = this.pageCount + 1; page <= this.#highest; page++) {
      const slot = this.#newest[page];
      if (!slot) continue;
      this.slots.drop(slot);
      this.#newest[page] = 0;
    }
    this.#highest = this.pageCount;
  }
}

function corrupt(message: string): QuorliteError {
  return new QuorliteError('CORRUPT', message, { outcome: 'not-applied' });
}
