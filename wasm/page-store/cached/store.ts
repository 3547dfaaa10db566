/**
 * A page store for databases larger than memory: a bounded cache over a scratch backing and the
 * newest checkpoint's files.
 *
 * Only checkpoints are durable. The backing holds versions that no checkpoint has yet, and is
 * emptied when it is opened (decision 0014). A restart reads no pages, because slots point into the
 * checkpoint's files. When a newer checkpoint is durable, `adopt` points them into its files, and
 * frees scratch space and older files.
 *
 * A lazy store does not read the files' indexes either. It *maps* a group of pages when one of them
 * is first read, written or truncated. An unmapped group is therefore the same in every later
 * checkpoint, and can be mapped from the files that were adopted last. A group that was only read
 * may be unmapped again, which bounds the memory of a scan.
 */
import { assert, must } from '../../../src/util/assert.ts';
import {
  type OpenPageImages,
  PAGE_SIZE,
  type PageImages,
  type PageNumber,
  type PageSource,
  type PageStore,
  type ScratchSpace,
} from '../../page-store.ts';
import { VersionedPageStore } from '../versions.ts';
import { CachedSlots, type CachedSlotsOptions } from './slots.ts';

/** The store closes the backing, even if opening fails. */
export interface CachedPageStoreOptions extends Omit<CachedSlotsOptions, 'maxBytes'> {
  /** Limit on all page versions, in memory or on disk. Default: none. */
  readonly maxBytes?: number | undefined;
  /** Groups of pages that a lazy store keeps mapped, besides those that were written. */
  readonly mappedGroups?: number | undefined;
}

export interface CheckpointImages {
  readonly pageCount: number;
  /** The hash of all pages; verified if present. */
  readonly hash?: string | undefined;
  /** Oldest first. */
  readonly files: readonly PageImages[];
  /** Reads the indexes in parts, on demand. `hash` is then required, and trusted. */
  readonly isLazy?: boolean | undefined;
}

interface HeldFile {
  readonly number: number;
  readonly images: OpenPageImages;
}

/** Words per page in the index of an image file. */
const INDEX_WORDS = 4;
/** Pages that a lazy store maps together. */
const GROUP_PAGES = 256;
/** Covers 1 GiB of pages with 9 MB of slots. */
const MAPPED_GROUPS = 1024;

export function createCachedPageStore(
  options: CachedPageStoreOptions,
): PageStore & VersionedPageStore {
  return new CachedPageStore(options);
}

/** Scratch space without a page store, for threads. Releasing it closes the backing. */
export function openScratchSpace(options: CachedPageStoreOptions): ScratchSpace {
  const slots = new CachedSlots({ ...options, maxBytes: options.maxBytes ?? Infinity });
  return slots.scratch(() => slots.close());
}

/** A page store at epoch 1 with a copy of the pages of `source`. Throws `CORRUPT`, `PageStoreFull`, `STORAGE_FAILED`. */
export function copyIntoCachedPageStore(
  source: PageSource,
  options: CachedPageStoreOptions,
): PageStore & VersionedPageStore {
  return opened(options, (store) => store.fill(source));
}

/**
 * A page store at epoch 1 over a checkpoint's files. It reads at most their indexes. Throws like
 * `copyIntoCachedPageStore`.
 */
export function openCachedPageStore(
  images: CheckpointImages,
  options: CachedPageStoreOptions,
): PageStore & VersionedPageStore {
  return opened(options, (store) => store.open(images));
}

function opened(
  options: CachedPageStoreOptions,
  fill: (store: CachedPageStore) => void,
): CachedPageStore {
  const store = new CachedPageStore(options);
  try {
    fill(store);
    return store;
  } catch (error) {
    store.close();
    throw error;
  }
}

class CachedPageStore extends VersionedPageStore<CachedSlots> {
  /** Names of the files of the checkpoint that was adopted last. */
  #known: ReadonlySet<string> = new Set();
  /** Those files in a lazy store, newest first. */
  #sources: readonly HeldFile[] = [];
  /** Per group of pages: 1 while it is unmapped. */
  #unmapped = new Uint8Array(0);
  #unmappedPages = 0;
  /** The page count at epoch 1. */
  #openedPages = 0;
  /** No page up to this one has been truncated since. */
  #keptPages = Number.POSITIVE_INFINITY;
  /** The groups that may be unmapped, oldest first. */
  readonly #mapped: number[] = [];
  readonly #mappedMax: number;

  constructor(options: CachedPageStoreOptions) {
    const { maxBytes = Number.POSITIVE_INFINITY } = options;
    super(new CachedSlots({ ...options, maxBytes }));
    this.#mappedMax = options.mappedGroups ?? MAPPED_GROUPS;
  }

  override readonly openScratch = (): ScratchSpace =>
    this.slots.scratch(() => {
      try {
        this.slots.trim();
      } catch (error) {
        this.slots.fail(error);
      }
    });

  wipeScratch(): Generator<void, void, void> {
    return this.slots.wipe();
  }

  get failure(): Error | null {
    return this.slots.failure;
  }

  override get occupiedBytes(): number {
    return super.occupiedBytes + this.#unmappedPages * PAGE_SIZE;
  }

