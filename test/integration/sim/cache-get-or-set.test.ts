/** `getOrSet` in a cluster that is still at feature level 2. `test/support/conformance/client-cache.ts` covers the newest level. */
import { expect, test } from 'vitest';
import { runningCluster } from '../../support/running-cluster.ts';

test.each([false, true])(
  'at feature level 2 it stores a value and keeps a newer one, volatile: %s',
  async (volatile) => {
    const { cluster } = runningCluster('level 2', { featureLevel: { 1: 2, 2: 2, 3: 2 } });
    const cache = cluster.connect([1, 2, 3]).cache<string>('roles', { volatile });
    expect(await cache.getOrSet('bob', () => 'guest')).toBe('guest');
    const make = (): Promise<string> => cache.set('ada', 'blocked').then(() => 'admin');
    expect(await cache.getOrSet('ada', make)).toBe('blocked');
    expect(await cache.getMany(['ada', 'bob'])).toEqual(['blocked', 'guest']);
  },
);
