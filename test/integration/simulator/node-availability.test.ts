/** A node that cannot serve, or is catching up, delays no client that can use another node. In virtual time (rule P14). */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { connect } from '../../../src/runtime/connect.ts';
import { codeOf, secured } from '../../support/access.ts';
import { createAskedApi } from '../../support/api-by-path.ts';
import { others } from '../../support/cluster-setup.ts';
import {
  beforePartition,
  expectFailover,
  expectPatience,
  INSERT,
  PARTITIONS,
} from '../../support/partitions.ts';
import { type RunningCluster, runningCluster } from '../../support/running-cluster.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const FOLLOWER = 'a follower is cut off';
const OPT_IN = { 'quorlite-failover': '1' };

/** Requests to the HTTP API of a node. */
function httpAt({ cluster }: RunningCluster, id: number) {
  const api = createAskedApi({ service: cluster.opened(id).service, about: { version: 'test' } });
  async function post(path: string, body: object, headers: object = {}) {
    const response = await api.request(path, {
      method: 'POST',
      headers: { 'content-type': 'application/json', ...headers },
      body: JSON.stringify(body),
    });
    return { status: response.status, ...((await response.json()) as object) };
  }
  return { get: api.request, post };
}

test.each(Object.keys(PARTITIONS))('if %s, its clients move within 3 s', async (name) => {
  await expectFailover(await beforePartition(name), connect, 3000);
});

test('without any leader, clients keep trying until their deadline', async () => {
  await expectPatience(await beforePartition(FOLLOWER), connect);
});

test.each(['the leader only sends', 'a follower only hears the leader'])(
  'if %s, it reports that it cannot serve, once',
  async (name) => {
    const { cluster, victim, cut, pass } = await beforePartition(name);
    const { service } = cluster.opened(victim);
    const warn = vi.spyOn((service.inside as Node).options.logger, 'warn');
    onTestFinished(() => warn.mockRestore());
    cut();
    await pass(2400);
    expect(service.readiness().ok).toBe(false);
    expect(service.status().waiting).toMatch(/no (contact with a leader|leader is known)/);
    await pass(3000);
    expect(warn.mock.calls.filter(([event]) => event === 'node cannot serve')).toHaveLength(1);
    cluster.world.network.healAll();
    await pass(3000);
    expect(service.readiness()).toEqual({ ok: true, reasons: [] });
  },
);

test('embedded clients keep waiting, and reads that need no leader are served', async () => {
  const running = await beforePartition(FOLLOWER);
  const { cluster, victim, pass, msOf } = running;
  const remote = running.connectWith(connect, [victim]);
  const live = remote
    .live('SELECT v FROM t', [], { consistency: 'session' })
    [Symbol.asyncIterator]();
  await live.next();
  const changed = live.next();
  running.cut();
  await pass(2500);
  for (const consistency of ['stale', 'session'] as const)
    await remote.query('SELECT 1', [], { consistency });
  expect((await remote.status()).node).toBe(victim);
  const db = cluster.embedded(victim);
  const calls = msOf(Promise.all([db.execute(INSERT, [1]), db.query('SELECT 1')]));
  await pass(3000);
  cluster.world.network.healAll();
  expect(await calls).toBeGreaterThan(3000);
  expect((await changed).value).toEqual([{ v: 1 }]);
});

