/**
 * Tests read leases in virtual time: who holds one, what writes wait for, and each way in which one must end (rules Q1,
 * Q3, Q5 to Q8).
 */
import { describe, expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { administer, others, startWrite } from '../../support/cluster-setup.ts';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';
import { change, getRequest, valuesAt } from '../../support/volatile.ts';

const LEASE_MS = 1000;
const READ = { sql: 'SELECT v FROM t', consistency: 'linearizable', timeoutMs: 10_000 } as const;

/** A cluster with the row `t (v = 0)`, led by node 1. */
function open(options: ConstructorParameters<typeof ServedCluster>[1] = {}, leaseMs = LEASE_MS) {
  const cluster = new ServedCluster(1, options);
  cluster.elect();
  expect(administer(cluster, 1, { op: 'transfer', to: 1 })).toBeNull();
  cluster.execute(1, 'CREATE TABLE t AS SELECT 0 AS v');
  setLease(cluster, leaseMs);
  return cluster;
}

function setLease(cluster: ServedCluster, readLeaseMs: number) {
  expect(cluster.write(1, { op: 'settings', patch: { readLeaseMs } }).ok).toBe(true);
  cluster.world.run(100);
}

/** The rows of a read that is answered before any event can happen, and thus without a message; otherwise null. */
function localRead(cluster: ServedCluster, id: number, request: object = READ) {
  let rows: unknown = null;
  const cancel = cluster.member(id).service.query(request as never, (_, result) => {
    rows = result?.rows ?? null;
  });
  cancel();
  return rows;
}

/** Reads at the nodes every 50 ms. */
function keepReading(cluster: ServedCluster, ids: number[], ms: number, request: object = READ) {
  for (let passed = 0; passed < ms; passed += 50) {
    for (const id of ids) cluster.member(id).service.query(request as never, () => {});
    cluster.world.run(50);
  }
}

/** Returns the virtual time that a write takes. */
function writeMs(cluster: ServedCluster, id: number, value = 1) {
  const from = cluster.world.nowMs;
  cluster.execute(id, 'UPDATE t SET v = ?', [value]);
  return cluster.world.nowMs - from;
}

function metric(cluster: ServedCluster, id: number, name: string) {
  const metrics = cluster.member(id).service.metrics();
  return metrics.find((one) => one.name === `quorlite_${name}`)!.value;
}

const holders = (cluster: ServedCluster) =>
  cluster.alive.map(({ id }) => id).filter((id) => metric(cluster, id, 'read_lease_held') === 1);

describe('who holds a lease', () => {
  test('no node by default', () => {
    const cluster = open({}, 0);
    keepReading(cluster, [1, 2, 3], 1000);
    expect([1, 2, 3].map((id) => localRead(cluster, id))).toEqual([null, null, null]);
  });

  test('every node that reads, including a learner, for as long as it reads', () => {
    const configured = { 1: [1, 2, 3], 2: [1, 2, 3], 3: [1, 2, 3] };
    const cluster = open({ size: 4, roles: { 4: 'learner' }, configured });
    cluster.until(() => cluster.member(4).service.readiness().ok, 10_000, 'no learner');
    keepReading(cluster, [1, 2, 4], 500);
    for (let i = 1; i <= 100; i++) {
      expect([1, 2, 4].map((id) => localRead(cluster, id))).toEqual([[[0]], [[0]], [[0]]]);
      cluster.world.run(50);
    }
    expect(holders(cluster)).toEqual([1, 2, 4]);
    cluster.world.run(LEASE_MS);
    expect(holders(cluster)).toEqual([]);
  });

  test('reading adds nothing to the log, and an idle cluster sends no more than without leases', () => {
    const [without, withLeases] = [0, LEASE_MS].map((leaseMs) => {
      const cluster = open({}, leaseMs);
      cluster.world.run(3000);
      const { index } = cluster.status(1);
      keepReading(cluster, [1, 2, 3], 2000);
      cluster.world.run(LEASE_MS);
      const before = metric(cluster, 1, 'peer_frames_sent_total');
      cluster.world.run(5000);
      expect(cluster.status(1).index).toBe(index);
      return metric(cluster, 1, 'peer_frames_sent_total') - before;
    });
    expect(Math.abs(withLeases! - without!)).toBeLessThan(5);
  });

  test('not one that reads rarely', () => {
    const cluster = open();
    for (let i = 0; i < 3; i++) {
      cluster.rows(2, READ.sql);
      cluster.world.run(100);
      expect(holders(cluster)).toEqual([]);
      cluster.world.run(LEASE_MS);
    }
  });

  test('not one that opts out or has an unreliable clock, and writes do not wait for those', () => {
    const cluster = open({ size: 5, readLeases: { 2: false }, unreliableClocks: [3] });
    keepReading(cluster, [1, 2, 3, 4], 500);
    expect(holders(cluster)).toEqual([1, 4]);
    cluster.member(2).process.pause();
    cluster.member(3).process.pause();
    expect(writeMs(cluster, 1)).toBeLessThan(20);
  });

  test('none under a leader with an unreliable clock', () => {
    const cluster = open({ unreliableClocks: [1] });
    keepReading(cluster, [1, 2, 3], 1000);
    expect(holders(cluster)).toEqual([]);
  });

  test('a follower whose round trips take a third of the lease', () => {
    const cluster = open();
    for (const [from, to] of ['n1 n3', 'n3 n1'].map((way) => way.split(' ')))
      cluster.world.network.setPath(from!, to!, { latencyMs: [160, 160] });
    keepReading(cluster, [3], 2000);
    for (let i = 0; i < 40; i++) {
      expect(localRead(cluster, 3)).toEqual([[0]]);
      cluster.world.run(50);
    }
  });

  test('a slow holder loses it, and gets it back when it has kept up for a while', () => {
    const cluster = open();
    const { network } = cluster.world;
    keepReading(cluster, [3], 500);
    network.setPath('n1', 'n3', { latencyMs: [400, 400] });
    const delays = Array.from({ length: 60 }, (_, i) => {
      keepReading(cluster, [3], 50);
      return writeMs(cluster, 1, i);
    });
    expect(delays[0]).toBeGreaterThan(400);
    expect(Math.max(...delays.slice(5))).toBeLessThan(20);
    network.setPath('n1', 'n3', { latencyMs: [0.1, 0.5] });
    keepReading(cluster, [3], 12 * LEASE_MS);
    expect(holders(cluster)).toEqual([3]);
  });
});

describe('writes', () => {
  test('are visible to no read before every holder has them, and then to all', () => {
    const cluster = open();
    keepReading(cluster, [1, 2, 3], 500);
    cluster.world.network.clog('n1', 'n3');
    const write = startWrite(cluster, cluster.member(1).service, 'UPDATE t SET v = 1');
    cluster.world.run(200);
    expect(write.outcome).toBeNull();
    expect([localRead(cluster, 1), localRead(cluster, 3)]).toEqual([[[0]], [[0]]]);
    // This holder has the write, and falls back to a quorum round instead of waiting for it.
    expect(localRead(cluster, 2)).toBeNull();
    expect(cluster.rows(2, READ.sql)).toEqual([[0]]);
    expect(write.outcome).toBeNull();
    cluster.world.network.unclog('n1', 'n3');
    cluster.until(() => write.outcome !== null, 10, 'no outcome');
    expect(localRead(cluster, 3)).not.toEqual([[0]]);
    expect(cluster.rows(3, READ.sql)).toEqual([[1]]);
  });

  test.each(['kill', 'crash', 'pause'] as const)(
    'pause once, for at most the lease, after a %s of a holder',
    (fault) => {
      const cluster = open();
      keepReading(cluster, [3], 500);
      cluster.member(3).process[fault]();
      const first = writeMs(cluster, 1);
      expect(first).toBeGreaterThan(LEASE_MS / 2);
      expect(first).toBeLessThanOrEqual(LEASE_MS);
      expect(writeMs(cluster, 1)).toBeLessThan(20);
    },
  );

  test('do not pause when a holder shuts down, restarts or is removed', () => {
    const cluster = open({ size: 5 }, 5 * LEASE_MS);
    keepReading(cluster, [3, 4, 5], 500);
    cluster.member(3).service.shutdown(() => {});
    cluster.member(4).process.restart();
    cluster.world.run(200);
    const from = cluster.world.nowMs;
    expect(administer(cluster, 1, { op: 'removeMember', id: 5 })).toBeNull();
    writeMs(cluster, 1);
    expect(cluster.world.nowMs - from).toBeLessThan(LEASE_MS);
    expect(localRead(cluster, 5)).toBeNull();
  });

  test('do not pause for a leadership transfer', () => {
    const cluster = open();
    keepReading(cluster, [1, 2, 3], 500);
    const from = cluster.world.nowMs;
    expect(administer(cluster, 1, { op: 'transfer', to: 2 })).toBeNull();
    writeMs(cluster, 2);
    expect(cluster.world.nowMs - from).toBeLessThan(LEASE_MS / 4);
    expect([localRead(cluster, 1), localRead(cluster, 3)]).not.toContainEqual([[0]]);
  });

  test('do not pause when a distant leader shuts down', () => {
    const cluster = open({}, 5 * LEASE_MS);
    cluster.world.network.setAllPaths({ latencyMs: [40, 40] });
    keepReading(cluster, [1, 2, 3], 1000);
    cluster.member(1).service.shutdown(() => {});
    cluster.world.run(10);
    expect(writeMs(cluster, 2)).toBeLessThan(LEASE_MS);
  });

  test('do not pause for a failover if no node was reading', () => {
    const cluster = open();
    keepReading(cluster, [1, 2, 3], 500);
    cluster.world.run(LEASE_MS + 10);
    cluster.member(1).process.kill();
    expect(writeMs(cluster, 2)).toBeLessThan(LEASE_MS / 4);
  });

  test('to another database delay no read', async () => {
    const cluster = open();
    const db = cluster.embedded(1);
    const { id } = await drive(cluster.world, db.databases.create('other'));
    await drive(cluster.world, db.database('other').execute('CREATE TABLE t AS SELECT 7 AS v'));
    keepReading(cluster, [2, 3], 500);
    cluster.member(3).process.pause();
    startWrite(cluster, cluster.member(1).service, 'UPDATE t SET v = 8', { database: id });
    cluster.world.run(20);
    expect(localRead(cluster, 2)).toEqual([[0]]);
    expect(localRead(cluster, 2, { ...READ, database: id })).toBeNull();
  });
});

describe('a holder serves no stale read', () => {
  /** Cuts node `id` off, writes at another node, and returns what `id` reads locally when that write is acknowledged. */
  function readAfterWrite(cluster: ServedCluster, id: number, meanwhile = () => {}) {
    cluster.world.network.isolate(`n${id}`);
    meanwhile();
    writeMs(cluster, others(cluster, id)[0]!);
    const { process } = cluster.member(id);
    if (process.paused) process.resume();
    return localRead(cluster, id);
  }

  test.each([
    ['follower', 3, 'pause'],
    ['follower', 3, 'suspend'],
    ['leader', 1, 'pause'],
    ['leader', 1, 'suspend'],
  ] as const)('as %s (node %i) after a %s', (_, id, fault) => {
    const cluster = open({}, 5000);
    keepReading(cluster, [id], 500);
    expect(localRead(cluster, id)).toEqual([[0]]);
    expect(readAfterWrite(cluster, id, () => cluster.member(id).process[fault]())).toBeNull();
  });

  test.each([
    ['follower', 3],
    ['leader', 1],
  ])('nor does maxLagMs trust a suspended %s', (_, id) => {
    const cluster = open({}, 0);
    const bounded = { ...READ, consistency: { maxLagMs: 1000 } };
    expect(localRead(cluster, id, bounded)).toEqual([[0]]);
    cluster.world.network.isolate(`n${id}`);
    cluster.member(id).process.suspend();
    writeMs(cluster, others(cluster, id)[0]!);
    cluster.world.run(2000);
    cluster.member(id).process.resume();
    expect(localRead(cluster, id, bounded)).toBeNull();
    cluster.world.network.healAll();
    cluster.world.run(5000);
    expect(localRead(cluster, id, bounded)).toEqual([[1]]);
  });

  test('after its wall clock is set back', () => {
    const cluster = open();
    keepReading(cluster, [3], 500);
    cluster.member(3).process.clock.jumpWall(-60_000);
    expect(readAfterWrite(cluster, 3, () => cluster.member(3).process.pause())).toBeNull();
  });

  test('after the fast failover that follows closed connections to a leader that lives', () => {
    const cluster = open();
    keepReading(cluster, [1], 500);
    for (const follower of ['n2', 'n3']) cluster.world.network.reset('n1', follower);
    expect(readAfterWrite(cluster, 1)).toBeNull();
  });

  test.each([5000, 50])('after the other nodes restart, with the setting at %i', (readLeaseMs) => {
    const cluster = open({}, 5000);
    keepReading(cluster, [3], 500);
    setLease(cluster, readLeaseMs);
    expect(holders(cluster)).toEqual([3]);
    const restart = () => {
      cluster.member(3).process.pause();
      for (const id of [1, 2]) cluster.member(id).process.restart();
      for (const id of [1, 2]) cluster.opened(id);
    };
    expect(readAfterWrite(cluster, 3, restart)).toBeNull();
  });

  test('with clocks that drift by 5%, but does with 20%', () => {
    const results = [50_000, 200_000].map((ppm) => {
      const cluster = open({}, 5000);
      cluster.member(1).process.clock.setDrift(ppm);
      cluster.member(3).process.clock.setDrift(-ppm);
      keepReading(cluster, [3], 500);
      return readAfterWrite(cluster, 3, () => cluster.member(3).process.pause());
    });
    expect(results).toEqual([null, [[0]]]);
  });
});

describe('other reads', () => {
  test('of counters and both kinds of caches need no message', async () => {
    const cluster = open();
    const db = cluster.embedded(2);
    const [durable, volatile] = [db.cache('d'), db.cache('v', { volatile: true })];
    await drive(cluster.world, Promise.all([durable.set('k', 1), volatile.set('k', 2)]));
    await drive(cluster.world, db.counter('n').add(3));
    cluster.world.run(3000);
    const readAll = () => Promise.all([durable.get('k'), volatile.get('k'), db.counter('n').get()]);
    for (let i = 0; i < 4; i++) {
      await drive(cluster.world, readAll());
      cluster.world.run(50);
    }
    cluster.world.network.isolate('n2');
    expect(await drive(cluster.world, readAll(), 10)).toEqual([1, 2, 3]);
  });

  test('of a volatile cache see every acknowledged write', () => {
    const cluster = open();
    change(cluster, 1, { key: 'k', set: 0 });
    cluster.world.run(3000);
    keepReading(cluster, [3], 500, getRequest(['k']));
    expect(localRead(cluster, 3, getRequest(['k']))).not.toBeNull();
    for (let i = 1; i <= 20; i++) {
      change(cluster, 1, { key: 'k', set: i });
      expect(valuesAt(cluster, 3, ['k'])).toEqual([i]);
    }
    cluster.world.network.isolate('n3');
    change(cluster, 1, { key: 'k', set: 21 });
    expect(localRead(cluster, 3, getRequest(['k']))).toBeNull();
  });

  test.each(['connected', 'cut off'])(
    'in a read-only transaction end with the revocation of its token, at a node that is %s',
    async (state) => {
      const cluster = open({ token: 'a secret that opens everything' });
      const { world } = cluster;
      const { tokens } = cluster.embedded(1);
      const { token } = await drive(world, tokens.create('reader', { rights: ['read'] }));
      const db = cluster.connect([3], { token, followLeader: false });
      await drive(world, db.query(READ.sql));
      keepReading(cluster, [3], 500);
      const tx = await drive(world, db.begin({ mode: 'readonly' }));
      expect(await drive(world, tx.queryValue(READ.sql))).toBe(0);
      if (state === 'cut off') world.network.partition(['n1', 'n2'], ['n3']);
      else world.network.setPath('n1', 'n3', { latencyMs: [50, 50] });
      await drive(world, tokens.revoke('reader'));
      await expect(drive(world, tx.queryValue(READ.sql))).rejects.toMatchObject({
        outcome: 'not-applied',
      });
      await drive(world, db.close());
    },
  );

  test('in a read-only transaction run on the leader while their node has a long write to apply', async () => {
    const cluster = open();
    const { world } = cluster;
    const db = cluster.embedded(3);
    keepReading(cluster, [3], 500);
    (cluster.member(3).service.inside as Node).replica.awaitCheckpoint();
    const write = cluster.embedded(1).execute('UPDATE t SET v = 1', [], { slow: true });
    await drive(world, write);
    const read = db.transaction((tx) => tx.queryValue(READ.sql), { mode: 'readonly' });
    const tx = await drive(world, db.begin({ mode: 'readonly' }), 500);
    const { statements } = await drive(world, db.statements.list());
    expect(statements.filter(({ node }) => node === 3)).toEqual([]);
    (cluster.member(3).service.inside as Node).replica.throttleApplying(0);
    expect(await drive(world, read)).toBe(1);
    await drive(world, tx.rollback());
  });

  test.each(['embedded', 'remote'])(
    'in a read-only transaction of the %s client run on its node, also across a failover',
    async (kind) => {
      const cluster = open();
      const { world } = cluster;
      const db =
        kind === 'remote' ? cluster.connect([3], { followLeader: false }) : cluster.embedded(3);
      await drive(world, db.query(READ.sql));
      keepReading(cluster, [3], 500);
      for (const other of ['n1', 'n2']) world.network.clog('n3', other);
      const tx = await drive(world, db.begin({ mode: 'readonly' }), 10);
      expect(await drive(world, tx.queryValue(READ.sql), 10)).toBe(0);
      await expect(drive(world, tx.execute('DELETE FROM t'), 10)).rejects.toMatchObject({
        code: 'SQL_READ_ONLY',
      });
      for (const other of ['n1', 'n2']) world.network.unclog('n3', other);
      const { statements } = await drive(world, db.statements.list());
      expect(statements).toMatchObject([{ node: 3, kind: 'transaction', mode: 'readonly' }]);
      cluster.member(1).process.kill();
      writeMs(cluster, 2);
      expect(await drive(world, tx.queryValue(READ.sql), 10)).toBe(0);
      await drive(world, tx.commit(), 10);
      const next = db.transaction((fresh) => fresh.queryValue(READ.sql), { mode: 'readonly' });
      expect(await drive(world, next)).toBe(1);
      await drive(world, db.close());
    },
  );
});
