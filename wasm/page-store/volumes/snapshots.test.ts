import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ciOrCampaign } from '../../../test/support/campaign.ts';
import { PAGE_SIZE, type PageHasher, type Pin } from '../../page-store.ts';
import { createCachedPageStore } from '../cached/store.ts';
import { createMemoryPageStore } from '../memory.ts';
import type { VersionedPageStore } from '../versions.ts';
import { SharedPages } from './shared-pages.ts';
import { Volume } from './volume.ts';

/** A page holds one value, in its first word. */
const valueIn = (bytes: Uint8Array | null): number =>
  bytes === null ? 0 : new DataView(bytes.buffer, bytes.byteOffset).getInt32(0, true);
const hash: PageHasher = (page, bytes) => ({ lo: valueIn(bytes), hi: valueIn(bytes) * page });

function put(volume: Volume, page: number, value: number): void {
  const bytes = new Uint8Array(Int32Array.of(value, ...Array(PAGE_SIZE / 4 - 1).fill(0)).buffer);
  const { lo, hi } = hash(page, bytes);
  volume.write(page, bytes, lo, hi);
}

function rewrite(volume: Volume, pages: number, value: number): void {
  for (let page = 1; page <= pages; page++) put(volume, page, value);
  volume.commit();
}

function volumeIn(shared: SharedPages, source?: Volume): Volume {
  const volume = new Volume(shared, () => {});
  Array.from(volume.load(source ?? { chunks: [], pageCount: 0 }));
  return volume;
}

/** Most versions are in its backing, and are verified when they are read. */
function tinyCache(): VersionedPageStore {
  const places: Uint8Array[] = [];
  return createCachedPageStore({
    cacheBytes: 4 * PAGE_SIZE,
    hash,
    backing: {
      read: (place, out) => out.set(places[place]!),
      write(at, pages, count) {
        for (let i = 0; i < count; i++) places[at[i]!] = pages[i]!.slice();
      },
      truncate() {},
      close() {},
    },
  });
}

const inMemory = (pages = 1000): VersionedPageStore =>
  createMemoryPageStore({ maxBytes: pages * PAGE_SIZE });

const PAGES = [1, 2, 3, 64, 65];
const action = fc.record({
  kind: fc.constantFrom(
    ...(['write', 'write', 'write', 'write', 'zero', 'truncate', 'fork'] as const),
    ...(['pin', 'pin', 'release', 'checkpoint', 'expire'] as const),
  ),
  which: fc.nat(),
  pages: fc.subarray(PAGES, { minLength: 1 }),
});

