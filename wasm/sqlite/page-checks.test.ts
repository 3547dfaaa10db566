import { expect, test } from 'vitest';
import { PAGE_SIZE } from '../page-store.ts';
import { SQLITE } from './codes.ts';
import { PageChecks } from './page-checks.ts';

/** A table's leaf whose only row, a NULL, is in the last four bytes. */
function leaf() {
  const page = new Uint8Array(PAGE_SIZE);
  page.set([13, 0, 0, 0, 1, 0x0f, 0xfc, 0, 0x0f, 0xfc]);
  page.set([2, 1, 2, 0], PAGE_SIZE - 4);
  return page;
}

test.each([4, PAGE_SIZE - 1])('damage at byte %i of a page that passed before is found', (at) => {
  const checks = new PageChecks();
  const damaged = leaf();
  damaged[at] = 6;
  const results = [leaf(), leaf(), damaged, damaged].map((it) => checks.check(it, PAGE_SIZE, 2));
  expect(results).toEqual([SQLITE.OK, SQLITE.OK, SQLITE.CORRUPT, SQLITE.CORRUPT]);
});

test('a page that passed in one database fails in another that reserves its last bytes', () => {
  expect(new PageChecks().check(leaf(), PAGE_SIZE, 2)).toBe(SQLITE.OK);
  const first = new Uint8Array(PAGE_SIZE);
  first.set(new TextEncoder().encode('SQLite format 3\0\x10\x00\x01\x01\x08'));
  first.set([13, 0, 0, 0, 0, 0x0f, 0xf8], 100);
  const checks = new PageChecks();
  expect(checks.check(first, 0, 2)).toBe(SQLITE.OK);
  expect(checks.check(leaf(), PAGE_SIZE, 2)).toBe(SQLITE.CORRUPT);
});

test.each([
  { name: 'short sizes', head: [3, 1], record: [2, 14], payload: 3 },
  { name: 'sizes of two bytes', head: [0x81, 3, 1], record: [3, 0x82, 12], payload: 131 },
  { name: 'a rowid of nine bytes', head: [3, ...Array(9).fill(255)], record: [2, 14], payload: 3 },
  { name: 'a padded size', head: [0x80, 0x80, 3, 1], record: [2, 14], payload: 3 },
  { name: 'a padded header', head: [4, 1], record: [0x80, 3, 14], payload: 4 },
  { name: 'a padded type', head: [5, 1], record: [4, 0x80, 0x80, 14], payload: 5 },
])('a value must fit in a cell with $name', ({ head, record, payload }) => {
  for (const fragments of [0, 20]) {
    const cell = PAGE_SIZE - fragments - payload - head.length;
    const page = new Uint8Array(PAGE_SIZE);
    page.set([13, 0, 0, 0, 1, cell >> 8, cell, fragments, cell >> 8, cell]);
    page.set([...head, ...record], cell);
    expect(new PageChecks().check(page, PAGE_SIZE, 2)).toBe(SQLITE.OK);
    // The blob becomes one byte longer.
    page[cell + head.length + record.length - 1]! += 2;
    expect(new PageChecks().check(page, PAGE_SIZE, 2)).toBe(SQLITE.CORRUPT);
  }
});