  stats(): { readonly [name: string]: number } {
    const stats = this.slots.stats();
    const images = this.#unmappedPages - this.#sources.length;
    return { ...stats, pageImageBytes: stats['pageImageBytes']! + images * PAGE_SIZE };
  }

  /** Only for a new store. */
  open({ pageCount, hash, files, isLazy }: CheckpointImages): void {
    this.#known = new Set(files.map(({ name }) => name));
    this.#holdSources(files);
    if (isLazy && pageCount > 0) {
      this.#unmapped = new Uint8Array(Math.ceil(pageCount / GROUP_PAGES)).fill(1);
      this.#unmappedPages = this.#openedPages = pageCount;
      const half = (at: number): number => Number.parseInt(must(hash).slice(at, at + 8), 16);
      this.addHash(half(8), half(0));
    } else {
      // Reserve capacity for later writes too.
      this.reserve(Math.ceil(pageCount * 1.125));
      this.#place(1, pageCount, ({ images }) => images.index(), true);
      this.#holdSources([]);
    }
    this.filled(pageCount, hash);
  }

  /** Replaces `#sources`. */
  #holdSources(files: readonly PageImages[]): void {
    const before = this.#sources;
    this.#sources = files.toReversed().map((file) => this.slots.files.hold(file));
    for (const { number } of before) this.slots.files.remove(number);
  }

  protected override isMapped(page: PageNumber): boolean {
    return page > this.#openedPages || this.#unmapped[groupOf(page)] !== 1;
  }

  protected override map(page: PageNumber): void {
    if (this.isMapped(page)) return;
    const group = groupOf(page);
    const [first, last] = this.#pagesOf(group);
    this.slots.guarded(() => {
      // A failed read must leave the group unmapped, or its pages would read as zeros.
      const indexes = this.#sources.map(({ images }) => images.index([first, last]));
      if (this.#mapped.push(group) > this.#mappedMax) this.#unmap(this.#mapped.shift()!);
      this.#unmapped[group] = 0;
      this.#unmappedPages -= last - first + 1;
      this.#place(first, last, (_, at) => indexes[at]!, false);
    });
  }

  #unmap(group: number): void {
    const [first, last] = this.#pagesOf(group);
    if (last > this.#keptPages || !this.unplace(first, last)) return;
    this.#unmapped[group] = 1;
    this.#unmappedPages += last - first + 1;
  }

  #pagesOf(group: number): [first: PageNumber, last: PageNumber] {
    return [group * GROUP_PAGES + 1, Math.min((group + 1) * GROUP_PAGES, this.#openedPages)];
  }

  override truncate(pages: number): void {
    this.#keptPages = Math.min(this.#keptPages, pages);
    super.truncate(pages);
  }

  /**
   * Gives the pages from `first` to `last` their slots in `#sources`. A file's page is current
   * unless a later file has that page or was truncated before it.
   */
  #place(
    first: PageNumber,
    last: PageNumber,
    indexOf: (file: HeldFile, at: number) => Int32Array,
    addsHashes: boolean,
  ): void {
    let limit = last;
    for (const [position, file] of this.#sources.entries()) {
      limit = Math.min(limit, file.images.pageCount);
      const index = indexOf(file, position);
      for (let at = 0; at < index.length; at += INDEX_WORDS) {
        const page = index[at]!;
        if (page < first || page > limit || this.slotAt(page, Infinity) !== 0) continue;
        const slot = this.placed(page, index[at + 2]!, index[at + 3]!);
        this.slots.place(slot, file.number, index[at + 1]! - 1);
        if (addsHashes) this.addHash(index[at + 2]!, index[at + 3]!);
      }
    }
  }

  adopt(epoch: number, files: readonly PageImages[]): void {
    const { slots } = this;
    const newer = new Set<number>();
    const fresh: number[] = [];
    try {
      // A new file may precede known ones, if older files were merged.
      for (const file of files.toReversed()) {
        if (this.#known.has(file.name)) {
          newer.add(slots.files.numberOf(file.name));
          continue;
        }
        const { number, images } = slots.files.hold(file);
        this.#adoptFile(epoch, images.index(), number, newer);
        newer.add(number);
        fresh.push(number);
      }
      this.#holdSources(this.#openedPages > 0 ? files : []);
      for (const number of fresh) slots.files.remove(number);
      this.#known = new Set(files.map(({ name }) => name));
      slots.trim();
    } catch (error) {
      slots.fail(error);
    }
  }

  /** The newest file with a page wins, so slots that point into `newer` files are skipped. */
  #adoptFile(epoch: number, index: Int32Array, number: number, newer: ReadonlySet<number>): void {
    const { slots } = this;
    for (let at = 0; at < index.length; at += INDEX_WORDS) {
      if (!this.isMapped(index[at]!)) continue;
      const slot = this.slotAt(index[at]!, epoch);
      if (slot === 0 || newer.has(slots.fileOf(slot))) continue;
      const same = slots.lo[slot] === index[at + 2] && slots.hi[slot] === index[at + 3];
      assert(same || newer.size > 0, () => `page ${index[at]} is not the checkpoint's`);
      if (same) slots.place(slot, number, index[at + 1]! - 1);
    }
  }
}

function groupOf(page: PageNumber): number {
  return Math.floor((page - 1) / GROUP_PAGES);
}
