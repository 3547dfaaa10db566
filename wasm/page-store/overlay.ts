/**
 * A page store for provisional writes: its own pages are in memory, on top of a pin of another store. `rebase` discards
 * them and moves to another pin. Readers that have started keep their version, as in any store.
 */
import { must } from '../../src/util/assert.ts';
import {
  PAGE_SIZE,
  type PageNumber,
  type PageStore,
  type Pin,
  readPages,
  readsVersion,
} from '../page-store.ts';

interface Version {
  readonly epoch: number;
  /** Null while the overlay has no base. */
  readonly base: { readonly pin: Pin; versions: number } | null;
  /** Shared with the previous version if that had no pins. The pages themselves are immutable. */
  readonly pages: Map<PageNumber, Uint8Array>;
  readonly pageCount: number;
  pins: number;
}

export class OverlayPages implements PageStore {
  readonly pageSize: number = PAGE_SIZE;
  #current: Version = { epoch: 0, base: null, pages: new Map(), pageCount: 0, pins: 0 };
  /** The current version and the pinned ones, by epoch. */
  readonly #versions = new Map<number, Version>([[0, this.#current]]);
  #open: { readonly pages: Map<PageNumber, Uint8Array>; pageCount: number } | null = null;
  #isWriterStale = false;
  readonly #beforeCommit = new Set<() => void>();
  readonly #onCommit = new Set<() => void>();

  get epoch(): number {
    return this.#current.epoch;
  }

  get pageCount(): number {
    return this.#current.pageCount;
  }

  get pendingPageCount(): number {
    return (this.#open ?? this.#current).pageCount;
  }

  get occupiedBytes(): number {
    return (this.#current.pages.size + (this.#open?.pages.size ?? 0)) * PAGE_SIZE;
  }

  /** Provisional pages are never compared. */
  hash(): string {
    return '';
  }

  /** Discards all writes, and takes over `pin`. Null releases the other store. Call it between transactions. */
  rebase(pin: Pin | null): void {
    this.#open = null;
    this.#isWriterStale = true;
    this.#publish(() => ({
      base: pin && { pin, versions: 0 },
      pages: new Map(),
      pageCount: pin?.pageCount ?? 0,
    }));
  }

  read(epoch: number, offset: number, out: Uint8Array): boolean {
    const isWriter = epoch === Infinity;
    if (isWriter && this.#isWriterStale && readsVersion(offset, out)) {
      // No database has this version, so SQLite discards its cache.
      this.#isWriterStale = false;
      out.fill(0xff);
      return true;
    }
    const version = isWriter ? this.#current : must(this.#versions.get(epoch));
    const written = isWriter ? this.#open?.pages : undefined;
    return readPages(offset, out, (page) => written?.get(page) ?? pageOf(version, page));
  }

  write(page: PageNumber, bytes: Uint8Array): void {
    const open = this.#begin();
    open.pages.set(page, bytes.slice());
    open.pageCount = Math.max(open.pageCount, page);
  }

  truncate(pages: number): void {
    const open = this.#begin();
    for (const page of open.pages.keys()) if (page > pages) open.pages.delete(page);
    open.pageCount = pages;
  }

  #begin(): { readonly pages: Map<PageNumber, Uint8Array>; pageCount: number } {
    return (this.#open ??= { pages: new Map(), pageCount: this.pageCount });
  }

  commit(): void {
    const open = this.#open;
    if (open === null) return;
    this.#open = null;
    this.#publish(({ base, pages: old, pins }) => {
      const pages = pins > 0 ? new Map(old) : old;
      for (const [page, bytes] of open.pages) pages.set(page, bytes);
      return { base, pages, pageCount: open.pageCount };
    });
  }

  #publish(next: (old: Version) => Omit<Version, 'epoch' | 'pins'>): void {
    for (const listener of this.#beforeCommit) listener();
    const old = this.#current;
    this.#current = { ...next(old), epoch: old.epoch + 1, pins: 0 };
    this.#versions.set(this.epoch, this.#current);
    if (this.#current.base !== null) this.#current.base.versions++;
    this.#collect(old);
    for (const listener of this.#onCommit) listener();
  }

  #collect(version: Version): void {
    if (version.pins > 0 || version === this.#current) return;
    this.#versions.delete(version.epoch);
    if (version.base !== null && --version.base.versions === 0) version.base.pin.release();
  }

  abort(): void {
    this.#open = null;
  }

  pin(): Pin {
    const version = this.#current;
    const { epoch, pageCount } = version;
    let isReleased = false;
    version.pins++;
    return {
      epoch,
      pageCount,
      hash: '',
      slabs: version.base?.pin.slabs,
      page: (page, caches) => pageOf(version, page, caches),
      frameOf: (page) => (version.pages.has(page) ? 0 : (version.base?.pin.frameOf?.(page) ?? 0)),
      pageHash: () => ({ lo: 0, hi: 0 }),
      changedSince: () => Int32Array.from({ length: pageCount }, (_, at) => at + 1),
      release: () => {
        if (isReleased) return;
        isReleased = true;
        version.pins--;
        this.#collect(version);
      },
    };
  }

  onBeforeCommit(listener: () => void): () => void {
    this.#beforeCommit.add(listener);
    return () => void this.#beforeCommit.delete(listener);
  }

  onCommit(listener: () => void): () => void {
    this.#onCommit.add(listener);
    return () => void this.#onCommit.delete(listener);
  }

  close(): void {
    this.rebase(null);
  }
}

function pageOf({ pages, base }: Version, page: PageNumber, caches?: boolean): Uint8Array | null {
  return pages.get(page) ?? base?.pin.page(page, caches) ?? null;
}
