/**
 * The pages of a snapshot that is not installed yet. They outlive the connection. The next request
 * offers their hashes, so any node sends only the pages that are missing or have changed.
 */

import { HASH_BYTES } from '../../wasm/page-store/hashes.ts';
import { PAGE_SIZE, type PageBacking } from '../../wasm/page-store.ts';
import type { FileFolder } from '../platform/files.ts';
import { openFileBacking, removeFileBacking } from '../storage/page-backing/file.ts';
import type { FeedPage } from '../wire/stream/observe.ts';
import { STAGED_MEMORY_PAGES } from './limits.ts';

const FILE = 'snapshot.scratch';

/** Pages that the observer has without a download. They may be outdated or wrong, because each is verified by its hash. */
export interface PageSeed {
  /** The low and the high half of each page's hash. Both are 0 for a page that is zero or missing. */
  readonly hashes: Int32Array;
  /** The view is valid until the next call. */
  readonly read: (page: number) => Uint8Array;
}

interface StagedPage extends FeedPage {
  /** Its place in the file, which then has its bytes; otherwise -1. */
  readonly slot: number;
}

export class StagedPages {
  readonly #folder: FileFolder | undefined;
  readonly #pages = new Map<number, StagedPage>();
  /** Has the pages that `#pages` lacks. */
  #seed: PageSeed | undefined;
  #file: PageBacking | null = null;
  #slots = 0;

  /** Without a folder, all pages stay in memory. */
  constructor(folder: FileFolder | undefined, seed?: PageSeed) {
    this.#folder = folder;
    this.#seed = seed;
    if (folder) removeFileBacking(folder, FILE);
  }

  /** Throws `STORAGE_FAILED`. */
  add(pages: readonly FeedPage[]): void {
    const slots: number[] = [];
    const images: Uint8Array[] = [];
    for (const { page, hashLo, hashHi, bytes } of pages) {
      const slot = bytes === null ? -1 : this.#slotFor(page);
      this.#pages.set(page, { page, hashLo, hashHi, slot, bytes: slot < 0 ? bytes : null });
      if (slot < 0) continue;
      slots.push(slot);
      images.push(bytes!);
    }
    if (slots.length === 0) return;
    this.#file ??= openFileBacking(this.#folder!, FILE);
    this.#file.write(Int32Array.from(slots), images, slots.length);
  }

  #slotFor(page: number): number {
    const old = this.#pages.get(page);
    if (old && (old.bytes !== null || old.slot >= 0)) return old.slot;
    return this.#folder && this.#pages.size >= STAGED_MEMORY_PAGES ? this.#slots++ : -1;
  }

  /** Throws `STORAGE_FAILED`. */
  get(page: number): FeedPage {
    const staged = this.#pages.get(page);
    if (staged === undefined) {
      const { hashes, read } = this.#seed!;
      return {
        page,
        hashLo: hashes[2 * page - 2]!,
        hashHi: hashes[2 * page - 1]!,
        bytes: read(page),
      };
    }
    if (staged.slot < 0) return staged;
    const bytes = new Uint8Array(PAGE_SIZE);
    this.#file!.read(staged.slot, bytes);
    return { ...staged, bytes };
  }

  /** The staged pages up to `pageCount`, together with `others`, ascending. */
  union(pageCount: number, others: Int32Array): Int32Array {
    const pages = [...this.#pages.keys()].filter((page) => page <= pageCount);
    for (const page of others) if (!this.#pages.has(page)) pages.push(page);
    const hashes = this.#seed?.hashes ?? [];
    const known = new Set(hashes.length > 0 ? pages : []);
    for (let page = 1; page <= pageCount && 2 * page <= hashes.length; page++)
      if ((hashes[2 * page - 2] || hashes[2 * page - 1]) && !known.has(page)) pages.push(page);
    return Int32Array.from(pages).sort();
  }

  /**
   * Returns the hashes of `base`, overlaid with those of the staged pages. A page whose hash does
   * not fit in `maxBytes` is discarded, because no node would verify it.
   */
  offer(base: Uint8Array, maxBytes: number): Uint8Array {
    const seeded = this.#seed?.hashes.subarray(0, 2 * Math.floor(maxBytes / HASH_BYTES));
    if (seeded !== undefined) this.#seed = { ...this.#seed!, hashes: seeded };
    let length = Math.max(base.length, seeded?.byteLength ?? 0);
    for (const page of this.#pages.keys()) {
      if (page * HASH_BYTES > maxBytes) this.#pages.delete(page);
      else length = Math.max(length, page * HASH_BYTES);
    }
    const hashes = new Uint8Array(length);
    hashes.set(base);
    const view = new DataView(hashes.buffer);
    for (const [at, half] of seeded?.entries() ?? []) view.setInt32(4 * at, half, true);
    for (const { page, hashLo, hashHi } of this.#pages.values()) {
      view.setInt32((page - 1) * HASH_BYTES, hashLo, true);
      view.setInt32((page - 1) * HASH_BYTES + 4, hashHi, true);
    }
    return hashes;
  }

  clear(): void {
    this.#seed = undefined;
    this.#pages.clear();
    this.#file?.close();
    this.#file = null;
    this.#slots = 0;
  }
}
