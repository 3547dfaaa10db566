/** Replicas with and without an apply thread must refuse the same pages. */
import { expect, onTestFinished, test, vi } from 'vitest';
// @ts-expect-error a plain script without types
import { assemble } from '../../scripts/build-trampolines.mjs';
import { CommandHost, limits } from '../../test/support/conformance/engine-support.ts';
import { loadSqliteEngine } from '../load/node.ts';
import { createMemoryPageStore } from '../page-store/memory.ts';
import { PAGE_SIZE } from '../page-store.ts';
import { SQLITE } from '../sqlite/codes.ts';
import { PageChecks, speedUpPageChecks } from '../sqlite/page-checks.ts';
import { createLeafFilter, PLAIN_LEAVES_MODULE } from './plain-leaves.ts';

const TABLE_LEAF = 13;
const INDEX_LEAF = 10;
const filter = createLeafFilter();
const isPlain = (page: Uint8Array) => filter(page, page[0] === TABLE_LEAF);
const isSound = (page: Uint8Array) => new PageChecks().check(page, PAGE_SIZE, 2) === SQLITE.OK;

/** A table and its index, with free blocks, fragments, long rowids and sizes of two bytes. */
function leavesOfSqlite(): Uint8Array[] {
  const store = createMemoryPageStore({ maxBytes: 2 ** 20 });
  const writer = loadSqliteEngine().openWriter(store, new CommandHost(), limits({}));
  writer.exec(`CREATE TABLE t (id INTEGER PRIMARY KEY, k, v); CREATE INDEX i ON t (k, v);
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 16)
    INSERT INTO t SELECT 1 << (4 * i - 1), i * 7919 % 997, zeroblob(i * 9) FROM n;
    UPDATE t SET v = substr(v, 3) WHERE k % 3 = 0; DELETE FROM t WHERE length(v) % 5 = 0`);
  writer.close();
  return [1, 2].map((position) => {
    const page = new Uint8Array(PAGE_SIZE);
    store.read(store.epoch, position * PAGE_SIZE, page);
    return page;
  });
}

/** A leaf whose only cell starts with `head`, and takes the last `bytes`. */
function leafOf(kind: number, head: number[], bytes: number): Uint8Array {
  const page = new Uint8Array(PAGE_SIZE);
  const cell = PAGE_SIZE - bytes;
  page.set([kind, 0, 0, 0, 1, cell >> 8, cell, 0, cell >> 8, cell]);
  page.set(head, cell);
  return page;
}

test('the embedded module matches plain-leaves.wat', async () => {
  const module = Buffer.from(await assemble('reader-thread/plain-leaves.wat'));
  expect(module.toString('base64')).toBe(PLAIN_LEAVES_MODULE);
});

test('the filter accepts ordinary leaves, and no damaged one that the full check refuses', () => {
  const changes = [1, 2, 4, 16, 127, 128, 254, 255];
  for (const page of leavesOfSqlite()) {
    expect(isPlain(page)).toBe(true);
    for (let at = 1; at < PAGE_SIZE; at++) {
      for (const change of changes) {
        page[at]! += change;
        if (isPlain(page) && !isSound(page)) expect.fail(`byte ${at} plus ${change} was accepted`);
        page[at]! -= change;
      }
    }
  }
});

test.each([
  { kind: TABLE_LEAF, rowid: [1], most: 4061 },
  { kind: INDEX_LEAF, rowid: [], most: 1002 },
])('a payload of more than $most bytes must overflow', ({ kind, rowid, most }) => {
  for (const payload of [most, most + 1]) {
    const head = [128 | (payload >> 7), payload & 127, ...rowid];
    const page = leafOf(kind, [...head, 2], head.length + payload);
    expect([isPlain(page), isSound(page)]).toEqual([payload === most, payload === most]);
  }
});

test('the full check decides what the filter does not accept', () => {
  const spy = vi.fn(filter);
  speedUpPageChecks(spy);
  onTestFinished(() => speedUpPageChecks(undefined));
  const plain = leafOf(TABLE_LEAF, [3, 1, 2, 1], 5);
  const padded = leafOf(TABLE_LEAF, [128, 128, 3, 1, 2, 1], 7);
  const damaged = leafOf(TABLE_LEAF, [3, 1, 2, 2], 5);
  expect([plain, padded, damaged].map(isSound)).toEqual([true, true, false]);
  expect(spy.mock.results.map(({ value }) => value)).toEqual([true, false, false]);
});
