/** Tests how `getOrSet` treats the errors of its claim. */

import { expect, test } from 'vitest';
import { type ErrorCode, QuorliteError } from '../../../util/error.ts';
import type { Lock } from '../locks/client.ts';
import type { Cache } from './contract.ts';
import { type Claiming, type Filling, getOrSet } from './get-or-set.ts';

/** Fills a missing key. The first claim fails with `code`. */
function fillAfter(code: ErrorCode) {
  const steps: string[] = [];
  const cache = { getEntry: async () => undefined } as unknown as Cache<number>;
  const claiming: Claiming = {
    name: 'prices',
    open: () => cache,
    pause: async () => void steps.push('pause'),
    async lock() {
      if (steps.push('claim') === 1) throw new QuorliteError(code, 'the claim failed');
      return { release: async () => void steps.push('release') } as Lock;
    },
  };
  const filling: Filling<number> = {
    reserve: async () => ({ version: 0 }),
    store: async (value) => value,
  };
  function make(): number {
    steps.push('make');
    return 3;
  }
  return { steps, value: getOrSet(cache, claiming, filling, 'tea', make) };
}

test.each(['LOCK_HELD', 'LOCK_LOST'] as const)('claims the key again after %s', async (code) => {
  const { steps, value } = fillAfter(code);
  expect(await value).toBe(3);
  expect(steps).toEqual(['claim', 'pause', 'claim', 'make', 'release']);
});

test('computes nothing after another error', async () => {
  const { steps, value } = fillAfter('FORBIDDEN');
  await expect(value).rejects.toMatchObject({ code: 'FORBIDDEN' });
  expect(steps).toEqual(['claim']);
});
