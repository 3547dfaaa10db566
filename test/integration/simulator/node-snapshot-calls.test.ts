/** Every kind of call of a remote client returns while its node receives a snapshot. In virtual time. */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { codeOf } from '../../support/access.ts';
import { createAskedApi } from '../../support/api-by-path.ts';
import { others } from '../../support/cluster-setup.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import { clientRuntime, type ServedClusterOptions } from '../../support/virtual-clients.ts';

const INSERT = 'INSERT INTO t VALUES (?)';
const ROWS = 'SELECT v FROM t ORDER BY rowid';
const VOLATILE = { volatile: true } as const;

/** A follower has just started, and needs a snapshot that takes 20 s. It has missed the creation of `tenant`. */
async function starting(kind: 'wiped' | 'lagging', options: ServedClusterOptions = {}) {
  const { cluster, pass, metric } = runningCluster(kind, options);
  const { world } = cluster;
  const leader = cluster.elect().id;
  const [late, spare] = others(cluster, leader) as [number, number];
  const admin = cluster.embedded(leader);
  await admin.execute('CREATE TABLE t (v)');
  await pass(200);
  const { process } = cluster.member(late);
  process.kill();
  if (kind === 'wiped') process.wipe();
  await admin.databases.create('tenant');
  await admin.database('tenant').execute('CREATE TABLE t (v)');
  const { index } = await admin.execute('CREATE TABLE filler AS SELECT randomblob(1000000)');
  while ((cluster.opened(leader).service.inside as Node).replica.raft.firstIndex <= index) {
    await admin.execute('DELETE FROM t');
    await pass(1000);
    await admin.snapshot();
  }
  world.network.setPath(`n${leader}`, `n${late}`, { bytesPerMs: 50 });
  process.restart();
  while (cluster.member(late).life !== process.starts) await pass(1);
  const api = createAskedApi({ service: cluster.opened(late).service, about: { version: 'test' } });
  return {
    cluster,
    pass,
    leader,
    late,
    spare,
    admin,
    isReceiving: () => cluster.status(late).index < index,
    async transferBegins() {
      while (metric(late, 'snapshot_received_bytes_total') === 0) await pass(50);
      await pass(200);
    },
    /** A client that cannot reach another node. */
    captive(): Client {
      const host = world.createProcess(`captive ${world.processes.length}`);
      for (const id of [leader, spare]) world.network.cut(host.name, `n${id}`);
      return cluster.connect([late], { runtime: clientRuntime(host) });
    },
    /** A request without failover. */
    async http(method: string, path: string, body?: unknown, headers: object = {}) {
      const response = await api.request(path, {
        method,
        headers: { 'content-type': 'application/json', ...headers },
        body: body === undefined ? null : JSON.stringify(body),
      });
      const text = await response.text();
      expect(response.ok, `${method} ${path}: ${text}`).toBe(true);
      return text && JSON.parse(text);
    },
  };
}

async function receiving(...given: Parameters<typeof starting>) {
  const scene = await starting(...given);
  await scene.transferBegins();
  return scene;
}

async function useEverything(db: Client): Promise<void> {
  await Promise.all([1, 2, 3].map((value) => db.execute(INSERT, [value])));
  await db.batch('INSERT INTO t VALUES (4); INSERT INTO t VALUES (5)');
  for (const mode of ['immediate', 'concurrent'] as const)
    await db.transaction((tx) => tx.execute(INSERT, [mode]), { mode });
  await db.execute(INSERT, [new Date(0)]);
  const rows = [1, 2, 3, 4, 5, 'immediate', 'concurrent', '1970-01-01 00:00:00'];
  for (const consistency of ['session', 'linearizable'] as const)
    expect(await db.queryColumn(ROWS, [], { consistency })).toEqual(rows);

  const counter = db.counter('hits');
  const added = await Promise.all([1, 1, 1].map((amount) => counter.add(amount)));
  expect(added.map(({ value }) => value)).toEqual([1, 2, 3]);
  expect(await counter.get()).toBe(3);
  for (const cache of [db.cache('durable'), db.cache('volatile', VOLATILE)]) {
    await Promise.all([cache.set('key', 1), cache.set('key', 2)]);
    expect(await cache.get('key')).toBe(2);
  }

  const lock = await db.lock('lock');
  const next = db.lock('lock');
  await lock.release();
  await (await next).release();
  await db.notify('news', 1);
  await db.txn([{ topic: 'news', notify: 2 }]);
  expect(await db.topics()).toMatchObject([{ topic: 'news', events: 2 }]);
}

