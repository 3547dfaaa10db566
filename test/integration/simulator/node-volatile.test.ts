/**
 * Tests which volatile cache data survives faults in a virtual cluster, and that the cache always
 * becomes available again.
 */
import { afterAll, describe, expect, test, vi } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { GET, ofKind } from '../../../src/wire/modules/cache.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { administer, founded, others, restartAll } from '../../support/cluster-setup.ts';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';
import { urlOf, type VirtualCluster } from '../../support/virtual-cluster.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';
import {
  change,
  changeRequest,
  gauges,
  getRequest,
  rowOf,
  valuesAt,
} from '../../support/volatile.ts';

// Test files share a process, and the others must load these modules with the real constant.
vi.hoisted(() => vi.resetModules());
afterAll(() => {
  vi.doUnmock('../../../src/wire/modules/volatile.ts');
  vi.resetModules();
});
// So few that a test can use them up.
vi.mock('../../../src/wire/modules/volatile.ts', async (original) => ({
  ...(await original<object>()),
  RESERVED_VERSIONS: 4000,
}));

const STALE = { consistency: 'stale' } as const;
const HOUR = 3_600_000;

function numbered(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${i}`);
}

/** Writes more than the log keeps. */
function fill(cluster: VirtualCluster): void {
  for (const key of numbered(200)) change(cluster, 1, { key, set: key.padEnd(20_000) });
  cluster.world.run(200);
}

function restartUntilReady(cluster: VirtualCluster, id: number): void {
  cluster.member(id).process.restart();
  const { service } = cluster.opened(id);
  cluster.until(() => service.readiness().ok, 20_000, `node ${id} is not ready`);
}

describe('volatile caches', () => {
  test('start on first use, and never touch the disk afterwards', () => {
    const cluster = founded(1);
    cluster.world.run(3000);
    expect(gauges(cluster, 'epoch')).toEqual([0, 0, 0]);
    change(cluster, 2, { key: 'a', set: 0 });
    cluster.world.run(3000);
    const touched = vi.fn(() => null);
    for (const { process, service } of cluster.members) {
      process.disk.plan = touched;
      // An idle node checks its disk, with or without caches.
      (service.inside as Node).options.storage.log.probe = () => {};
    }
    for (let i = 1; i <= 300; i++) {
      change(cluster, 1 + (i % 3), { key: 'a', set: i, ttlMs: 1000 });
      expect(valuesAt(cluster, 1 + ((i + 1) % 3), ['a', 'b'])).toEqual([i, null]);
    }
    cluster.world.run(3000);
    expect(touched).not.toHaveBeenCalled();
    expect([gauges(cluster, 'hits_total'), gauges(cluster, 'misses_total')].flat()).toEqual(
      Array(6).fill(100),
    );
    change(cluster, 1, { key: 'a', set: 1, volatile: false });
    expect(touched).toHaveBeenCalled();
    restartAll(cluster);
    cluster.world.run(3000);
    expect(gauges(cluster, 'epoch')).toEqual([0, 0, 0]);
  });

  test('start on a node when a peer requests them', async () => {
    const cluster = new ServedCluster(1);
    cluster.elect();
    const cache = cluster.embedded(cluster.leader()!.id).cache('c', { volatile: true });
    expect(await drive(cluster.world, cache.set('a', 1))).toMatchObject({ changed: true });
  });

  test('are not replicated to an observer, which forwards even stale reads', () => {
    const cluster = new ServedCluster(3);
    cluster.elect();
    const observer = new VirtualObserver(cluster);
    observer.converge();
    const seen: unknown[] = [];
    observer.service.write(changeRequest({ key: 'a', set: 1 }), (outcome) => {
      seen.push(rowOf(outcome));
      observer.service.query(getRequest(['a'], STALE), (error, result) =>
        seen.push(error ?? result!.rows[0]),
      );
    });
    cluster.until(() => seen.length === 2, 10_000, 'no answers');
    expect(seen).toEqual([
      [null, 1],
      ['1', 1],
    ]);
    observer.converge();
  });

  test('apply a retried write once, even at a node that installed a snapshot', () => {
    const cluster = founded(4);
    const session = { id: 77, sequence: 5, acknowledged: 3 };
    const key = { scope: '', key: 'k', hash: new Uint8Array(16) };
    const both = (id: number): unknown[] =>
      [{ session }, { key }].map((sender, set) => change(cluster, id, { key: 'a', set }, sender));
    const first = both(1);
    fill(cluster);
    restartUntilReady(cluster, 3);
    administer(cluster, 1, { op: 'transfer', to: 3 });
    cluster.world.run(1000);
    expect(gauges(cluster, 'is_leader')).toEqual([0, 0, 1]);
    expect(gauges(cluster, 'snapshots_total')).toEqual([0, 0, 1]);
    expect(both(2)).toEqual(first);
    const other = { key: { ...key, hash: new Uint8Array(16).fill(1) } };
    expect(() => change(cluster, 1, { clear: true }, other)).toThrow('used for another request');
    const farAhead = { session: { ...session, sequence: 2 ** 40 } };
    expect(() => change(cluster, 1, { clear: true }, farAhead)).toThrow('too many pending writes');
    for (const bytes of [[168], [168, 1, 9], [171, 1, 0], [255, 0]]) {
      const broken = writeOf(Uint8Array.from(bytes));
      expect(() => change(cluster, 1, { clear: true }, broken)).toThrow('malformed');
    }
  });

  test('evict the same least recently used entries on all nodes when full', () => {
    const cluster = founded(5);
    cluster.write(1, { op: 'settings', patch: { cacheEntries: 3 } });
    for (const key of ['0', '1', '2', '0', '3']) change(cluster, 2, { key, set: 1 });
    for (const id of [1, 2, 3]) expect(valuesAt(cluster, id, numbered(4))).toEqual([1, null, 1, 1]);
    cluster.write(1, { op: 'settings', patch: { cacheEntries: 1 } });
    cluster.world.run(500);
    expect(gauges(cluster, 'evictions_total')).toEqual([3, 3, 3]);
    cluster.write(1, { op: 'settings', patch: { cacheEntries: 1000, cacheBytes: 65_536 } });
    fill(cluster);
    expect(gauges(cluster, 'entries')).toEqual([3, 3, 3]);
    expect(Math.max(...gauges(cluster, 'log_bytes'))).toBeLessThan(3_000_000);
    expect(() => change(cluster, 3, { key: 'a', set: 'x'.repeat(40_000) })).toThrow(
      'a cache takes 32768',
    );
  });
});

describe.each([true, false])('time to live, volatile: %s', (volatile) => {
  function everywhere(cluster: VirtualCluster): unknown[] {
    const read = { ...STALE, sql: ofKind(GET, volatile).name };
    return cluster.alive.flatMap(({ id }) => valuesAt(cluster, id, ['a'], read));
  }

  test.each([0, HOUR, -HOUR])(
    'an entry in an idle cluster expires on time when clocks jump by %i ms',
    (jump) => {
      const cluster = founded(6, { limits: { applyGatherMs: 0 } });
      change(cluster, 1, { key: 'b', set: 1, volatile });
      change(cluster, 1, { key: 'a', set: 1, ttlMs: 1234, volatile });
      for (const { process } of cluster.members) process.clock.jumpWall(jump);
      change(cluster, 1, { key: 'b', set: 2, volatile });
      cluster.world.run(1229);
      expect(everywhere(cluster)).toEqual([1, 1, 1]);
      cluster.world.run(9);
      expect(everywhere(cluster)).toEqual([null, null, null]);
    },
  );
});

test.each([true, false])(
  'many keys are listed page by page during writes, volatile: %s',
  async (volatile) => {
    const cluster = new ServedCluster(15, { size: 1 });
    cluster.elect();
    cluster.write(1, { op: 'settings', patch: { cacheEntries: 5000 } });
    const cache = cluster.embedded(1).cache('c', { volatile });
    const keys = numbered(9000);
    for (let from = 0; from < keys.length; from += 1800) {
      await drive(
        cluster.world,
        Promise.all(keys.slice(from, from + 1800).map((key) => cache.set(key, 1))),
      );
      if (volatile) cluster.world.run(200);
    }
    const listed: string[] = [];
    for (let page = 0; page < 6; page++) {
      const both = Promise.all([
        cache.keys({ after: listed.at(-1), limit: 1000 }),
        cache.set('8999', page),
      ]);
      listed.push(...(await drive(cluster.world, both))[0]);
    }
    expect(listed).toEqual(keys.slice(4000));
    expect(await drive(cluster.world, cache.keys({ prefix: '77', limit: 2 }))).toEqual([
      '7700',
      '7701',
    ]);
  },
);

describe('crashes', () => {
  test('TTL time that passed under an idle leader still counts after it dies', () => {
    const cluster = founded(7);
    change(cluster, 1, { key: 'a', set: 1, ttlMs: 20_000 });
    cluster.world.run(15_000);
    const { id, process } = cluster.leader()!;
    process.kill();
    cluster.world.run(4000);
    expect(valuesAt(cluster, others(cluster, id)[0]!, ['a'])).toEqual([1]);
    cluster.world.run(2000);
    expect(gauges(cluster, 'entries')).toEqual([0, 0]);
  });

  test.each(ciOrCampaign([1], [1, 2, 3, 4]))(
    'a rolling restart loses nothing (seed %i)',
    (seed) => {
      const cluster = founded(seed);
      fill(cluster);
      for (const id of [1, 2, 3, 2, 1, 3]) restartUntilReady(cluster, id);
      expect(valuesAt(cluster, 3, ['7'])).toEqual(['7'.padEnd(20_000)]);
      expect(gauges(cluster, 'entries')).toEqual([200, 200, 200]);
      expect(gauges(cluster, 'epoch')).toEqual([1, 1, 1]);
    },
  );

  test.each([
    { size: 1, killed: [1], back: [1] },
    { size: 2, killed: [2], back: [2] },
    { size: 3, killed: [1, 2], back: [1, 2] },
    { size: 3, killed: [2, 3], back: [3] },
    { size: 3, killed: [1, 2, 3], back: [1, 2, 3] },
    { size: 3, killed: [1, 2, 3], back: [2, 3] },
    { size: 5, killed: [1, 2, 3], back: [2] },
  ])(
    'if $killed of $size nodes die and $back return, the cache is empty and versions are higher',
    ({ size, killed, back }) => {
      const cluster = founded(8, { size });
      const [, version] = change(cluster, 1, { key: 'a', set: 1 });
      for (const id of killed) cluster.member(id).process.crash();
      for (const id of back) cluster.member(id).process.restart();
      const [previous, next] = change(cluster, back[0]!, { key: 'a', set: 2 });
      expect(previous).toBe(null);
      expect(next).toBeGreaterThan(version);
      for (const { id, process } of cluster.members) {
        if (!process.alive) process.restart();
        expect(valuesAt(cluster, id, ['a'])).toEqual([2]);
      }
      cluster.world.run(3000);
      expect(gauges(cluster, 'is_voter')).toEqual(Array(size).fill(1));
    },
  );

  test('a stopping node fails its pending requests and rejects new ones', () => {
    const cluster = founded(18);
    change(cluster, 3, { key: 'a', set: 1 });
    cluster.world.network.isolate('n3');
    const { service } = cluster.member(3);
    const heard: unknown[] = [];
    service.write(changeRequest({ clear: true }), (outcome) =>
      heard.push(outcome.ok || outcome.error),
    );
    service.query(getRequest(['a']), (error) => heard.push(error));
    service.shutdown(() => service.query(getRequest(['a'], STALE), (error) => heard.push(error)));
    cluster.world.run(2000);
    const code = 'SHUTTING_DOWN';
    expect(heard).toMatchObject([{ code, outcome: 'unknown' }, { code }, { code }]);
  });

  test('versions are reserved as they are used, and no unreserved version is issued', () => {
    const cluster = founded(9);
    let highest = change(cluster, 1, { key: 'a', set: 1 })[1];
    const refusals = new Set<string>();
    for (const count of [5000, 1500, 1500, 1500]) {
      for (let i = 0; i < count; i++) {
        cluster.member(1).service.write(changeRequest({ key: 'a', set: i }), (outcome) => {
          if (outcome.ok) highest = rowOf(outcome)[1];
          else refusals.add(`${count} ${outcome.error.code} ${outcome.error.outcome}`);
        });
      }
      cluster.world.run(300);
    }
    expect([highest, ...refusals]).toEqual([8500, '5000 OVERLOADED not-applied']);
    restartAll(cluster);
    expect(change(cluster, 1, { key: 'a', set: 1 })[1]).toBeGreaterThan(highest);
  });

  test('without a quorum only stale reads succeed, and a partition loses nothing', () => {
    const cluster = founded(10);
    change(cluster, 1, { key: 'a', set: 1 });
    cluster.world.network.partition(['n1'], ['n2'], ['n3']);
    expect(() => valuesAt(cluster, 1, ['a'], { consistency: 'session' })).toThrow(
      'no leader is known',
    );
    expect(() => change(cluster, 1, { key: 'a', set: 2 })).toThrow('no leader is known');
    expect(valuesAt(cluster, 1, ['a'], STALE)).toEqual([1]);
    cluster.world.network.healAll();
    expect(valuesAt(cluster, 2, ['a'])).toEqual([1]);
  });
});

describe('membership', () => {
  const configured = { 4: [1, 2, 3, 4], 5: [1, 2, 3, 5] };

  test('entries move with the cluster to new nodes, and to a wiped one', () => {
    const cluster = founded(11, { configured });
    fill(cluster);
    cluster.start(4);
    cluster.start(5);
    cluster.world.run(5000);
    for (const id of [1, 2]) {
      expect(administer(cluster, 4, { op: 'removeMember', id })).toBe(null);
      cluster.world.run(3000);
      cluster.member(id).process.kill();
    }
    const { process } = cluster.member(3);
    process.kill();
    expect(change(cluster, 5, { key: 'a', set: 1 })).toEqual([null, 201]);
    process.wipe();
    process.restart();
    cluster.world.run(10_000);
    expect(gauges(cluster, 'entries')).toEqual([201, 201, 201]);
    expect(gauges(cluster, 'is_voter')).toEqual([1, 1, 1]);
  });

  test('a distant node becomes a voter under continuous writes', () => {
    const cluster = founded(16);
    change(cluster, 1, { key: 'a', set: 1 });
    for (const near of ['n1', 'n2'])
      cluster.world.network.setPath(near, 'n3', { latencyMs: [200, 200] });
    cluster.member(3).process.restart();
    for (let i = 0; i < 500; i++) {
      change(cluster, 1, { key: 'a', set: i });
      cluster.world.run(15);
    }
    expect(gauges(cluster, 'is_voter')).toEqual([1, 1, 1]);
  });

  test("a first call that failed without a quorum does not block its node's readiness", () => {
    const cluster = founded(17);
    cluster.world.network.isolate('n3');
    cluster.member(3).process.restart();
    expect(() => valuesAt(cluster, 3, ['a'], { timeoutMs: 100 })).toThrow('no leader is known');
    cluster.world.run(2000);
    cluster.world.network.healAll();
    cluster.until(() => cluster.member(3).service.readiness().ok, 10_000, 'node 3 is not ready');
  });

  test('entries survive growing from one node to two', () => {
    const cluster = founded(12, { size: 1, configured: { 2: [1, 2] } });
    change(cluster, 1, { key: 'a', set: 1 });
    cluster.start(2);
    administer(cluster, 1, { op: 'addMember', id: 2, url: urlOf(2), voter: true });
    expect(change(cluster, 1, { key: 'a', set: 2 })).toEqual(['1', 2]);
    expect(valuesAt(cluster, 2, ['a'])).toEqual([2]);
  });

  test('a learner gets the entries on first use, and votes when it is promoted', () => {
    const cluster = founded(13, { configured, roles: { 4: 'learner' } });
    change(cluster, 1, { key: 'a', set: 1 });
    cluster.start(4);
    cluster.world.run(5000);
    expect(gauges(cluster, 'entries')).toEqual([1, 1, 1, 0]);
    expect(valuesAt(cluster, 4, ['a'], STALE)).toEqual([1]);
    cluster.world.run(1000);
    expect(gauges(cluster, 'is_voter')).toEqual([1, 1, 1, 0]);
    administer(cluster, 1, { op: 'promote', id: 4 });
    cluster.world.run(1000);
    expect(gauges(cluster, 'is_voter')).toEqual([1, 1, 1, 1]);
  });

  test('a demoted voter loses its vote, still serves the entries, and votes again when it is promoted', () => {
    const cluster = founded(18);
    change(cluster, 1, { key: 'a', set: 1 });
    for (const id of [1, 2, 3]) {
      expect(administer(cluster, 1, { op: 'demote', id })).toBeNull();
      cluster.world.run(3000);
      change(cluster, id, { key: 'a', set: id + 1 });
      expect(valuesAt(cluster, id, ['a'])).toEqual([id + 1]);
      expect(gauges(cluster, 'is_voter')).toEqual([1, 2, 3].map((one) => Number(one !== id)));
      expect(administer(cluster, 1, { op: 'promote', id })).toBeNull();
      cluster.world.run(3000);
      expect(gauges(cluster, 'is_voter')).toEqual([1, 1, 1]);
    }
  });

  test('a majority of the previous voters does not serve reads once there is a new epoch', () => {
    let isDeaf = true;
    const cluster = founded(14, {
      configured,
      // The new nodes vote in the main group while the volatile one cannot take them in.
      transport(transport, id) {
        const send = transport.send.bind(transport);
        transport.send = (to, lane, parts, all) =>
          (isDeaf && id > 3 && parts[0]![0] === 9) || send(to, lane, parts, all);
        return transport;
      },
    });
    change(cluster, 1, { key: 'a', set: 'old' });
    cluster.start(4);
    cluster.start(5);
    cluster.world.run(5000);
    expect(valuesAt(cluster, 1, ['a'])).toEqual(['old']);
    cluster.world.network.partition(['n1', 'n2'], ['n3', 'n4', 'n5']);
    isDeaf = false;
    expect(change(cluster, 4, { key: 'a', set: 'new' })[0]).toBe(null);
    expect(() => valuesAt(cluster, 1, ['a'])).toThrow('no leader is known');
    cluster.world.network.healAll();
    expect(valuesAt(cluster, 1, ['a'])).toEqual(['new']);
  });
});

test('a client may have as many pending writes as with SQL, and no more', () => {
  const cluster = founded(40);
  const ahead = (sequence: number) => () =>
    change(cluster, 1, { key: 'a', set: 1 }, { session: { id: 9, sequence, acknowledged: 1 } });
  expect(ahead(4096)).not.toThrow();
  expect(ahead(4097)).toThrow('too many pending writes');
});