test.each([
  ['memory', inMemory],
  ['cached', tinyCache],
])(
  'snapshots keep their pages, and retain exactly those that their volume replaced (%s)',
  async (_, open) => {
    await fc.assert(
      fc.property(fc.array(action, { minLength: 40, maxLength: 80 }), (actions) => {
        const store = open();
        const shared = new SharedPages(store, hash);
        // Every write has a new value, so a value identifies a version.
        let value = 0;
        const models = [0, 1].map(() => ({ volume: volumeIn(shared), now: PAGES.map(() => 0) }));
        let pins: { volume: Volume; pin: Pin; saw: number[]; isFirm: boolean }[] = [];
        let checkpoint: Pin | undefined;
        for (const { kind, which, pages } of actions) {
          const model = models[which % models.length]!;
          const { volume, now } = model;
          if (kind === 'write' || kind === 'zero') {
            model.now = PAGES.map((page, at) => {
              if (!pages.includes(page)) return now[at]!;
              put(volume, page, kind === 'zero' ? 0 : ++value);
              return kind === 'zero' ? 0 : value;
            });
          } else if (kind === 'truncate') {
            volume.truncate(pages[0]! - 1);
            model.now = now.map((old, at) => (PAGES[at]! < pages[0]! ? old : 0));
          } else if (kind === 'fork' && models.length < 5)
            models.push({ volume: volumeIn(shared, volume), now });
          else if (kind === 'pin') {
            const isFirm = pages.length === 1;
            pins.push({ volume, pin: volume.pin(isFirm ? 'firm' : 'expirable'), saw: now, isFirm });
          } else if (kind === 'release')
            pins.splice(which % (pins.length + 1), 1)[0]?.pin.release();
          else if (kind === 'expire') volume.expirePins(2 * pages.length * PAGE_SIZE);
          else if (kind === 'checkpoint') {
            checkpoint?.release();
            checkpoint = checkpoint ? undefined : store.pin();
          }
          volume.commit();

          for (const { pin, isFirm } of pins.filter(({ pin }) => pin.isExpired)) {
            expect(isFirm).toBe(false);
            expect(() => pin.page(1)).toThrow(
              expect.objectContaining({ code: 'SNAPSHOT_TOO_OLD' }),
            );
            pin.release();
          }
          pins = pins.filter(({ pin }) => !pin.isExpired);
          const seen = pins.map(({ pin }) => PAGES.map((page) => valueIn(pin.page(page))));
          expect(seen.join()).toBe(pins.map(({ saw }) => saw).join());
          for (const { volume, now } of models) {
            const needed = pins.flatMap((one) => (one.volume === volume ? one.saw : []));
            const old = new Set(needed.filter((one) => one !== 0 && !now.includes(one)));
            expect(volume.snapshots.bytes).toBe(old.size * PAGE_SIZE);
          }
        }
        checkpoint?.release();
        for (const { volume } of models) Array.from(volume.shrink(0));
        for (const { pin } of pins) pin.exceeds!(4 * PAGE_SIZE);
        for (const { pin } of pins) pin.release();
        shared.commit();
        expect([store.occupiedBytes, shared.admittedBytes, shared.retaining.size]).toEqual([
          0, 0, 0,
        ]);
      }),
      { numRuns: ciOrCampaign(100, 5000) },
    );
  },
);

test('the rewrites of a fork and of another volume add nothing to what a snapshot retains', () => {
  const store = inMemory();
  const shared = new SharedPages(store, hash);
  const [own, other] = [volumeIn(shared), volumeIn(shared)];
  for (const volume of [own, other]) rewrite(volume, 10, 1);
  const fork = volumeIn(shared, own);
  const pin = own.pin();
  rewrite(own, 1, 2);
  for (const volume of [fork, other, fork, other]) rewrite(volume, 10, 3);
  expect(store.occupiedBytes).toBe((30 + 1) * PAGE_SIZE);
  expect([pin.exceeds!(PAGE_SIZE - 1), pin.exceeds!(PAGE_SIZE)]).toEqual([true, false]);
  expect(valueIn(pin.page(1))).toBe(1);
});

test('a volume exceeds its share only by its own rewrites', () => {
  const shared = new SharedPages(inMemory(), hash);
  const [a, b] = [volumeIn(shared), volumeIn(shared)];
  for (const volume of [a, b]) rewrite(volume, 20, 1);
  const pins = [a.pin(), b.pin()];
  const exceeded = () => pins.map((pin) => pin.exceeds!(16 * PAGE_SIZE));
  rewrite(a, 16, 2);
  rewrite(b, 8, 2);
  expect(exceeded()).toEqual([false, false]);
  rewrite(b, 9, 3);
  expect(exceeded()).toEqual([false, true]);
  pins[0]!.release();
  expect(exceeded()).toEqual([false, false]);
});

test('a full store expires the snapshots of the volume that retains most', () => {
  const shared = new SharedPages(inMemory(45), hash);
  const [a, b] = [volumeIn(shared), volumeIn(shared)];
  for (const volume of [a, b]) rewrite(volume, 10, 1);
  const pins = [a.pin('expirable')];
  rewrite(a, 1, 2);
  for (const value of [2, 3, 4]) {
    pins.push(b.pin('expirable'));
    rewrite(b, 10, value);
  }
  expect(pins.map(({ isExpired }) => isExpired)).toEqual([false, true, false, false]);
});
