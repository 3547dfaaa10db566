import { totalmem } from 'node:os';
import { afterEach, expect, test, vi } from 'vitest';
import { resolveNodeConfig } from './config.ts';
import { defaultPageCacheBytes } from './page-cache-size.ts';
import { processMemory } from './system.ts';

const MIB = 1024 * 1024;

afterEach(() => vi.restoreAllMocks());

test.each([
  [0, 64 * MIB],
  [100 * MIB, 64 * MIB],
  [512 * MIB, 128 * MIB],
  [1000 * MIB + 1, 250 * MIB],
  [2 ** 43, 65_536 * MIB],
])('%d bytes of memory give a page cache of %d bytes', (memory, pages) => {
  expect(defaultPageCacheBytes(memory)).toBe(pages);
});

test('a container memory limit is used only if it is set', () => {
  const constrained = vi.spyOn(process, 'constrainedMemory');
  constrained.mockReturnValue(512 * MIB);
  expect(processMemory()).toBe(512 * MIB);
  for (const none of [0, 2 ** 64]) {
    constrained.mockReturnValue(none);
    expect(processMemory()).toBe(totalmem());
  }
  constrained.mockImplementation(() => {
    throw new Error('Requires sys access');
  });
  expect(processMemory()).toBe(0);
});

test('file storage gets a default page cache, and a configured size overrides it, including 0', () => {
  const own = defaultPageCacheBytes(processMemory());
  expect(resolveNodeConfig({}).limits.pageCacheBytes).toBe(own);
  expect(resolveNodeConfig({ limits: { maxPendingReads: 5 } }).limits).toMatchObject({
    pageCacheBytes: own,
    maxPendingReads: 5,
  });
  for (const pageCacheBytes of [0, MIB]) {
    expect(resolveNodeConfig({ limits: { pageCacheBytes } }).limits).toMatchObject({
      pageCacheBytes,
    });
  }
  expect(resolveNodeConfig({ storage: 'memory' }).limits.pageCacheBytes).toBe(0);
});
