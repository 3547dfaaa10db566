/**
 * Allocates the pages of a store to volumes, and counts the page tables that refer to each. The layout is local to a
 * node: it decides no result and no state hash.
 */
import { fitsShare } from '../../../src/util/shares.ts';
import type { PageHasher, PageNumber } from '../../page-store.ts';
import { grown } from '../slots.ts';
import type { VersionedPageStore } from '../versions.ts';

/** A commit truncates at most this many free pages, which bounds its time. */
const TRIM_PAGES = 8192;

/** The snapshots of one volume. */
interface Retainer {
  /** The size of the old page versions that they retain. */
  readonly bytes: number;
  /** The epoch of the oldest one that has not expired. */
  readonly oldestEpoch: number;
  /** Returns false if none may expire. */
  expireOldest(): boolean;
}

export class SharedPages {
  readonly store: VersionedPageStore;
  readonly hash: PageHasher;
  /** The number of pages with a reference. */
  used = 0;
  /** The snapshots of the volumes that retain old page versions. */
  readonly retaining: Set<Retainer> = new Set();
  /** The size of those versions, as far as they were found to be within their volumes' shares. */
  admittedBytes = 0;
  #references: Int32Array = new Int32Array(0);
  /** No later page has a reference. */
  #last = 0;
  /** No earlier page is free. */
  #firstFree = 1;

  constructor(store: VersionedPageStore, hash: PageHasher) {
    this.store = store;
    this.hash = hash;
    store.expireOther = () => this.#expireOne();
  }

  /** Whether a volume whose snapshots retain `held` bytes may retain `more`. */
  fitsRetained(held: number, more: number, maxBytes: number): boolean {
    return fitsShare(held, this.admittedBytes, more, maxBytes);
  }

  /** Returns a function that reports whether a reader still holds page versions that are replaced by now. */
  watchOldPages(): () => boolean {
    const { epoch } = this.store;
    const retainers = [...this.retaining];
    return () =>
      this.store.oldestPinned < epoch ||
      retainers.some(({ bytes, oldestEpoch }) => bytes > 0 && oldestEpoch < epoch);
  }

  /** As in `PageStore`. */
  expirePins(maxBytes: number): void {
    this.store.expirePins(maxBytes);
    const retained = (): number => [...this.retaining].reduce((sum, { bytes }) => sum + bytes, 0);
    while (retained() > maxBytes && this.#expireOne());
  }

  /** Expires the oldest snapshot of the volume that retains most. Returns false if none may expire. */
  #expireOne(): boolean {
    const largestFirst = [...this.retaining].sort((one, other) => other.bytes - one.bytes);
    return largestFirst.some((snapshots) => snapshots.expireOldest());
  }

  isShared(page: PageNumber): boolean {
    return this.#references[page]! > 1;
  }

  /** Returns the first free page, with one reference. */
  allocate(): PageNumber {
    const hasGap = this.used < this.#last;
    const page = hasGap ? this.#references.indexOf(0, this.#firstFree) : this.#last + 1;
    this.#firstFree = page + 1;
    this.retain(page);
    return page;
  }

  retain(page: PageNumber): void {
    if (page >= this.#references.length)
      this.#references = grown(this.#references, Math.ceil(page * 1.25) + 1024);
    if (this.#references[page]!++ === 0) this.used++;
    if (page > this.#last) this.#last = page;
  }

  /** Drops a reference. Returns whether the page is now free. */
  release(page: PageNumber): boolean {
    if (--this.#references[page]! > 0) return false;
    this.used--;
    if (page < this.#firstFree) this.#firstFree = page;
    while (this.#last > 0 && this.#references[this.#last] === 0) this.#last--;
    return true;
  }

  /** Drops a reference to a committed page. A free page is zeroed, which takes it out of later checkpoints and backups. */
  erase(page: PageNumber): void {
    if (this.release(page)) this.store.erase(page);
  }

  /** Commits the store, without the free pages at its end. The epoch always advances. */
  commit(): void {
    const end = this.store.pendingPageCount;
    const kept = Math.min(end, Math.max(this.#last, end - TRIM_PAGES));
    for (let page = end; page > kept; page--) this.store.erase(page);
    this.store.truncate(kept);
    this.store.commit();
  }
}
