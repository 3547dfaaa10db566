/** A thread sees the pinned pages regardless of caching, read-ahead, eviction and later writes. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { PAGE_SIZE, type PageStore, type Pin } from '../page-store.ts';
import { CONTROL, CONTROL_WORDS, PAGE_STATE, SLOT_PAGES } from './protocol.ts';
import { PagesGone, RemotePages } from './remote-pages.ts';
import { Sleeper } from './sleep.ts';

/** Both ends in one thread. The owner responds synchronously, so nothing blocks. */
class Joined {
  readonly store: PageStore = createMemoryPageStore({ maxBytes: 64 * 1024 * 1024 });
  readonly remote: RemotePages;
  readonly asked: (readonly [first: number, count: number])[] = [];
  pin: Pin | null = null;
  /** Maximum pages per response. */
  patience = SLOT_PAGES;
  readonly #words: Int32Array;
  readonly #slot: Uint8Array;
  #seen = 0;

  constructor(cachePages: number) {
    const control = new SharedArrayBuffer(4 * CONTROL_WORDS);
    const slot = new SharedArrayBuffer(SLOT_PAGES * PAGE_SIZE);
    this.#words = new Int32Array(control);
    this.#slot = new Uint8Array(slot);
    const sleeper = new Sleeper(control, () => 0);
    sleeper.begin(1);
    this.remote = new RemotePages(
      slot,
      sleeper,
      (first, count) => this.#answer(first, count),
      cachePages,
    );
  }