describe('with a token', () => {
  test('the writes in its queue move too', async () => {
    const { cluster, holder, admin } = await secured('queue');
    const { id } = cluster.elect();
    const db = await holder('app', { rights: ['write'], limits: { concurrency: 2 } }, id);
    await db.execute(INSERT, [0]);
    for (const other of others(cluster, id)) cluster.world.network.cut(`n${id}`, `n${other}`);
    const values = [1, 2, 3, 4, 5, 6];
    const start = cluster.world.nowMs;
    await Promise.all(values.map((value) => db.execute(INSERT, [value])));
    expect(cluster.world.nowMs - start).toBeLessThan(4000);
    expect(await admin.queryColumn('SELECT a FROM t ORDER BY rowid')).toEqual([0, ...values]);
  });

  test('retries during a slow election use up no rate', async () => {
    const { cluster, holder, pass } = await secured('rate');
    const limits = { writesPerSecond: 4, readsPerSecond: 4 };
    const db = await holder('app', { rights: ['write'], limits });
    await db.execute(INSERT, [0]);
    for (const id of [1, 2, 3])
      for (const other of others(cluster, id)) cluster.world.network.cut(`n${id}`, `n${other}`);
    await pass(1000);
    const calls = [1, 2, 3].flatMap((value) => [db.execute(INSERT, [value]), db.query('SELECT 1')]);
    const codes = Promise.all(calls.map(codeOf));
    await pass(4000);
    cluster.world.network.healAll();
    expect(new Set(await codes)).toEqual(new Set(['OK']));
  });
});

test('HTTP requests are handed back only if they opt in and are safe to repeat', async () => {
  const running = await beforePartition('the leader is cut off');
  const { msOf, pass } = running;
  const { get, post } = httpAt(running, running.victim);
  const write = { sql: 'INSERT INTO t VALUES (1)', timeoutMs: 5000 };
  const read = { sql: 'SELECT 1', timeoutMs: 5000 };
  const streams = await Promise.all([
    get('/v1/topics/news/events', { headers: { accept: 'text/event-stream', ...OPT_IN } }),
    get('/v1/live?sql=SELECT+v+FROM+t', { headers: OPT_IN }),
  ]);
  expect(streams.map(({ status }) => status)).toEqual([200, 200]);
  running.cut();
  const sent = post('/v1/execute', write, { ...OPT_IN, 'idempotency-key': 'sent' });
  const moved = [
    sent,
    post('/v1/query', read, OPT_IN),
    post('/v1/query', read, { accept: 'application/json; failover=1' }),
    ...streams.map((response) => response.text()),
  ].map(msOf);
  const kept = [
    post('/v1/execute', write, OPT_IN),
    post('/v1/execute', write, { 'idempotency-key': 'plain' }),
    post('/v1/query', read),
  ].map(msOf);
  await pass(2000);
  expect(await sent).toMatchObject({ status: 503, code: 'NO_QUORUM', outcome: 'unknown' });
  expect(await post('/v1/execute', write, { ...OPT_IN, 'idempotency-key': 'new' })).toMatchObject({
    code: 'NO_QUORUM',
    outcome: 'not-applied',
  });
  expect((await get('/readyz')).status).toBe(503);
  expect(Math.max(...(await Promise.all(moved)))).toBeLessThan(2000);
  expect(Math.min(...(await Promise.all(kept)))).toBeGreaterThanOrEqual(5000);
});

test('event streams close without an opt-in, and an EventSource resumes on another node', async () => {
  const running = await beforePartition(FOLLOWER);
  const { cluster, victim, healthy, msOf } = running;
  const db = cluster.embedded(healthy);
  await db.settings.set({ changeMs: 60_000 });
  await running.pass(100);
  const paths = ['/v1/topics/news/events', '/v1/changes', '/v1/live?sql=SELECT+v+FROM+t'];
  function listen(id: number, at: number, last?: string): Promise<Response> {
    const headers = { accept: 'text/event-stream', ...(last && { 'last-event-id': last }) };
    return Promise.resolve(httpAt(running, id).get(paths[at]!, { headers }));
  }
  const streams = await Promise.all([
    ...paths.map((_, at) => listen(victim, at)),
    httpAt(running, victim).get('/v1/live', {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ sql: 'SELECT v FROM t' }),
    }),
  ]);
  running.cut();
  const texts = Promise.all(streams.map((response) => response.text()));
  expect(await msOf(texts)).toBeLessThan(3000);
  await db.notify('news', 'missed');
  await db.execute(INSERT, ['missed']);
  for (const at of paths.keys()) {
    const last = [...(await texts)[at]!.matchAll(/^id: (.*)$/gm)].at(-1)![1]!;
    // A balancer may choose the same node again. Any other status would stop an EventSource for good.
    const again = await listen(victim, at, last);
    expect(again.status).toBe(200);
    expect(await again.text()).not.toMatch(/^id:/m);
    const reader = (await listen(healthy, at, last)).body!.getReader();
    let text = '';
    while (!text.includes('missed')) text += new TextDecoder().decode((await reader.read()).value);
    await reader.cancel();
  }
});

