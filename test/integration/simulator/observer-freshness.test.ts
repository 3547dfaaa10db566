/**
 * Tests an observer's freshness after its start, after a crash, and when it stops replicating, in
 * virtual time.
 */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { secured } from '../../support/access.ts';
import { others } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { nextRows, resultsOf } from '../../support/live.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const COUNT = 'SELECT count(*) AS n FROM t';
const INSERT = 'INSERT INTO t VALUES (1)';
const SESSION = { consistency: 'session' } as const;
const STALE = { consistency: 'stale' } as const;

/** A cluster whose log needs several frames to reach an observer. The table `t` is created last, with one row. */
async function withHistory(seed: string) {
  const running = runningCluster(seed);
  const db = running.cluster.embedded(running.cluster.leader()!.id);
  // A new observer replays only a log that is smaller than the database.
  await db.execute('CREATE TABLE older AS SELECT zeroblob(2000000) AS v');
  await writeHistory(db);
  await db.batch(`CREATE TABLE t (v); ${INSERT}`);
  return { ...running, db };
}

async function writeHistory(db: Client): Promise<void> {
  for (let i = 0; i < 12; i++) await db.execute('SELECT length(?)', [new Uint8Array(60_000)]);
}

function clientOf(observer: VirtualObserver): Client {
  return createEmbeddedClient(observer.service, observer.process);
}

describe('a new observer', () => {
  test.each([1, 2, 3])('serves nothing older than its start, from node %i', async (node) => {
    const { cluster } = await withHistory('new');
    const observer = new VirtualObserver(cluster, { nodes: [node] });
    const local = clientOf(observer);
    const live = local.live(COUNT, [], SESSION);
    const results = await Promise.all([
      local.query(COUNT, [], SESSION),
      local.query(COUNT, [], STALE),
      nextRows(live),
      local.ready().then(() => local.query(COUNT, [], STALE)),
    ]);
    expect(results).toEqual(results.map(() => [{ n: 1 }]));
    await live.return();
  });

  test('waits for a source node that lags', async () => {
    const { cluster, db, pass } = await withHistory('lagging source');
    await pass(1000);
    const leader = cluster.leader()!.id;
    const node = others(cluster, leader)[0]!;
    cluster.world.network.clog(`n${leader}`, `n${node}`);
    await db.execute(INSERT);
    const counted = clientOf(new VirtualObserver(cluster, { nodes: [node] })).query(
      COUNT,
      [],
      STALE,
    );
    await pass(400);
    cluster.world.network.unclog(`n${leader}`, `n${node}`);
    expect(await counted).toEqual([{ n: 2 }]);
  });

  test('that was interrupted does not serve the beginning of the log after a restart', async () => {
    const { cluster } = await withHistory('interrupted');
    cluster.world.network.setAllPaths({ bytesPerMs: 200 });
    const observer = new VirtualObserver(cluster, { checkpointMs: 100 });
    cluster.until(() => observer.service.observing().index > 0, 10_000, 'no entries');
    cluster.world.network.isolate(observer.process.name);
    cluster.world.run(2000);
    const schema = 'SELECT name FROM sqlite_schema';
    await expectCode(clientOf(observer).query(schema, [], STALE), 'NOT_READY');
    observer.kill();
    observer.restart();
    await expectCode(clientOf(observer).query(schema, [], STALE), 'NOT_READY');
  });
});

