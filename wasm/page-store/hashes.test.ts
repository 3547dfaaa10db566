import { expect, test } from 'vitest';
import { HashSum } from './hash-sum.ts';
import { differingPages, type PageHashes, pageRange, unpackHashes } from './hashes.ts';

function packed(...halves: number[]): PageHashes {
  return unpackHashes(new Uint8Array(Int32Array.of(9, ...halves).buffer, 4));
}

const before = packed(-1, -1, 1, 2, 4, 8);
const after = packed(-1, -1, 16, 2, 4, 32, 0, 0, 64, 0);

test('a page differs if either half does, and a missing page equals a zero page', () => {
  expect(differingPages(pageRange(1, 5), before, after)).toEqual([2, 3, 5]);
});

test('the sum moves from the hash of one version to that of the other', () => {
  const sum = new HashSum('fffffff5fffffffa');
  differingPages(pageRange(1, 5), before, after, sum);
  expect(sum.text).toBe('ffffffddffffffab');
});
