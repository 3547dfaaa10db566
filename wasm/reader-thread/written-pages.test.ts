/** The thread and the owner both see the thread's writes, however small its cache is. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { PAGE_SIZE, type PageStore } from '../page-store.ts';
import { CONTROL, CONTROL_WORDS, PAGE_STATE, SLOT_PAGES } from './protocol.ts';
import { Sleeper } from './sleep.ts';
import { OUTBOX_BYTES, WriteBatch } from './write-batch.ts';
import { WrittenPages } from './written-pages.ts';

/** Both ends in one thread. The owner responds synchronously, so nothing blocks. */
class Joined {
  readonly owner: PageStore = createMemoryPageStore({ maxBytes: 2 ** 26 });
  readonly thread: WrittenPages;
  readonly #words: Int32Array;
  readonly #slot: Uint8Array;

  constructor(cachePages = SLOT_PAGES + 1) {
    const control = new SharedArrayBuffer(4 * CONTROL_WORDS);
    const slot = new SharedArrayBuffer(SLOT_PAGES * PAGE_SIZE);
    this.#words = new Int32Array(control);
    this.#slot = new Uint8Array(slot);
    const sleeper = new Sleeper(control, () => 0);
    sleeper.begin(1);
    const ask = (first: number, count: number, committed?: boolean): void => {
      this.thread.flush();
      this.#answer(first, count, committed ? this.owner.epoch : Infinity);
    };
    const outbox = new SharedArrayBuffer(OUTBOX_BYTES);
    let batches = 0;
    this.thread = new WrittenPages(slot, sleeper, ask, cachePages, {
      open: () => new WriteBatch(outbox, ++batches),
      written: (count) => {
        new WriteBatch(outbox, batches).take(count, (...page) => this.owner.write(...page));
      },
      truncated: (pages) => this.owner.truncate(pages),
      aborted: () => this.owner.abort(),
    });
  }

  #answer(first: number, count: number, epoch: number): void {
    for (let i = 0; i < count; i++) {
      const out = this.#slot.subarray(i * PAGE_SIZE, (i + 1) * PAGE_SIZE);
      const isThere = this.owner.read(epoch, (first + i - 1) * PAGE_SIZE, out);
      this.#words[CONTROL.states + i] = isThere ? PAGE_STATE.present : PAGE_STATE.absent;
    }
    this.#words[CONTROL.answered] = count;
    this.#words[CONTROL.answers]!++;
  }
}

type Step =
  | { readonly op: 'write'; readonly page: number; readonly value: number }
  | { readonly op: 'read'; readonly page: number }
  | { readonly op: 'truncate'; readonly pages: number }
  | { readonly op: 'abort' | 'commit' };

const page = fc.integer({ min: 1, max: 800 });
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 9,
    arbitrary: fc.record({ op: fc.constant('write' as const), page, value: fc.nat(255) }),
  },
  { weight: 6, arbitrary: fc.record({ op: fc.constant('read' as const), page }) },
  { weight: 1, arbitrary: fc.record({ op: fc.constant('truncate' as const), pages: page }) },
  { weight: 1, arbitrary: fc.constantFrom<Step>({ op: 'abort' }, { op: 'commit' }) },
);

test('thread and owner match a model store after every step', () => {
  fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const { owner, thread } = new Joined();
      const model = createMemoryPageStore({ maxBytes: 2 ** 26 });
      const bytes = new Uint8Array(PAGE_SIZE);
      const expected = new Uint8Array(PAGE_SIZE);
      thread.switchTo(0, 0, null);
      for (const one of steps) {
        switch (one.op) {
          case 'write':
            bytes.fill(one.value);
            for (const store of [model, thread]) store.write(one.page, bytes, one.value, one.page);
            break;
          case 'read': {
            const at = (one.page - 1) * PAGE_SIZE;
            const isThere =
              model.read(Infinity, at, expected) && one.page <= model.pendingPageCount;
            expect(thread.read(Infinity, at, bytes)).toBe(isThere);
            expect(Buffer.compare(bytes, expected)).toBe(0);
            break;
          }
          case 'truncate': {
            const pages = Math.min(one.pages, model.pendingPageCount);
            for (const store of [model, thread]) store.truncate(pages);
            break;
          }
          case 'abort':
            for (const store of [model, thread]) store.abort();
            break;
          default:
            for (const store of [model, thread]) store.commit();
            // The owner publishes what the thread has committed.
            owner.commit();
            expect(owner.hash()).toBe(model.hash());
            expect(owner.pageCount).toBe(model.pageCount);
        }
        expect(thread.pendingPageCount).toBe(model.pendingPageCount);
        expect(thread.epoch).toBe(model.epoch);
      }
    }),
    { numRuns: 60 },
  );
});

test('a scan sees writes to pages that were requested ahead, and the committed pages stay readable', () => {
  const { owner, thread } = new Joined();
  const bytes = new Uint8Array(PAGE_SIZE);
  for (let page = 1; page <= 900; page++) owner.write(page, bytes.fill(1), 1, page);
  owner.commit();
  thread.switchTo(owner.epoch, owner.pageCount, null);
  const valueAt = (epoch: number, page: number): number => {
    thread.read(epoch, (page - 1) * PAGE_SIZE, bytes);
    return bytes[0]!;
  };
  for (let page = 1; page <= 100; page++) valueAt(Infinity, page);
  // Pages 113 to 176 are requested now. These writes exceed the cache, and evict each other.
  for (let page = 113; page <= 900; page++) thread.write(page, bytes.fill(2), 2, page);
  for (let page = 113; page <= 900; page++) {
    expect([valueAt(Infinity, page), valueAt(thread.epoch, page)]).toEqual([2, 1]);
  }
});

test.each([-1100, 0, 600, 900])('a long scan keeps its writes %i pages from its position', (by) => {
  const { owner, thread } = new Joined(2048);
  const bytes = new Uint8Array(PAGE_SIZE);
  const model = new Uint8Array(8001).fill(1);
  for (let page = 1; page <= 8000; page++) owner.write(page, bytes.fill(1), 1, page);
  owner.commit();
  thread.switchTo(owner.epoch, owner.pageCount, null);
  for (const value of [2, 3]) {
    for (let page = 1; page <= 8000; page++) {
      thread.read(Infinity, (page - 1) * PAGE_SIZE, bytes);
      expect(bytes[0]).toBe(model[page]);
      const target = page + by;
      if (page % 3 > 0 || target < 1 || target > 8000) continue;
      thread.write(target, bytes.fill(value), value, target);
      model[target] = value;
    }
  }
});
