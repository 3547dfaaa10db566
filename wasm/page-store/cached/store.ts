/**
 * A page store for databases larger than memory: a bounded cache over a scratch backing and the
 * newest checkpoint's files.
 *
 * Only checkpoints are durable. The backing holds versions that no checkpoint has yet, and is
 * emptied when it is opened (decision 0014). A restart reads no pages, because slots point into the
 * checkpoint's files. When a newer checkpoint is durable, `adopt` points them into its files, and
 * frees scratch space and older files.
 */
import { assert } from '../../../src/wire/assert.ts';
import type { PageImages, PageSource, PageStore, ScratchSpace } from '../../page-store.ts';
import { VersionedPageStore } from '../versions.ts';
import { CachedSlots, type CachedSlotsOptions } from './slots.ts';

/** The store closes the backing, even if opening fails. */
export interface CachedPageStoreOptions extends Omit<CachedSlotsOptions, 'maxBytes'> {
  /** Limit on all page versions, in memory or on disk. Default: none. */
  readonly maxBytes?: number | undefined;
}

export interface CheckpointImages {
  readonly pageCount: number;
  /** The hash of all pages; verified if present. */
  readonly hash?: string | undefined;
  /** Oldest first. */
  readonly files: readonly PageImages[];
}

/** Words per page in the index of an image file. */
const INDEX_WORDS = 4;

export function createCachedPageStore(options: CachedPageStoreOptions): PageStore {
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
): PageStore {
  return opened(options, (store) => store.fill(source));
}

/**
 * A page store at epoch 1 over a checkpoint's files. It reads only their indexes. Throws like
 * `copyIntoCachedPageStore`.
 */
export function openCachedPageStore(
  images: CheckpointImages,
  options: CachedPageStoreOptions,
): PageStore {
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

  constructor(options: CachedPageStoreOptions) {
    const { maxBytes = Number.POSITIVE_INFINITY } = options;
    super(new CachedSlots({ ...options, maxBytes }));
  }

  override readonly openScratch = (): ScratchSpace =>
    this.slots.scratch(() => {
      try {
        this.slots.trim();
      } catch (error) {
        this.slots.fail(error);
      }
    });

  get failure(): Error | null {
    return this.slots.failure;
  }

  stats(): { readonly [name: string]: number } {
    return this.slots.stats();
  }

  /** Only for a new store. */
  open({ pageCount, hash, files }: CheckpointImages): void {
    // Reserve capacity for later writes too. Then visit the files newest first: a file's page is
    // current unless a later file has that page or was truncated before it.
    this.reserve(Math.ceil(pageCount * 1.125));
    let limit = pageCount;
    for (let i = files.length - 1; i >= 0; i--) {
      const { number, images } = this.slots.hold(files[i]!);
      limit = Math.min(limit, images.pageCount);
      const index = images.index();
      for (let at = 0; at < index.length; at += INDEX_WORDS) {
        const page = index[at]!;
        if (page < 1 || page > limit || this.slotAt(page, Number.POSITIVE_INFINITY) !== 0) continue;
        const slot = this.placed(page, index[at + 2]!, index[at + 3]!);
        this.slots.place(slot, number, index[at + 1]! - 1);
      }
      this.slots.release(number);
    }
    this.filled(pageCount, hash);
    this.#known = new Set(files.map(({ name }) => name));
  }

  adopt(epoch: number, files: readonly PageImages[]): void {
    const { slots } = this;
    const newer = new Set<number>();
    const fresh: number[] = [];
    try {
      // A new file may precede known ones, if older files were merged.
      for (const file of files.toReversed()) {
        if (this.#known.has(file.name)) {
          newer.add(slots.numberOf(file.name));
          continue;
        }
        const { number, images } = slots.hold(file);
        this.#adoptFile(epoch, images.index(), number, newer);
        newer.add(number);
        fresh.push(number);
      }
      for (const number of fresh) slots.release(number);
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
      const slot = this.slotAt(index[at]!, epoch);
      if (slot === 0 || newer.has(slots.fileOf(slot))) continue;
      const same = slots.lo[slot] === index[at + 2] && slots.hi[slot] === index[at + 3];
      assert(same || newer.size > 0, () => `page ${index[at]} is not the checkpoint's`);
      if (same) slots.place(slot, number, index[at + 1]! - 1);
    }
  }

  override close(): void {
    super.close();
    this.slots.close();
  }
}
