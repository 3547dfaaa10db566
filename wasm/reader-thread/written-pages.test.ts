/** The thread and the owner both see the thread's writes, however small its cache is. */

import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { storePages } from '../../src/node/reads/page-slot.ts';
import { ciOrCampaign } from '../../test/support/campaign.ts';
import {
  cachedStore,
  fillPage,
  joinedEnds,
  memoryStore,
  transactionStore,
  volumeStore,
} from '../../test/support/thread-pages.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { PAGE_SIZE, type PageStore } from '../page-store.ts';
import type { PageRequest } from './protocol.ts';
import { OUTBOX_BYTES, WriteBatch } from './write-batch.ts';
import { WrittenPages } from './written-pages.ts';

/** Both ends in one thread. The owner responds synchronously, so nothing blocks. */
class Joined {
  readonly owner: PageStore;
  readonly thread: WrittenPages;
  /** Switches the thread to the owner's newest commit. */
  readonly begin: () => void;

  constructor(cachePages: number = 16, owner: PageStore = memoryStore()) {
    const { slot, sleeper } = joinedEnds();
    this.owner = owner;
    this.begin = () => this.thread.switchTo(slot.snapshot(owner, null));
    const ask = (request: PageRequest): void => {
      this.thread.flush();
      slot.answer(request, storePages(owner, request.committed ? owner.epoch : Infinity));
    };
    const outbox = new SharedArrayBuffer(OUTBOX_BYTES);
    let batches = 0;
    this.thread = new WrittenPages(slot.ring, sleeper, ask, cachePages, {
      open: () => new WriteBatch(outbox, ++batches),
      written: (count) => {
        new WriteBatch(outbox, batches).take(count, (...page) => this.owner.write(...page));
      },
      truncated: (pages) => this.owner.truncate(pages),
      aborted: () => this.owner.abort(),
    });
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

test('thread and owner match a model store after every step', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 400 }), (steps) => {
      const { owner, thread, begin } = new Joined();
      const model = createMemoryPageStore({ maxBytes: 2 ** 26 });
      const bytes = new Uint8Array(PAGE_SIZE);
      const expected = new Uint8Array(PAGE_SIZE);
      owner.slabs!.share(800);
      begin();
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
    { numRuns: ciOrCampaign(20, 60) },
  );
});

test.each([
  ['a small cache', () => cachedStore(8)],
  ['a named database', () => volumeStore(64)],
  ['a transaction', () => transactionStore(40)],
])('the thread sees its writes and the last commit in %s', async (_, open) => {
  const small = fc.integer({ min: 1, max: 40 });
  const change = fc.record({ page: small, value: fc.nat(250), read: small, end: fc.nat(30) });
  await fc.assert(
    fc.property(fc.array(change, { minLength: 100, maxLength: 200 }), (changes) => {
      const { owner, thread, begin } = new Joined(4, open());
      for (let page = owner.pageCount + 1; page <= 40; page++) fillPage(owner, page, 1);
      owner.commit();
      begin();
      let committed = new Array<number>(41).fill(1);
      let pending = [...committed];
      const out = new Uint8Array(1);
      const valueAt = (epoch: number, page: number): number => {
        thread.read(epoch, page * PAGE_SIZE - 1, out);
        return out[0]!;
      };
      for (const { page, value, read, end } of changes) {
        fillPage(thread, page, (pending[page] = value));
        expect(valueAt(Infinity, read)).toBe(pending[read]);
        expect(valueAt(thread.epoch, read)).toBe(committed[read]);
        if (end === 0) {
          thread.abort();
          pending = [...committed];
        } else if (end === 1) {
          for (const store of [thread, owner]) store.commit();
          begin();
          committed = [...pending];
        }
      }
    }),
    { numRuns: ciOrCampaign(5, 15) },
  );
});

test.each<[string, (thread: WrittenPages) => void, number[]]>([
  ['a commit', () => {}, [1, 9]],
  ['an eviction', (thread) => fillPage(thread, 2, 1), [1, 9]],
  ['a truncation', (thread) => thread.truncate(0), [1]],
  [
    'a rollback',
    (thread) => {
      thread.abort();
      fillPage(thread, 2, 1);
    },
    [],
  ],
])('no intermediate version of a page is sent before or after %s', (_, end, versions) => {
  const { owner, thread, begin } = new Joined(1);
  const write = vi.spyOn(owner, 'write');
  begin();
  for (let version = 1; version <= 9; version++)
    thread.write(1, new Uint8Array(PAGE_SIZE).fill(version), version, -version);
  end(thread);
  thread.commit();
  const sent = write.mock.calls.filter(([page]) => page === 1);
  expect(sent.map(([, bytes, lo, hi]) => [bytes[0], lo, hi])).toEqual(
    versions.map((version) => [version, version, -version]),
  );
});

test('a scan sees writes to pages that were requested ahead, and the committed pages stay readable', () => {
  const { owner, thread, begin } = new Joined();
  const bytes = new Uint8Array(PAGE_SIZE);
  for (let page = 1; page <= 900; page++) owner.write(page, bytes.fill(1), 1, page);
  owner.commit();
  begin();
  const valueAt = (epoch: number, page: number): number => {
    thread.read(epoch, (page - 1) * PAGE_SIZE, bytes);
    return bytes[0]!;
  };
  for (let page = 1; page <= 600; page++) valueAt(Infinity, page);
  // The scan has requested its next pages. These writes exceed the cache, and evict each other.
  for (let page = 113; page <= 900; page++) thread.write(page, bytes.fill(2), 2, page);
  for (let page = 113; page <= 900; page++) {
    expect([valueAt(Infinity, page), valueAt(thread.epoch, page)]).toEqual([2, 1]);
  }
});

test.each([-1100, 0, 600, 900])('a long scan keeps its writes %i pages from its position', (by) => {
  const { owner, thread, begin } = new Joined(2048);
  const bytes = new Uint8Array(PAGE_SIZE);
  const model = new Uint8Array(8001).fill(1);
  for (let page = 1; page <= 8000; page++) owner.write(page, bytes.fill(1), 1, page);
  owner.commit();
  begin();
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
