import { expect, test } from 'vitest';
import { magicOffsets } from './record.ts';

test.each([0, 1, 4])('finds the aligned magic numbers in a view at offset %d', (offset) => {
  const bytes = new Uint8Array(offset + 69).subarray(offset);
  for (const at of [0, 8, 12, 25, 40, 64]) bytes.set(new TextEncoder().encode('QLOG'), at);
  expect([...magicOffsets(bytes, 0)]).toEqual([0, 8, 40, 64]);
  expect([...magicOffsets(bytes, 16)]).toEqual([40, 64]);
  expect([...magicOffsets(bytes, 72)]).toEqual([]);
});