describe.each(['wiped', 'lagging'] as const)('a %s node', (kind) => {
  test('serves a client that has no other node', async () => {
    const { captive, isReceiving } = await receiving(kind);
    const db = captive();
    await useEverything(db);
    await useEverything(db.database('tenant'));
    expect(await codeOf(db.database('ten').execute(INSERT, [1]))).toBe('NOT_FOUND');
    expect(isReceiving()).toBe(true);
  });

  test('serves HTTP requests', async () => {
    const { http, isReceiving } = await receiving(kind);
    for (const root of ['/v1', '/databases/tenant/v1']) {
      await http('POST', `${root}/execute`, { sql: INSERT, params: [1] });
      const { id } = await http('POST', `${root}/transactions`, { mode: 'immediate' });
      await http('POST', `${root}/transactions/${id}/execute`, { sql: INSERT, params: [2] });
      await http('POST', `${root}/transactions/${id}/commit`, {});
      expect(await http('POST', `${root}/query`, { sql: ROWS })).toMatchObject({
        rows: [[1], [2]],
      });
      await http('POST', `${root}/counters/hits`, { add: 1 });
      expect(await http('GET', `${root}/counters/hits`)).toMatchObject({ value: 1 });
      for (const path of [`${root}/cache/c/key`, `${root}/cache/c/key?volatile=true`]) {
        const key = { 'idempotency-key': path };
        await http('PUT', path, 1, key);
        await http('PUT', path, 2);
        await http('PUT', path, 1, key);
        expect(await http('GET', path)).toBe(2);
      }
      const { token } = await http('POST', `${root}/locks/lock`, { ttlMs: 5000, waitMs: 1000 });
      await http('POST', `${root}/locks/lock/renew`, { token });
      await http('DELETE', `${root}/locks/lock?token=${token}`);
      await http('POST', `${root}/topics/news`, 1);
    }
    await http('PUT', '/v1/databases/tenant/read-only', { readOnly: true });
    expect(isReceiving()).toBe(true);
  });

  test('serves the requests that arrived before the snapshot', async () => {
    const { http, isReceiving } = await starting(kind);
    await Promise.all([
      http('POST', '/v1/execute', { sql: INSERT, params: [1] }),
      http('POST', '/databases/tenant/v1/counters/hits', { add: 1 }),
      http('POST', '/v1/counters/hits', { add: 1 }),
      http('PUT', '/v1/cache/c/key?volatile=true', 1),
      http('GET', '/v1/cache/c?volatile=true'),
    ]);
    expect(isReceiving()).toBe(true);
  });

  test('names other nodes, for the calls that need a replica', async () => {
    const { cluster, late, admin, isReceiving } = await receiving(kind);
    const connect = () => cluster.connect([late], { followLeader: false });
    await connect().ready();
    const tenant = connect().database('tenant');
    expect(await tenant.queryColumn(ROWS, [], { consistency: 'stale' })).toEqual([]);
    const { index } = (await admin.notify('news', 1))!;
    const events = connect().listen('news', { after: index - 1 });
    expect((await events.next()).value).toMatchObject({ value: 1 });
    await events.return?.();
    expect(isReceiving()).toBe(true);
  });

  test('keeps embedded clients waiting, until it has their writes', async () => {
    const { cluster, late, isReceiving } = await starting(kind);
    const db = cluster.embedded(late);
    const added = codeOf(db.counter('hits').add(1));
    const calls = [
      db.transaction((tx) => tx.execute(INSERT, [1]), { mode: 'concurrent' }),
      db.database('tenant').execute(INSERT, [1]),
    ];
    await Promise.race(calls);
    expect(isReceiving()).toBe(false);
    await Promise.all(calls);
    expect(await added).toBe('OK');
  });
});

test('a volatile write is applied once, although its response is lost with the leader', async () => {
  const { cluster, pass, leader, late, captive, admin } = await receiving('lagging');
  const cache = captive().cache('c', VOLATILE);
  await cache.set('key', 0);
  cluster.world.network.cut(`n${leader}`, `n${late}`);
  const written = cache.set('key', 1);
  await pass(100);
  const atLeader = admin.cache('c', VOLATILE);
  expect(await atLeader.get('key')).toBe(1);
  await atLeader.set('key', 2);
  await pass(6000);
  cluster.world.network.healAll();
  await written;
  expect(await cache.get('key')).toBe(2);
});
