/** Tests the cost, limits and failover of live queries in a virtual cluster. */
import { expect, test, vi } from 'vitest';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import { LIVE } from '../../../src/wire/live.ts';
import { others } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { nextRows, resultsOf } from '../../support/live.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import type { ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const COUNT = 'SELECT count(*) AS n FROM t';
const INSERT = 'INSERT INTO t (v) VALUES (0)';
const RUNS = 'live_query_runs_total';

async function begin(seed: string, options?: ServedClusterOptions) {
  const running = runningCluster(seed, options);
  const { id } = running.cluster.leader()!;
  const db = running.cluster.embedded(id);
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  return { ...running, id, db, follower: others(running.cluster, id)[0]! };
}

test('a thousand subscribers and a batch of a hundred writes cost one run', async () => {
  const { cluster, db, id, metric } = await begin('shared');
  const all = [db, cluster.embedded(id)].flatMap(({ live }) =>
    Array.from({ length: 500 }, () => live(COUNT)),
  );
  await Promise.all(all.map(nextRows));
  await expectCode(db.live(COUNT).next(), 'OVERLOADED');
  const waiting = Promise.all(all.map(nextRows));
  const written = await Promise.all(Array.from({ length: 100 }, () => db.execute(INSERT)));
  expect(new Set(written.map(({ index }) => index)).size).toBe(1);
  expect(await waiting).toEqual(all.map(() => [{ n: 100 }]));
  expect([metric(id, RUNS), metric(id, 'live_queries')]).toEqual([2, 1]);
  await all[0]!.return();
  expect(await nextRows(db.live(COUNT))).toEqual([{ n: 100 }]);
});

test('a slow subscriber causes no runs, is evicted, and then gets one diff', async () => {
  const { db, id, metric, pass } = await begin('slow');
  await db.batch(`${INSERT}; ${INSERT}`);
  const live = db.live('SELECT * FROM t', [], { key: 'id' });
  await nextRows(live);
  for (let i = 0; i < 20; i++) await db.execute('UPDATE t SET v = v + 1 WHERE id = 2');
  await pass(11_000);
  expect([RUNS, 'live_queries', 'live_query_bytes'].map((name) => metric(id, name))).toEqual([
    1, 0, 0,
  ]);
  const { added, changed, removed } = await nextRows(live);
  expect([added, changed, removed]).toEqual([[], [{ id: 2, v: 20 }], []]);
});

test('only the changed rows of 10,000 are sent, even to a subscriber that skipped versions', async () => {
  const { cluster, db, id } = await begin('patches');
  await db.execute(
    'WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 10000) INSERT INTO t SELECT i, i FROM n',
  );
  const sql = 'SELECT * FROM t ORDER BY v';
  const [quick, slow] = [db.live(sql), db.live(sql, [], { key: 'id' })];
  await Promise.all([quick.next(), slow.next()]);
  const { service } = cluster.opened(id);
  const query = service.query.bind(service);
  const sent: number[] = [];
  vi.spyOn(service, 'query').mockImplementation((request, done) =>
    query(request, (error, result) => {
      sent.push(Number(result?.rows.length) - 1);
      done(error, result);
    }),
  );
  for (const moved of [9000, 5, 700]) {
    await db.execute('UPDATE t SET v = -v WHERE id = ?', [moved]);
    await quick.next();
  }
  const rows = await nextRows(slow);
  expect(sent).toEqual([1, 1, 1, 3]);
  expect(rows.changed.map((row) => row['id'])).toEqual([9000, 700, 5]);
  expect(rows).toEqual(await db.query(sql));
  await db.execute(INSERT);
  await expectCode(slow.next(), 'RESULT_TOO_LARGE');
});

test('a node rejects results beyond its memory limit until other queries close', async () => {
  const { db, id, metric } = await begin('full');
  const large = (i: number) =>
    db.live("SELECT printf('%*s', 1000000, ?) FROM json_each('[1, 2, 3, 4]')", [i]);
  const all = Array.from({ length: 16 }, (_, i) => large(i));
  for (const live of all) {
    await live.next();
    void live.next();
  }
  await expectCode(large(16).next(), 'OVERLOADED');
  await all[0]!.return();
  expect(await nextRows(large(16))).toHaveLength(4);
  expect(metric(id, 'live_query_bytes')).toBeLessThan(64 * 2 ** 20);
});

