import { expect, test } from 'vitest';
import { PAGE_SIZE } from '../../page-store.ts';
import { createMemoryPageStore } from '../memory.ts';
import { MAX_LISTED_PAGES, onCommittedPages } from './committed-pages.ts';
import { SharedPages } from './shared-pages.ts';
import { Volume } from './volume.ts';

const ZEROS = new Uint8Array(PAGE_SIZE);

test('a commit lists its pages, unless it began before the listener or has too many', () => {
  const store = createMemoryPageStore({ maxBytes: 2 ** 30 });
  const volume = new Volume(new SharedPages(store, () => ({ lo: 0, hi: 0 })), () => {});
  function commit(pages: readonly number[]): void {
    for (const page of pages) volume.write(page, ZEROS, 0, 0);
    volume.commit();
  }
  const reported: unknown[] = [];
  volume.write(1, ZEROS, 0, 0);
  const stop = onCommittedPages(volume, (pages) => reported.push(pages && [...pages]));
  commit([2]);
  commit([3, 2, 3]);
  commit(Array.from({ length: MAX_LISTED_PAGES + 2 }, (_, at) => at + 1));
  commit([4]);
  stop();
  commit([5]);
  store.close();
  expect(reported).toEqual([null, [3, 2], null, [4]]);
});