describe('a restarted observer', () => {
  async function restarted(seed: string, isOffline: boolean) {
    const { cluster, db, pass } = await withHistory(seed);
    const observer = new VirtualObserver(cluster);
    await clientOf(observer).ready();
    await pass(500);
    observer.kill();
    await writeHistory(db);
    await db.execute(INSERT);
    if (isOffline) cluster.world.network.isolate(observer.process.name);
    observer.restart();
    return clientOf(observer);
  }

  test.each(['shutdown', 'checkpoint'] as const)(
    'has all that it had at its %s, although an older checkpoint was running',
    async (call) => {
      const { cluster, db } = await withHistory('running checkpoint');
      const observer = new VirtualObserver(cluster);
      await clientOf(observer).ready();
      await db.execute(INSERT);
      observer.converge();
      observer.process.disk.syncMs = [100, 100];
      let isOlderStored = false;
      observer.service.checkpoint(() => (isOlderStored = true));
      await db.execute(INSERT);
      expect(await clientOf(observer).query(COUNT)).toEqual([{ n: 3 }]);
      expect(isOlderStored).toBe(false);
      expect(await new Promise((resolve) => observer.service[call](resolve))).toBeNull();
      observer.kill();
      cluster.world.network.isolate(observer.process.name);
      observer.restart();
      expect(await clientOf(observer).query(COUNT, [], STALE)).toEqual([{ n: 3 }]);
    },
  );

  test('catches up before session reads and ready, but not before stale reads', async () => {
    const local = await restarted('online', false);
    const results = await Promise.all([
      local.query(COUNT, [], STALE),
      local.query(COUNT, [], SESSION),
      local.ready().then(() => local.query(COUNT, [], STALE)),
    ]);
    expect(results).toEqual([[{ n: 1 }], [{ n: 2 }], [{ n: 2 }]]);
  });

  test('serves its stored data only to stale reads while it is offline', async () => {
    const local = await restarted('offline', true);
    const reported = Promise.withResolvers<QuorliteError | null>();
    const live = local.live(COUNT, [], { ...STALE, onStale: reported.resolve });
    expect(await nextRows(live)).toEqual([{ n: 1 }]);
    const later = resultsOf(live);
    await expectCode(local.query(COUNT, [], SESSION), 'NOT_READY');
    expect(await local.query(COUNT, [], STALE)).toEqual([{ n: 1 }]);
    expect([await reported.promise, later]).toMatchObject([{ code: 'NOT_READY' }, []]);
  });

  test.each([0, 30_000])(
    'lets no session read miss a write of its previous run, wakeMs %i',
    async (wakeMs) => {
      const { cluster, pass } = await withHistory('unstored write');
      const observer = new VirtualObserver(cluster, { wakeMs });
      await clientOf(observer).ready();
      await pass(500);
      await clientOf(observer).execute(INSERT);
      observer.process.crash();
      cluster.world.network.isolate(observer.process.name);
      observer.restart();
      const local = clientOf(observer);
      await expectCode(local.query(COUNT, [], SESSION), 'NOT_READY');
      const waiting = local.query(COUNT, [], { ...SESSION, timeoutMs: 60_000 });
      cluster.world.network.healAll();
      expect(await waiting).toEqual([{ n: 2 }]);
    },
  );

  test.each([1, 20])('has its last %i acknowledged writes while it is offline', async (count) => {
    const { cluster, pass } = await withHistory('own writes');
    const observer = new VirtualObserver(cluster);
    const local = clientOf(observer);
    await local.ready();
    const write = (_: unknown, i: number) => pass(3 * i).then(() => local.execute(INSERT));
    await Promise.all(Array.from({ length: count }, write));
    observer.process.crash();
    cluster.world.network.isolate(observer.process.name);
    observer.restart();
    expect(await clientOf(observer).query(COUNT, [], STALE)).toEqual([{ n: 1 + count }]);
  });
});

describe('a live query on an observer', () => {
  async function follow(observer: VirtualObserver) {
    const reasons: (QuorliteError | null)[] = [];
    const onStale = (reason: QuorliteError | null): number => reasons.push(reason);
    const live = clientOf(observer).live(COUNT, [], { ...SESSION, onStale });
    await live.next();
    return { reasons, results: resultsOf(live) };
  }

  test.each([0, 30_000])('is stale while the cluster is down, wakeMs %i', async (wakeMs) => {
    const { cluster, pass } = await withHistory('down');
    const { reasons, results } = await follow(new VirtualObserver(cluster, { wakeMs }));
    await pass(20_000);
    expect(reasons).toEqual([]);
    for (const { process } of cluster.members) process.kill();
    await pass(15_000);
    expect(reasons).toMatchObject([{ code: 'NOT_READY' }]);
    for (const { process } of cluster.members) process.restart();
    await pass(15_000);
    await cluster.embedded(1).execute(INSERT);
    await pass(6000);
    expect([reasons.slice(1), results]).toEqual([[null], [[{ n: 2 }]]]);
  });

  test('is not stale when the observer switches to another node', async () => {
    const { cluster, pass } = await withHistory('failover');
    const { id, process } = cluster.leader()!;
    const { reasons } = await follow(new VirtualObserver(cluster, { nodes: [id] }));
    process.kill();
    await pass(20_000);
    expect(reasons).toEqual([]);
  });

  test('is stale when the token has expired, and names that reason', async () => {
    const { cluster, admin, pass } = await secured('expiry');
    const { token } = await admin.tokens.create('page', { rights: ['observe'], ttlMs: 5000 });
    const observer = new VirtualObserver(cluster, { token });
    const { reasons } = await follow(observer);
    await pass(15_000);
    expect(reasons).toMatchObject([
      { code: 'NOT_READY', message: expect.stringContaining('token') },
    ]);
  });
});