test('at an isolated node, a remote client fails over, and an embedded one reports staleness and resumes after a snapshot', async () => {
  const { cluster, db, follower, pass, metric } = await begin('cut', {
    checkpoint: { bytes: 2000, ms: 500 },
  });
  const told: unknown[] = [];
  const inside = cluster
    .embedded(follower)
    .live(COUNT, [], { onStale: (reason) => told.push(reason?.code) });
  const remote = cluster.connect([follower, ...others(cluster, follower)]).live(COUNT);
  const offline = cluster.embedded(follower).live(COUNT, [], { consistency: 'stale' });
  for (const live of [inside, remote, offline]) await live.next();
  const [here, there, waiting] = [inside, remote, offline].map(resultsOf);
  const { network } = cluster.world;
  for (const other of others(cluster, follower)) {
    network.cut(`n${other}`, `n${follower}`);
    network.cut(`n${follower}`, `n${other}`);
  }
  for (let i = 0; i < 40; i++) {
    await db.execute('INSERT INTO t (v) VALUES (?)', ['x'.repeat(1000)]);
    await pass(500);
  }
  expect([here, there!.at(-1), told]).toEqual([[], [{ n: 40 }], ['NOT_READY']]);
  network.healAll();
  await pass(15_000);
  expect(metric(follower, 'snapshot_received_bytes_total')).toBeGreaterThan(0);
  expect([here!.at(-1), waiting!.at(-1), told]).toEqual([
    [{ n: 40 }],
    [{ n: 40 }],
    ['NOT_READY', undefined],
  ]);
});

test('a failover alone emits no result', async () => {
  const { cluster, id, follower, pass } = await begin('failover');
  const live = cluster.connect([id, follower]).live(COUNT);
  await live.next();
  const results = resultsOf(live);
  cluster.member(id).process.kill();
  await pass(8000);
  await cluster.embedded(follower).execute(INSERT);
  await pass(100);
  expect(results).toEqual([[{ n: 1 }]]);
});

test.each([0, 1000])('an observer runs live queries locally, wakeMs %i', async (wakeMs) => {
  const { cluster, db, metric, pass } = await begin('observer');
  const observer = new VirtualObserver(cluster, { wakeMs });
  await pass(1000);
  const client = createEmbeddedClient(observer.service, observer.process);
  const live = client.live(COUNT, [], { consistency: 'session' });
  expect(await nextRows(live)).toEqual([{ n: 0 }]);
  const waiting = nextRows(live);
  await db.execute(INSERT);
  expect(await waiting).toEqual([{ n: 1 }]);
  expect([1, 2, 3].map((id) => metric(id, RUNS))).toEqual([0, 0, 0]);
});

test('a new subscriber to a time-dependent query gets the current time', async () => {
  const { db, pass } = await begin('clock');
  const read = () => nextRows(db.live("SELECT datetime('now')"));
  const first = await read();
  await pass(2000);
  expect(await read()).not.toEqual(first);
});

test('live queries end when their client closes or their embedded node stops', async () => {
  const { cluster, db, follower, pass } = await begin('ends');
  const all = [db, cluster.embedded(follower)].map(({ live }) => live(COUNT));
  for (const live of all) await live.next();
  const ended = Promise.all(all.map((live) => expectCode(live.next(), 'SHUTTING_DOWN')));
  await pass(1000);
  await db.close();
  cluster.opened(follower).service.shutdown(() => {});
  await ended;
});

test('malformed arguments are rejected', async () => {
  const { cluster, id } = await begin('arguments');
  const none = new Uint8Array([0]);
  for (const params of [
    undefined,
    [1, none, ''],
    [COUNT, new Uint8Array([9, 9]), ''],
    [COUNT, none, '', -1],
  ]) {
    const request = {
      sql: LIVE,
      call: true,
      params,
      consistency: 'stale',
      timeoutMs: 100,
    } as const;
    const error = await new Promise((resolve) =>
      cluster.opened(id).service.query(request, resolve),
    );
    expect(error).toMatchObject({ code: 'BAD_REQUEST' });
  }
});
