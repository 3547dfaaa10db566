import { expect, test } from 'vitest';
import type { ObjectStorage } from './contract.ts';
import { createWorkerdPlatform } from './platform.ts';

test.each([
  ['has nothing to write', () => Promise.resolve(), ['soon', 'timer']],
  ['takes long to write', () => new Promise<void>(() => {}), ['timer', 'soon']],
  ['fails', () => Promise.reject(new Error('gone')), ['soon', 'timer']],
])('`soon` calls back once on a storage that %s', async (_, sync, expected) => {
  const { timers } = createWorkerdPlatform({ sync } as unknown as ObjectStorage);
  const order: string[] = [];
  setTimeout(() => order.push('timer'), 0);
  timers.soon(() => order.push('soon'));
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(order).toEqual(expected);
});
