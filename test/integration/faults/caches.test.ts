/**
 * Durable caches on three real processes: eviction, expiry while idle, and a crash during
 * `getOrSet`.
 */
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { startApp } from '../../support/app-process.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';

const LONG = { timeout: 120_000 };

let cluster: ProcessCluster;
let db: Client;

beforeAll(async () => {
  cluster = await ProcessCluster.create(3);
  await cluster.start();
  db = patientClient(cluster.urls);
});
beforeEach(() => cluster.printOutputOnFailure());
afterAll(async () => {
  await db.close();
  await cluster.dispose();
});

test(
  'all nodes evict the same entries, and expire them without writes and across a failover',
  LONG,
  async () => {
    await db.settings.set({ cacheEntries: 3 });
    const cache = db.cache('c');
    for (const key of ['a', 'b', 'c', 'a']) await cache.set(key, 1);
    await cache.set('d', 1, { ttlMs: 1000 });
    const leader = await cluster.leader();
    await leader.stop('SIGKILL');
    await leader.start();
    for (const { url } of cluster.nodes) {
      const own = patientClient(url, { followLeader: false });
      onTestFinished(() => own.close());
      await expect
        .poll(() => own.cache('c').keys({ consistency: 'stale' }), { timeout: 30_000 })
        .toEqual(['a', 'c']);
    }
  },
);

test(
  'when the process that computes a value is killed, one waiter computes it instead',
  LONG,
  async () => {
    const maker = startApp(
      cluster.urls,
      `await db.cache('c').getOrSet('k', () => new Promise(() => say('making')))`,
    );
    await maker.says('making');
    let made = 0;
    const values = cluster.urls.map((url) => {
      const own = patientClient([url]);
      onTestFinished(() => own.close());
      return own.cache('c').getOrSet('k', () => ++made);
    });
    maker.signal('SIGKILL');
    expect(await Promise.all(values)).toEqual([1, 1, 1]);
  },
);
