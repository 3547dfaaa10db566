/** Page stores for the tests of threads, which run both ends of the page protocol in one thread. */
import { PageSlot } from '../../src/node/reads/page-slot.ts';
import { createCachedPageStore } from '../../wasm/page-store/cached/store.ts';
import { createMemoryPageStore } from '../../wasm/page-store/memory.ts';
import { ScratchPages } from '../../wasm/page-store/scratch.ts';
import { SharedPages } from '../../wasm/page-store/volumes/shared-pages.ts';
import { Volume } from '../../wasm/page-store/volumes/volume.ts';
import { PAGE_SIZE, type PageHasher, type PageStore } from '../../wasm/page-store.ts';
import { Sleeper } from '../../wasm/reader-thread/sleep.ts';

/** The pages of these tests repeat one byte. */
const hash: PageHasher = (page, bytes) => ({ lo: bytes[0]!, hi: bytes[0]! && page });

export function fillPage(store: PageStore, page: number, value: number): void {
  const bytes = new Uint8Array(PAGE_SIZE).fill(value);
  const { lo, hi } = hash(page, bytes);
  store.write(page, bytes, lo, hi);
}

export function memoryStore(): ReturnType<typeof createMemoryPageStore> {
  return createMemoryPageStore({ maxBytes: Infinity });
}

/** `disk` has the byte of each place in the backing. */
export function cachedStore(
  frames: number,
  disk: number[] = [],
): ReturnType<typeof createCachedPageStore> {
  return createCachedPageStore({
    cacheBytes: frames * PAGE_SIZE,
    hash,
    backing: {
      read: (place, out) => void out.fill(disk[place]!),
      write(places, pages, count) {
        for (let i = 0; i < count; i++) disk[places[i]!] = pages[i]![0]!;
      },
      truncate() {},
      close() {},
    },
  });
}

/** A named database. Another one takes the first pages of the store, so page numbers differ. */
export function volumeStore(frames: number): PageStore {
  const shared = new SharedPages(cachedStore(frames), hash);
  const [other, volume] = [0, 1].map(() => new Volume(shared, () => {})) as [Volume, Volume];
  for (const one of [other, volume]) Array.from(one.load({ chunks: [], pageCount: 0 }));
  for (let page = 1; page <= 3; page++) fillPage(other, page, 251);
  other.commit();
  return volume;
}

/** The pages of a transaction, over `pages` pages of ones. */
export function transactionStore(pages: number): PageStore {
  const base = cachedStore(64);
  for (let page = 1; page <= pages; page++) fillPage(base, page, 1);
  base.commit();
  return new ScratchPages(base.pin());
}

/** The owner responds synchronously, so nothing blocks. */
export function joinedEnds(now: () => number = () => 0): { slot: PageSlot; sleeper: Sleeper } {
  const slot = new PageSlot(now);
  const sleeper = new Sleeper(slot.control, () => 0);
  sleeper.begin(1);
  return { slot, sleeper };
}
