/** The cases of `getOrSet` that need virtual time. `test/support/conformance/client-cache.ts` has the others. */
import { expect, test } from 'vitest';
import { runningCluster } from '../../support/running-cluster.ts';

test.each([false, true])(
  'a claim is renewed while make runs longer than its TTL, volatile: %s',
  async (volatile) => {
    const { cluster, pass } = runningCluster('slow make', { size: 1 });
    const db = cluster.embedded(1);
    const cache = db.cache<number>('slow', { volatile });
    let made = 0;
    const make = async (): Promise<number> => {
      made++;
      await pass(11_000);
      const claims = db.cache('quorlite.claims slow', { volatile });
      expect(await (volatile ? claims.keys() : db.locks())).toHaveLength(1);
      return made;
    };
    expect(await Promise.all([1, 2].map(() => cache.getOrSet('n', make)))).toEqual([1, 1]);
    expect(made).toBe(1);
    // The claim is released immediately, so the next caller need not wait for it to expire.
    expect(await db.locks()).toEqual([]);
    expect(await db.cache('quorlite.claims slow', { volatile }).keys()).toEqual([]);
  },
);
