import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { testThreads } from '../../../../test/support/reader-threads.ts';
import { startThreaded } from '../../../../test/support/threaded-node.ts';

test.concurrent.each([false, true])(
  'a claim is renewed while make runs longer than its TTL, volatile: %s',
  { timeout: 60_000 },
  async (volatile) => {
    const node = await startThreaded(await testThreads());
    const cache = node.client.cache<number>('slow', { volatile });
    let made = 0;
    const make = async (): Promise<number> => {
      made++;
      await sleep(11_000);
      return made;
    };
    expect(await Promise.all([1, 2].map(() => cache.getOrSet('n', make)))).toEqual([1, 1]);
    expect(made).toBe(1);
    // The claim is released immediately, so the next caller need not wait for it to expire.
    expect(await node.client.locks()).toEqual([]);
    expect(await node.client.cache('quorlite.claims slow', { volatile }).keys()).toEqual([]);
    await node.shutdown();
  },
);