  #answer(first: number, count: number): void {
    this.asked.push([first, count]);
    const given = this.pin === null ? -1 : Math.min(count, this.patience);
    for (let i = 0; i < given; i++) {
      const page = this.pin!.page(first + i);
      this.#words[CONTROL.states + i] = page === null ? PAGE_STATE.absent : PAGE_STATE.present;
      if (page !== null) this.#slot.set(page, i * PAGE_SIZE);
    }
    this.#words[CONTROL.answered] = given;
    this.#words[CONTROL.answers]!++;
  }

  write(page: number, value: number): void {
    this.store.write(page, new Uint8Array(PAGE_SIZE).fill(value), value, page);
  }

  /** Starts the next read. `known` is whether the owner reports the changed pages. */
  look(known: boolean): void {
    this.pin?.release();
    this.pin = this.store.pin();
    const { epoch, pageCount } = this.pin;
    this.remote.switchTo(epoch, pageCount, known ? this.pin.changedSince(this.#seen) : null);
    this.#seen = epoch;
  }

  /** Returns whether the page exists, and its first byte. */
  read(page: number): readonly [present: boolean, value: number] {
    const out = new Uint8Array(PAGE_SIZE).fill(255);
    const present = this.remote.read(this.remote.epoch, (page - 1) * PAGE_SIZE, out);
    expect(out.every((byte) => byte === out[0])).toBe(true);
    return [present, out[0]!];
  }
}

function filled(pages: number, cachePages: number): Joined {
  const joined = new Joined(cachePages);
  for (let page = 1; page <= pages; page++) joined.write(page, page % 250);
  joined.store.commit();
  joined.look(false);
  return joined;
}

describe('RemotePages', () => {
  test('read-ahead grows for sequential reads and resets for random ones', () => {
    const joined = filled(1900, 6 * SLOT_PAGES);
    for (let page = 1; page <= 300; page++) expect(joined.read(page)).toEqual([true, page % 250]);
    expect(joined.asked).toEqual([
      [1, 16],
      [17, 32],
      [49, 64],
      [113, 128],
      [241, 256],
      // Requested ahead of their use.
      [497, 256],
      [753, 256],
      [1009, 256],
    ]);
    expect(joined.read(1850)).toEqual([true, 100]);
    expect(joined.asked.at(-1)).toEqual([1850, 8]);
    expect(joined.read(1900)).toEqual([true, 150]);
    expect(joined.asked.at(-1)).toEqual([1900, 1]);
    expect(joined.read(1901)).toEqual([false, 0]);
    expect(joined.asked).toHaveLength(10);
  });

  test('with a full cache, random reads fetch single pages and scans still read ahead', () => {
    const joined = filled(3000, 4 * SLOT_PAGES);
    for (let page = 1; page <= 496; page++) joined.read(page);
    joined.asked.length = 0;
    for (const page of [2800, 1265, 2600, 2400, 2403]) joined.read(page);
    expect(joined.asked).toEqual([
      [2800, 1],
      [1265, 256],
      [1521, 256],
      [2600, 1],
      [2400, 1],
      [2403, 8],
    ]);
  });

  test('a scan through a full cache requests each page once', () => {
    const joined = filled(9000, 2048);
    for (let page = 1; page <= 9000; page++) {
      // An interior page of the table.
      if (page % 400 === 0) joined.read(page + 170);
      expect(joined.read(page)).toEqual([true, page % 250]);
    }
    expect(joined.asked.reduce((sum, [, count]) => sum + count, 0)).toBe(9000);
  });

  test('a scan that is longer than the cache evicts the pages that it has passed', () => {
    const joined = filled(9000, 2048);
    for (let page = 1; page <= 9000; page++) joined.read(page);
    joined.asked.length = 0;
    for (const page of [1700, 7500, 8500]) expect(joined.read(page)).toEqual([true, page % 250]);
    expect(joined.asked.map(([first]) => first)).toEqual([7500]);
  });

  test('a scan that fits in the cache needs no requests when it is repeated', () => {
    const joined = filled(2048, 2048);
    for (let page = 1; page <= 2048; page++) joined.read(page);
    joined.asked.length = 0;
    joined.look(true);
    for (let page = 1; page <= 2048; page++) joined.read(page);
    expect(joined.asked).toEqual([]);
  });

  test('reads may cover part of a page or cross page boundaries', () => {
    const joined = new Joined(2 * SLOT_PAGES);
    joined.write(1, 1);
    joined.write(3, 3);
    joined.store.commit();
    joined.look(false);
    const out = new Uint8Array(PAGE_SIZE * 2);
    expect(joined.remote.read(1, PAGE_SIZE - 10, out)).toBe(false);
    expect([out[9], out[10], out[PAGE_SIZE + 9], out[PAGE_SIZE + 10]]).toEqual([1, 0, 0, 3]);
    const header = new Uint8Array(16);
    expect(joined.remote.read(1, 24, header)).toBe(true);
    expect(new Set(header)).toEqual(new Set([1]));
  });

  test('a read that the owner has closed throws PagesGone', () => {
    const joined = new Joined(2 * SLOT_PAGES);
    joined.write(1, 1);
    joined.store.commit();
    joined.look(false);
    joined.pin!.release();
    joined.pin = null;
    expect(() => joined.read(1)).toThrow(PagesGone);
  });

  test('random reads, writes and truncations match the pin with a small cache', () => {
    const page = fc.integer({ min: 1, max: 600 });
    const step = fc.oneof(
      { weight: 6, arbitrary: fc.record({ read: page }) },
      { weight: 3, arbitrary: fc.record({ write: page, value: fc.integer({ min: 1, max: 250 }) }) },
      { weight: 1, arbitrary: fc.record({ cut: page }) },
      {
        weight: 1,
        arbitrary: fc.record({ look: fc.boolean(), patience: fc.integer({ min: 1, max: 9 }) }),
      },
    );
    fc.assert(
      fc.property(fc.array(step, { minLength: 200, maxLength: 400, size: 'max' }), (steps) => {
        const joined = new Joined(SLOT_PAGES + 1);
        joined.look(false);
        for (const one of steps) {
          if ('write' in one) joined.write(one.write, one.value);
          else if ('cut' in one)
            joined.store.truncate(Math.min(one.cut, joined.store.pendingPageCount));
          else if ('look' in one) {
            joined.store.commit();
            joined.look(one.look);
            joined.patience = one.patience;
          } else {
            const bytes = joined.pin!.page(one.read);
            expect(joined.read(one.read)).toEqual([bytes !== null, bytes?.[0] ?? 0]);
          }
        }
      }),
      { numRuns: 60 },
    );
  });
});
