/** A thread sees the pinned pages regardless of read-ahead, eviction and later writes. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type PageSlot, pinnedPages, storePages } from '../../src/node/reads/page-slot.ts';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import {
  cachedStore,
  fillPage,
  joinedEnds,
  memoryStore,
  volumeStore,
} from '../../test/support/thread-pages.ts';
import { OverlayPages } from '../page-store/overlay.ts';
import { PAGE_SIZE, type PageStore, type Pin } from '../page-store.ts';
import type { PageRequest } from './protocol.ts';
import { PagesGone, RemotePages } from './remote-pages.ts';

/** Both ends in one thread. */
class Joined {
  readonly store: PageStore;
  readonly remote: RemotePages;
  readonly asked: (readonly [first: number, loads: number])[] = [];
  /** The pages that the owner has copied. */
  copies = 0;
  pin: Pin | null = null;
  /** Maximum pages per response. */
  patience = Infinity;
  readonly #slot: PageSlot;
  #clockReads = 0;
  #seen = 0;

  constructor(store: PageStore) {
    const { slot, sleeper } = joinedEnds(() => this.#clockReads++ / this.patience);
    this.store = store;
    this.#slot = slot;
    this.remote = new RemotePages(slot.ring, sleeper, (request) => this.#answer(request));
    this.look(false);
  }

  #answer(request: PageRequest): void {
    this.asked.push([request.first, request.loads]);
    if (this.pin === null) {
      this.#slot.refuse();
      return;
    }
    const pages = pinnedPages(this.pin);
    const copy = (page: number, out: Uint8Array, caches: boolean): boolean => {
      this.copies++;
      return pages.copy(page, out, caches);
    };
    this.#slot.answer(request, { ...pages, copy });
  }

  /** Starts the next read. `known` is whether the owner reports the changed pages. */
  look(known: boolean): void {
    this.pin?.release();
    this.pin = this.store.pin('expirable');
    const stale = known ? this.pin.changedSince(this.#seen) : null;
    this.remote.switchTo(this.#slot.snapshot(this.pin, stale));
    this.#seen = this.pin.epoch;
  }

  /** Returns whether the page exists, and the byte that it repeats. */
  read(page: number, out: Uint8Array = new Uint8Array(PAGE_SIZE)): [boolean, number] {
    const present = this.remote.read(this.remote.epoch, (page - 1) * PAGE_SIZE, out.fill(255));
    expect(Buffer.compare(out.subarray(1), out.subarray(0, -1))).toBe(0);
    return [present, out[0]!];
  }

  scan(): void {
    const pages = Array.from({ length: this.pin!.pageCount }, (_, at) => at + 1);
    expect(pages.map((page) => this.read(page)[1])).toEqual(pages.map(byteOf));
  }
}

function byteOf(page: number): number {
  return 1 + (page % 250);
}

function filled<T extends PageStore>(store: T, pages: number): T {
  for (let page = 1; page <= pages; page++) fillPage(store, page, byteOf(page));
  store.commit();
  return store;
}

/** A store whose pages are all on disk, with `frames` free frames. */
function cold(frames: number, pages: number, disk?: number[]): ReturnType<typeof cachedStore> {
  const store = filled(cachedStore(frames, disk), pages);
  for (let page = 1; page <= 3 * frames; page++) fillPage(store, pages + page, 1);
  store.abort();
  return store;
}

function diskReads(store: PageStore): number {
  return store.stats!()['pageCacheMisses']!;
}

describe('RemotePages', () => {
  test.each([
    ['the memory store', () => filled(memoryStore(), 9000)],
    ['the page cache', () => filled(cachedStore(1000), 1000)],
    ['a named database', () => filled(volumeStore(1100), 1000)],
    [
      'the base of an overlay',
      () => {
        const overlay = new OverlayPages();
        overlay.rebase(filled(memoryStore(), 1000).pin());
        return overlay;
      },
    ],
  ])('a scan reads %s in place, and needs no request when it is repeated', (_, open) => {
    const joined = new Joined(open());
    joined.scan();
    expect(joined.copies).toBe(0);
    joined.asked.length = 0;
    joined.scan();
    expect(joined.asked).toEqual([]);
  });

  test('after a write, only the changed page is requested', () => {
    const joined = new Joined(filled(memoryStore(), 500));
    joined.scan();
    fillPage(joined.store, 300, byteOf(300));
    joined.store.commit();
    joined.asked.length = 0;
    joined.look(true);
    joined.scan();
    expect(joined.asked).toEqual([[300, 1]]);
  });

  test('pages from disk enter the page cache, where another thread reads them in place', () => {
    const store = cold(1500, 1500);
    new Joined(store).scan();
    expect(diskReads(store)).toBe(1500);
    const second = new Joined(store);
    second.scan();
    expect([diskReads(store), second.copies]).toEqual([1500, 0]);
  });

  test('a scan of a database that exceeds the page cache fills a quarter of it', () => {
    const store = cold(400, 1000);
    const joined = new Joined(store);
    joined.scan();
    const cached = (): number =>
      Array.from({ length: 1000 }, (_, at) => joined.pin!.frameOf!(at + 1)).filter(Boolean).length;
    expect(cached()).toBe(100);
    const other = new Joined(store);
    for (const page of [900, 700, 500]) other.read(page);
    expect(cached()).toBe(103);
  });

  test('a scan through a tiny cache reads each page from disk once', () => {
    const store = cold(4, 3000);
    const joined = new Joined(store);
    joined.scan();
    expect(diskReads(store)).toBe(3000);
    // The ring has reused the frames of the first pages.
    expect(joined.read(100)).toEqual([true, byteOf(100)]);
    expect(diskReads(store)).toBe(3001);
  });

  test('a corrupt page from disk fails the request', () => {
    const disk: number[] = [];
    const joined = new Joined(cold(4, 10, disk));
    disk.fill(99);
    expect(() => joined.read(1)).toThrow(expect.objectContaining({ code: 'STORAGE_FAILED' }));
  });

  test('read-ahead grows for sequential reads, and random reads load single pages', () => {
    const joined = new Joined(cold(4, 1900));
    for (let page = 1; page <= 300; page++) joined.read(page);
    expect(joined.asked).toEqual([
      [1, 8],
      [9, 16],
      [25, 32],
      [57, 64],
      [121, 128],
      [249, 256],
      // Requested ahead of its use.
      [505, 256],
    ]);
    joined.asked.length = 0;
    for (const page of [1800, 505, 1500, 1503]) joined.read(page);
    expect(joined.read(1901)).toEqual([false, 0]);
    expect(joined.asked).toEqual([
      [1800, 1],
      [761, 256],
      [1500, 1],
      [1503, 8],
    ]);
  });

  test('a copy is repeated if the owner reuses the frame meanwhile', () => {
    const joined = new Joined(filled(cachedStore(4), 4));
    let copies = 0;
    class Interrupted extends Uint8Array {
      override set(bytes: Uint8Array): void {
        super.set(bytes);
        if (++copies > 1) return;
        for (let page = 1; page <= 12; page++) fillPage(joined.store, page, 200);
        joined.store.commit();
        super.set(bytes.subarray(100), 100);
        expect(this[100]).toBe(200);
      }
    }
    expect(joined.read(2, new Interrupted(PAGE_SIZE))).toEqual([true, byteOf(2)]);
    expect(copies).toBe(2);
  });

  test('a read whose pin has expired fails instead of reading reused frames', () => {
    const joined = new Joined(filled(memoryStore(), 4));
    joined.scan();
    fillPage(joined.store, 2, 200);
    joined.store.commit();
    joined.store.expirePins!(0);
    fillPage(joined.store, 3, 201);
    expect(() => joined.read(2)).toThrow(expect.objectContaining({ code: 'SNAPSHOT_TOO_OLD' }));
  });

  test('a page is copied if its frame is in a segment that the thread does not have', () => {
    const store = filled(memoryStore(), 1);
    const { slot, sleeper } = joinedEnds();
    const ask = (request: PageRequest): void => slot.answer(request, storePages(store, Infinity));
    const remote = new RemotePages(slot.ring, sleeper, ask);
    remote.switchTo({ ...slot.snapshot(store, null), pageCount: 8200 });
    // Another thread starts after the store has grown.
    joinedEnds().slot.snapshot(filled(store, 8200), null);
    const out = new Uint8Array(1);
    remote.read(remote.epoch, 8199 * PAGE_SIZE, out);
    expect(out[0]).toBe(byteOf(8200));
  });

  test('reads may cover part of a page or cross page boundaries', () => {
    const store = memoryStore();
    fillPage(store, 1, 1);
    fillPage(store, 3, 3);
    store.commit();
    const { remote } = new Joined(store);
    const out = new Uint8Array(PAGE_SIZE * 2);
    expect(remote.read(1, PAGE_SIZE - 10, out)).toBe(false);
    expect([out[9], out[10], out[PAGE_SIZE + 9], out[PAGE_SIZE + 10]]).toEqual([1, 0, 0, 3]);
    const header = new Uint8Array(16);
    expect(remote.read(1, 24, header)).toBe(true);
    expect(new Set(header)).toEqual(new Set([1]));
  });

  test('a read that the owner has closed throws PagesGone', () => {
    const joined = new Joined(filled(memoryStore(), 1));
    joined.pin!.release();
    joined.pin = null;
    expect(() => joined.read(1)).toThrow(PagesGone);
  });

  test.each([
    ['the memory store', memoryStore],
    ['a small cache', () => cachedStore(8)],
    ['a named database', () => volumeStore(8)],
  ])('random reads, writes and truncations match the pin in %s', async (_, open) => {
    const page = fc.integer({ min: 1, max: 90 });
    const step = fc.oneof(
      { weight: 6, arbitrary: fc.record({ read: page }) },
      { weight: 4, arbitrary: fc.record({ write: page, value: fc.integer({ min: 1, max: 250 }) }) },
      { weight: 1, arbitrary: fc.record({ cut: page }) },
      { weight: 1, arbitrary: fc.record({ commit: fc.boolean() }) },
      {
        weight: 1,
        arbitrary: fc.record({ look: fc.boolean(), patience: fc.integer({ min: 1, max: 99 }) }),
      },
    );
    await fc.assert(
      fc.property(fc.array(step, { minLength: 200, maxLength: 400, size: 'max' }), (steps) => {
        const joined = new Joined(open());
        const { store } = joined;
        for (const one of steps) {
          if ('write' in one) fillPage(store, one.write, one.value);
          else if ('cut' in one) store.truncate(Math.min(one.cut, store.pendingPageCount));
          else if ('commit' in one) store[one.commit ? 'commit' : 'abort']();
          else if ('look' in one) {
            store.commit();
            joined.look(one.look);
            joined.patience = one.patience;
          } else {
            const value = joined.pin!.page(one.read)?.[0];
            expect(joined.read(one.read)).toEqual([value !== undefined, value ?? 0]);
          }
        }
      }),
      { numRuns: ciOrCampaign(6, 20) },
    );
  });
});
