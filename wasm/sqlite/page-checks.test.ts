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