test('subscribers and observers leave a follower whose disk hangs', async () => {
  const running = await beforePartition(FOLLOWER, { world: { disk: { syncMs: [30, 30] } } });
  const { cluster, victim, healthy, pass, msOf } = running;
  const events = running.connectWith(connect, [victim]).listen('news')[Symbol.asyncIterator]();
  const event = events.next();
  const observer = new VirtualObserver(cluster, { nodes: [victim] });
  await pass(1000);
  cluster.member(victim).process.disk.hang(600_000);
  const db = cluster.embedded(healthy);
  const waited = msOf(event);
  await db.execute(INSERT, [1]);
  await db.notify('news', 1);
  await pass(3500);
  expect(await waited).toBeLessThan(3500);
  expect(observer.service.databaseHash().hash).toBe(
    cluster.opened(healthy).service.databaseHash().hash,
  );
});

describe('a node that is catching up', () => {
  /** Node 4 joins over a slow link, and needs a snapshot. */
  async function receiving() {
    const running = runningCluster('snapshot', { size: 3, configured: { 4: [1, 2, 3, 4] } });
    const { cluster, pass, metric } = running;
    const { id } = cluster.elect();
    const db = cluster.embedded(id);
    await db.batch('CREATE TABLE t (v); CREATE TABLE filler AS SELECT randomblob(1000000)');
    for (let round = 0; round < 3; round++) {
      await db.execute(INSERT, [0]);
      await pass(200);
      await db.snapshot();
    }
    cluster.world.network.setPath(`n${id}`, 'n4', { bytesPerMs: 100 });
    cluster.start(4);
    do await pass(100);
    while (metric(4, 'snapshot_received_bytes_total') === 0);
    await pass(100);
    return running;
  }

  test('returns the writes of remote clients during a snapshot, and their reads see them', async () => {
    const running = await receiving();
    const { cluster } = running;
    const embedded = cluster.embedded(4).execute(INSERT, [3]);
    const isApplied = embedded.then(({ index }) => cluster.status(4).index >= index);
    const remote = cluster.connect([4], { followLeader: false });
    const { post } = httpAt(running, 4);
    async function writeAndRead(): Promise<void> {
      await remote.execute(INSERT, [1]);
      expect(await post('/v1/execute', { sql: INSERT, params: [2] })).toMatchObject({
        status: 200,
      });
      const sql = 'SELECT count(*) FROM t WHERE v IN (1, 2)';
      for (const consistency of ['session', 'linearizable'] as const) {
        expect(await post('/v1/query', { sql, consistency })).toMatchObject({ rows: [[2]] });
        expect(await remote.queryValue(sql, [], { consistency })).toBe(2);
      }
    }
    await writeAndRead();
    expect(cluster.status(4).index).toBe(0);
    expect(await isApplied).toBe(true);
  });

  test('does so too while its replica is far behind its log', async () => {
    const running = await beforePartition(FOLLOWER);
    const { cluster, pass, msOf } = running;
    const id = others(cluster, cluster.elect().id)[0]!;
    const { replica } = cluster.opened(id).service.inside as Node;
    const remote = running.connectWith(connect, [id]);
    await remote.execute(INSERT, [0]);
    replica.awaitCheckpoint();
    const embedded = codeOf(cluster.embedded(id).execute(INSERT, [1], { timeoutMs: 3000 }));
    await pass(1500);
    expect(await msOf(remote.execute(INSERT, [2]))).toBeLessThan(100);
    expect(await remote.queryColumn('SELECT v FROM t', [], { consistency: 'session' })).toEqual([
      0, 1, 2,
    ]);
    expect(await msOf(embedded)).toBeGreaterThan(1000);
  });
});
