/** LRU eviction in a cluster: reads count on every replica, cost few log entries, and change no version or TTL. */
import { describe, expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { createVirtualWorld } from '../../../src/tools/simulator/virtual/world.ts';
import { GET, ofKind } from '../../../src/wire/modules/cache.ts';
import { founded, others, restartAll } from '../../support/cluster-setup.ts';
import type { VirtualCluster, VirtualClusterOptions } from '../../support/virtual-cluster.ts';
import { type Change, change, getRequest, type Row } from '../../support/volatile.ts';

/** Returns a generator of keys whose probability is proportional to 1 / rank. */
function zipf(keys: number): () => string {
  const { random } = createVirtualWorld('zipf');
  let total = 0;
  const sums = Array.from({ length: keys }, (_, rank) => (total += 1 / (rank + 1)));
  return () => {
    const point = (random.below(2 ** 30) / 2 ** 30) * total;
    return String(sums.findIndex((sum) => sum > point));
  };
}

describe.each([false, true])('volatile: %s', (volatile) => {
  function start(patch: { [name: string]: number }, options: VirtualClusterOptions = {}) {
    const cluster = founded(7, options);
    const leader = cluster.leader()!.id;
    cluster.write(leader, { op: 'settings', patch });
    const set = (key: string, more: Change = {}): Row =>
      change(cluster, leader, { key, set: 1, volatile, ...more });
    set('first', { ttlMs: 1 });
    cluster.world.run(2000);
    return { cluster, leader, follower: others(cluster, leader)[0] ?? leader, set };
  }

  function get(cluster: VirtualCluster, id: number, key: string): Row {
    const rows: Row[] = [];
    const request = getRequest([key], { sql: ofKind(GET, volatile).name, consistency: 'stale' });
    cluster.opened(id).service.query(request, (_, result) => {
      rows.push(result!.rows[0] as unknown as Row);
    });
    if (rows.length === 0) cluster.until(() => rows.length > 0, 1000, 'no response to a read');
    return rows[0]!;
  }

  /** The keys on each node. Listing them does not count as a read. */
  function keysEverywhere(cluster: VirtualCluster): string[] {
    cluster.world.run(500);
    const sql = `${volatile ? 'volatile.' : ''}cache.keys`;
    return cluster.alive.map(({ service }) => {
      let keys = '';
      const params = ['c', null, null, 1000];
      service.query(getRequest([], { sql, params, consistency: 'stale' }), (_, result) => {
        keys = result!.rows.map(([key]) => key).join();
      });
      cluster.world.run(50);
      return keys;
    });
  }

  function lastIndex(cluster: VirtualCluster, id: number): number {
    return (cluster.member(id).service.inside as Node).replica.raft.lastIndex;
  }

  test('a read on a follower saves an entry on all replicas, and keeps its version and TTL', () => {
    const { cluster, follower, set } = start({ cacheEntries: 4 });
    const [, version] = set('a', { ttlMs: 20_000 });
    for (const key of ['b', 'c', 'd']) set(key);
    cluster.world.run(100);
    get(cluster, follower, 'a');
    cluster.world.run(100);
    set('e');
    expect(keysEverywhere(cluster)).toEqual(Array(3).fill('a,c,d,e'));
    expect(get(cluster, follower, 'a')).toEqual(['1', version]);
    cluster.world.run(20_000);
    expect(keysEverywhere(cluster)).toEqual(Array(3).fill('c,d,e'));
  });

  test('the order survives a restart', () => {
    const { cluster, leader, follower, set } = start({ cacheEntries: 4 });
    for (const key of ['a', 'b', 'c', 'd']) set(key);
    get(cluster, leader, 'a');
    cluster.world.run(100);
    if (volatile) {
      cluster.member(follower).process.kill();
      cluster.member(follower).process.restart();
    } else {
      for (const { service } of cluster.alive) service.checkpoint(() => {});
      cluster.world.run(1000);
      restartAll(cluster);
    }
    cluster.world.run(5000);
    set('e');
    expect(keysEverywhere(cluster)).toEqual(Array(3).fill('a,c,d,e'));
    cluster.converge();
  });

  test('reads count when the limit is cacheBytes, also through an embedded stale get', () => {
    const { cluster, leader, set } = start({ cacheBytes: 65_536 });
    set('hot');
    for (let n = 0; n < 30; n++) {
      set(`cold ${n}`, { set: 'x'.repeat(6000) });
      cluster.world.run(20);
      expect(cluster.opened(leader).service.peek!('c', 'hot', volatile)).toBe('1');
    }
    expect(get(cluster, leader, 'cold 0')[0]).toBe(null);
  });

  test.skipIf(volatile)('reads are logged only near capacity, and in batches', () => {
    const { cluster, leader, set } = start({ cacheEntries: 100 });
    const entriesForReads = (): number => {
      const before = lastIndex(cluster, leader);
      for (let n = 0; n < 1000; n++) get(cluster, leader, String(n % 20));
      cluster.world.run(1000);
      return lastIndex(cluster, leader) - before;
    };
    for (let n = 0; n < 60; n++) set(String(n));
    expect(entriesForReads()).toBe(0);
    for (let n = 60; n < 100; n++) set(String(n));
    expect([entriesForReads(), entriesForReads()]).toEqual([1, 0]);
  });

  test('on a Zipf load the hit rate is within 3 points of exact LRU', { timeout: 900_000 }, () => {
    const [capacity, reads] = [100, 5000];
    const { cluster, leader, set } = start({ cacheEntries: capacity }, { size: 1 });
    const nextKey = zipf(1000);
    const [lru, fifo] = [new Set<string>(), new Set<string>()];
    const hits = { actual: 0, lru: 0, fifo: 0 };
    for (let n = 0; n < reads; n++) {
      const key = nextKey();
      if (get(cluster, leader, key)[0] === null) set(key);
      else hits.actual++;
      if (lru.delete(key)) hits.lru++;
      if (fifo.has(key)) hits.fifo++;
      for (const model of [lru, fifo])
        if (model.add(key).size > capacity) model.delete(model.values().next().value!);
    }
    expect((hits.lru - hits.fifo) / reads).toBeGreaterThan(0.04);
    expect(Math.abs(hits.lru - hits.actual) / reads).toBeLessThan(0.01);
  });
});
