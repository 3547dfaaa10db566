/** Several stores over one page cache, as the Durable Objects of an isolate have. */
import { expect, test } from 'vitest';
import { generator } from '../../../test/support/conformance/engine-support.ts';
import { suitePageHash } from '../../../test/support/conformance/page-store.ts';
import { PAGE_SIZE, type PageBacking, type PageStore } from '../../page-store.ts';
import { Frames } from './frames.ts';
import { createCachedPageStore } from './store.ts';

/** The store on whose behalf code is running. */
let running = 0;

function openStore(shared: Frames, id: number): PageStore {
  const stored = new Map<number, Uint8Array>();
  const own = (): void => {
    if (running !== id) throw new Error(`store ${running} did I/O for store ${id}`);
  };
  const backing: PageBacking = {
    read(place, out) {
      own();
      out.set(stored.get(place)!);
    },
    write(places, pages, count) {
      own();
      for (let i = 0; i < count; i++) stored.set(places[i]!, pages[i]!.slice());
    },
    truncate: own,
    close: own,
  };
  return createCachedPageStore({ cacheBytes: 0, shared, backing, hash: suitePageHash });
}

function put(store: PageStore, page: number, value: number): void {
  const bytes = new Uint8Array(PAGE_SIZE).fill(value);
  const { lo, hi } = suitePageHash(page, bytes);
  store.write(page, bytes, lo, hi);
  store.commit();
}

function get(store: PageStore, page: number): number {
  const out = new Uint8Array(1);
  store.read(store.epoch, page * PAGE_SIZE - 1, out);
  return out[0]!;
}

test.each([4, 64, 512])(
  'stores see only their own pages and do their own I/O: %i frames',
  (size) => {
    const shared = new Frames(size);
    const random = generator(size);
    const open = (id: number) => ({
      store: openStore(shared, id),
      values: new Map<number, number>(),
    });
    const tenants = Array.from({ length: 6 }, (_, id) => open(id));
    for (let step = 0; step < 10_000; step++) {
      if (random(20) === 0) running = random(tenants.length);
      const { store, values } = tenants[running]!;
      const page = 1 + random(200);
      if (random(2000) === 0) {
        store.close();
        tenants[running] = open(running);
      } else if (random(2) === 0) {
        values.set(page, 1 + random(255));
        put(store, page, values.get(page)!);
      } else expect(get(store, page)).toBe(values.get(page) ?? 0);
    }
    expect(shared.count).toBeLessThanOrEqual(Math.max(size, 0.75 * size + 16 * tenants.length + 1));
    for (const [id, { store }] of tenants.entries()) {
      running = id;
      store.close();
    }
    expect(shared.dirty).toBe(0);
  },
);

test('an idle store leaves a quarter of the cache to the others, however much it wrote', () => {
  const shared = new Frames(256);
  const [reader, writer] = [openStore(shared, 0), openStore(shared, 0)];
  running = 0;
  for (let page = 1; page <= 1000; page++) put(writer, page, 1);
  for (let page = 1; page <= 1000; page++) put(reader, page, 2);
  const scan = (): number => {
    for (let page = 1; page <= 32; page++) expect(get(reader, page)).toBe(2);
    return reader.stats!()['pageCacheMisses']!;
  };
  scan();
  const misses = scan();
  expect(scan()).toBe(misses);
  expect(shared.count).toBe(256);
});

test("temporary data starts without another store's bytes", () => {
  const shared = new Frames(4);
  const [first, second] = [openStore(shared, 0), openStore(shared, 0)];
  running = 0;
  for (let page = 1; page <= 4; page++) put(first, page, 0xaa);
  first.close();
  const space = second.openScratch!();
  expect(space.room(space.take()).every((byte) => byte === 0)).toBe(true);
});
