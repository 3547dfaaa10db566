import { expect, test } from 'vitest';
// @ts-expect-error a plain script without types
import { assemble } from '../../scripts/build-trampolines.mjs';
import { crc32c, speedUpCrc32c } from '../../src/util/crc32c.ts';
import { CRC32C_MODULE, createCrc32c } from './crc32c.ts';

test('the embedded module matches crc32c.wat', async () => {
  expect(Buffer.from(await assemble('crc32c/crc32c.wat')).toString('base64')).toBe(CRC32C_MODULE);
});

test("checksums equal the JavaScript version's for any length, offset and initial value", () => {
  const bytes = Uint8Array.from({ length: 600_000 }, (_, i) => Math.imul(i, 0x9e3779b1) >>> 23);
  const ranges = [0, 1, 7, 2000, 2047, 4096, 262_144, 262_152, 599_000].map((length, i) => {
    return { start: i * 3, end: i * 3 + length, previous: i * 0x1234567 };
  });
  const sums = (): number[] =>
    ranges.map(({ start, end, previous }) => crc32c(bytes, start, end, previous));
  const slow = sums();
  const calls: number[] = [];
  const fast = createCrc32c();
  speedUpCrc32c((part, previous) => {
    calls.push(part.length);
    return fast(part, previous);
  });
  expect(sums()).toEqual(slow);
  expect(calls.length).toBeGreaterThan(3);
});
