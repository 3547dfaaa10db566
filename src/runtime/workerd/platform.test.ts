import { expect, test } from 'vitest';
import type { ObjectStorage } from './contract.ts';
import { createWorkerdPlatform } from './platform.ts';

test.each([
  ['has nothing to write', () => Promise.resolve(), ['turn', 'timer']],
  ['takes long to write', () => new Promise<void>(() => {}), ['timer', 'turn']],
  ['fails', () => Promise.reject(new Error('gone')), ['turn', 'timer']],
])('`soon` calls back once on a storage that %s', async (_, sync, expected) => {
  const { timers } = createWorkerdPlatform({ sync } as unknown as ObjectStorage);
  const order: string[] = [];
  setTimeout(() => order.push('timer'), 0);
  timers.soon(() => order.push('turn'));
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(order).toEqual(expected);
});
