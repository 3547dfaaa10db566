/** Pins: snapshots of a page store for readers and checkpoints. */
import { assert } from '../../src/util/assert.ts';
import { QuorliteError } from '../../src/util/error.ts';
import type { HashHalves, PageNumber, Pin } from '../page-store.ts';
import type { SlotTable } from './slots.ts';

/** One pinned epoch, shared by all pins of it. */
export interface PinnedEpoch {
  readonly epoch: number;
  readonly pageCount: number;
  readonly hashLo: number;
  readonly hashHi: number;
  references: number;
  /** The references that prevent its expiry. */
  firm: number;
  isExpired: boolean;
  /** Flat (page, slot) pairs of the versions that only this and older pins can see. */
  readonly superseded: number[];
}

/** A pin's access to its store. */
export interface PinDeps {
  readonly slots: SlotTable;
  readonly openScratch: Pin['openScratch'];
  slotAt(page: PageNumber, epoch: number): number;
  /** False for a page that is known to be unchanged since epoch 1, and has no slot yet. */
  isMapped(page: PageNumber): boolean;
  retainedBytes(): number;
  release(pinned: PinnedEpoch): void;
}

/** A handle on a pinned epoch. */
export class StorePin implements Pin {
  readonly epoch: number;
  readonly pageCount: number;
  readonly #pinned: PinnedEpoch;
  readonly #store: PinDeps;
  #released = false;

  constructor(pinned: PinnedEpoch, store: PinDeps) {
    this.epoch = pinned.epoch;
    this.pageCount = pinned.pageCount;
    this.#pinned = pinned;
    this.#store = store;
  }

  get openScratch(): Pin['openScratch'] {
    return this.#store.openScratch;
  }

  get slabs(): Pin['slabs'] {
    return this.#store.slots.slabs;
  }

  get isExpired(): boolean {
    return this.#pinned.isExpired;
  }

  exceeds(maxBytes: number): boolean {
    return !this.#released && this.#store.retainedBytes() > maxBytes;
  }

  get hash(): string {
    return hashText(this.#pinned.hashLo, this.#pinned.hashHi);
  }

  page(page: PageNumber, caches?: boolean): Uint8Array | null {
    const slot = this.#slot(page);
    if (slot === 0) return null;
    return caches ? this.#store.slots.bytes(slot) : this.#store.slots.peek(slot);
  }

  frameOf(page: PageNumber): number {
    return this.#store.slots.frameOf(this.#slot(page));
  }

  pageHash(page: PageNumber): HashHalves {
    const slot = this.#slot(page);
    return { lo: this.#store.slots.lo[slot]!, hi: this.#store.slots.hi[slot]! };
  }

  changedSince(epoch: number): Int32Array {
    this.#checkUsable();
    const pages = new Int32Array(this.pageCount);
    let count = 0;
    for (let page = 1; page <= this.pageCount; page++) {
      if (epoch >= 1 && !this.#store.isMapped(page)) continue;
      const slot = this.#store.slotAt(page, this.epoch);
      // A hole may be a page that was truncated and then re-extended without a write. It now reads
      // as zeros.
      if (epoch < 1 || slot === 0 || this.#store.slots.epoch[slot]! > epoch) pages[count++] = page;
    }
    return pages.slice(0, count);
  }

  release(): void {
    if (this.#released) return;
    this.#released = true;
    this.#store.release(this.#pinned);
  }

  #checkUsable(): void {
    assert(!this.#released, 'a released pin was used');
    if (this.#pinned.isExpired) throw pinExpired();
  }

  #slot(page: PageNumber): number {
    this.#checkUsable();
    if (page < 1 || page > this.pageCount) return 0;
    return this.#store.slotAt(page, this.epoch);
  }
}

export function pinExpired(): QuorliteError {
  return new QuorliteError(
    'SNAPSHOT_TOO_OLD',
    'the snapshot of this read was the oldest when the node needed its space; retry the read',
  );
}

/** A hash as 16 hex digits, high half first. */
export function hashText(lo: number, hi: number): string {
  // `toString(16)` would take V8's slow path for floating-point numbers.
  const codes: number[] = [];
  for (let at = 0; at < 16; at++) {
    const digit = ((at < 8 ? hi : lo) >>> (28 - 4 * (at % 8))) & 15;
    codes.push('0123456789abcdef'.charCodeAt(digit));
  }
  return String.fromCharCode(...codes);
}
