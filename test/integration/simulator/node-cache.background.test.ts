/** Caches in a cluster of whole nodes: the same entries everywhere, after evictions, restarts and snapshots. */
import { expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { type CacheChange, cacheCall, GET } from '../../../src/wire/modules/cache.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import { founded, others, restartAll, returnBySnapshot } from '../../support/cluster-setup.ts';
import type { VirtualCluster } from '../../support/virtual-cluster.ts';

function change(what: Omit<CacheChange, 'cache'>): Operation {
  const { operation, params } = cacheCall({ ...what, cache: 'c' });
  return { op: 'call', code: operation.code, params };
}

/** The values of the keys on every node. */
function everywhere(cluster: VirtualCluster, keys: readonly string[]): unknown[] {
  return cluster.alive.map(({ service }) => {
    let values: unknown;
    const read = {
      sql: GET.name,
      call: true,
      params: ['c', ...keys],
      consistency: 'stale',
    } as const;
    service.query({ ...read, timeoutMs: 1000 }, (error, result) => {
      values = error ?? result!.rows.map(([value]) => value);
    });
    cluster.world.run(100);
    return values;
  });
}

test('eviction and expiry are identical on all nodes, including one restored from a snapshot', () => {
  const cluster = founded(3, { checkpoint: { bytes: 2000, ms: 500 } });
  const { id } = cluster.leader()!;
  const late = others(cluster, id)[0]!;
  cluster.write(id, { op: 'settings', patch: { cacheEntries: 10 } });
  cluster.write(id, change({ key: 'first', set: 1 }));
  returnBySnapshot(cluster, late, (i) => {
    const ttlMs = i % 2 ? 600_000 : 20_000;
    cluster.write(id, change({ key: `${i}`, set: 'x'.repeat(500), ttlMs }));
  });
  const value = JSON.stringify('x'.repeat(500));
  const keys = ['first', '29', '30', '31', '39'];
  expect(everywhere(cluster, keys)).toEqual(Array(3).fill([null, null, value, value, value]));
  cluster.world.run(25_000);
  expect(everywhere(cluster, keys)).toEqual(Array(3).fill([null, null, null, value, value]));
  expect(cluster.converge().hash).toContain('+cache:');
  restartAll(cluster);
  cluster.converge();
  expect(everywhere(cluster, keys)).toEqual(Array(3).fill([null, null, null, value, value]));
});

const TTL_MS = 60_000;
const IDLE_MS = 40_000;

/** Stops the leader; returns when there is another. */
function killLeader(cluster: VirtualCluster): number {
  const { id, process } = cluster.leader()!;
  process.crash();
  cluster.elect();
  return id;
}

/** Milliseconds by which an entry expires late when `disturb` is applied to the idle cluster. */
function lateness(disturb: (cluster: VirtualCluster) => void): number {
  const cluster = founded(3);
  const began = cluster.world.nowMs;
  cluster.write(cluster.leader()!.id, change({ key: 'k', set: 1, ttlMs: TTL_MS }));
  cluster.world.run(IDLE_MS);
  disturb(cluster);
  while (!everywhere(cluster, ['k']).flat().includes(null));
  return cluster.world.nowMs - began - TTL_MS;
}

test.each<[string, (cluster: VirtualCluster) => void]>([
  ['the leader dies', killLeader],
  [
    'two leaders die',
    (cluster) => {
      cluster.member(killLeader(cluster)).process.restart();
      cluster.world.run(2000);
      killLeader(cluster);
    },
  ],
  [
    'the followers start anew and the leader dies',
    (cluster) => {
      for (const id of others(cluster, cluster.leader()!.id)) {
        cluster.member(id).process.crash();
        cluster.member(id).process.restart();
        cluster.world.run(1000);
      }
      killLeader(cluster);
    },
  ],
  [
    'all nodes stop at once',
    (cluster) => {
      restartAll(cluster);
      cluster.converge();
    },
  ],
])('idle time counts towards a TTL when %s', (_, disturb) => {
  const late = lateness(disturb);
  expect(late).toBeGreaterThanOrEqual(0);
  expect(late).toBeLessThan(6000);
});

test('an idle cluster logs its clock rarely, and only while a TTL is pending', () => {
  const cluster = founded(3);
  const { id } = cluster.leader()!;
  const entriesWithin = (ms: number): number => {
    const { raft } = (cluster.member(id).service.inside as Node).replica;
    const { lastIndex } = raft;
    cluster.world.run(ms);
    return raft.lastIndex - lastIndex;
  };
  cluster.write(id, change({ key: 'for ever', set: 1 }));
  expect(entriesWithin(60_000)).toBe(0);
  cluster.write(id, change({ key: 'an hour', set: 1, ttlMs: 3_600_000 }));
  expect([entriesWithin(179_000), entriesWithin(2000)]).toEqual([0, 1]);
});
