import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PAGE_SIZE, type Pin } from '../../page-store.ts';
import { createMemoryPageStore } from '../memory.ts';
import { hashText } from '../pin.ts';
import { EMPTY_CHUNK } from './page-table.ts';
import { SharedPages } from './shared-pages.ts';
import { Volume } from './volume.ts';

const hashOf = (page: number, value: number) => ({ lo: value * page, hi: value && value + page });
const out = new Uint8Array(1);

/** The first byte of each page. */
function contentOf(volume: Volume, epoch: number, pages: number): number[] {
  return Array.from({ length: pages }, (_, at) => {
    volume.read(epoch, at * PAGE_SIZE, out);
    return out[0]!;
  });
}

const resized = (pages: number[], length: number) =>
  Array.from({ length }, (_, at) => pages[at] ?? 0);

const action = fc.record({
  kind: fc.constantFrom(
    'write',
    'write',
    'write',
    'commit',
    'commit',
    'abort',
    'truncate',
    'fork',
    'pin',
    'release',
  ),
  which: fc.nat(),
  page: fc.constantFrom(1, 2, 3, 64, 65, 66, 200),
  value: fc.nat(9),
});

test('volumes with interleaved transactions, forks and pins behave like separate arrays, and leak no page', async () => {
  await fc.assert(
    fc.property(fc.array(action, { minLength: 80, maxLength: 120 }), (actions) => {
      const store = createMemoryPageStore({ maxBytes: 2 ** 30 });
      const shared = new SharedPages(store, (page, bytes) => hashOf(page, bytes[0]!));
      const models = [
        { volume: new Volume(shared, () => {}), pages: [] as number[], draft: [] as number[] },
      ];
      const pins: { volume: Volume; pin: Pin; pages: number[] }[] = [];
      for (const { kind, which, page, value } of actions) {
        const model = models[which % models.length]!;
        const { volume } = model;
        if (kind === 'write') {
          const { lo, hi } = hashOf(page, value);
          volume.write(page, new Uint8Array(PAGE_SIZE).fill(value), lo, hi);
          model.draft = resized(model.draft, Math.max(page, model.draft.length)).with(
            page - 1,
            value,
          );
        } else if (kind === 'truncate') {
          volume.truncate(page - 1);
          model.draft = resized(model.draft, page - 1);
        } else if (kind === 'commit') {
          const { epoch } = volume;
          volume.commit();
          const pin = volume.pin();
          const changed = pin.changedSince(epoch);
          pin.release();
          expect(
            model.draft.every(
              (now, at) => now === (model.pages[at] ?? 0) || changed.includes(at + 1),
            ),
          ).toBe(true);
          model.pages = model.draft;
        } else if (kind === 'pin') pins.push({ volume, pin: volume.pin(), pages: model.pages });
        else if (kind === 'release') pins.splice(which % (pins.length + 1), 1)[0]?.pin.release();
        else {
          volume.abort();
          model.draft = model.pages;
          if (kind === 'abort' || models.length === 4) continue;
          if (!volume.hasTable) Array.from(volume.buildTable());
          const fork = new Volume(shared, () => {});
          Array.from(fork.load(volume));
          models.push({ ...model, volume: fork });
        }
      }
      for (const { volume, pages, draft } of models) {
        expect(contentOf(volume, volume.epoch, volume.pageCount)).toEqual(pages);
        expect(contentOf(volume, Infinity, volume.pendingPageCount)).toEqual(draft);
        const sum = (half: 'lo' | 'hi') =>
          pages.reduce((all, value, at) => all ^ hashOf(at + 1, value)[half], 0);
        expect(volume.hash()).toBe(hashText(sum('lo'), sum('hi')));
        volume.abort();
        Array.from(volume.shrink(0));
      }
      for (const { volume, pin, pages } of pins) {
        expect(contentOf(volume, pin.epoch, pin.pageCount)).toEqual(pages);
        expect(pages.map((_, at) => pin.page(at + 1)?.[0] ?? 0)).toEqual(pages);
        pin.release();
      }
      expect([shared.used, store.hash()]).toEqual([0, hashText(0, 0)]);
      shared.commit();
      expect(store.occupiedBytes).toBe(0);
    }),
    { numRuns: 150 },
  );
});

test.each([1, 2 ** 30, -1])('a page table with page %i of an empty store is corrupt', (page) => {
  const shared = new SharedPages(createMemoryPageStore({ maxBytes: 2 ** 20 }), () => hashOf(0, 0));
  const table = { chunks: [EMPTY_CHUNK.with(0, page)], pageCount: 1 };
  expect(() => [...new Volume(shared, () => {}).load(table)]).toThrow(
    expect.objectContaining({ code: 'CORRUPT' }),
  );
});
