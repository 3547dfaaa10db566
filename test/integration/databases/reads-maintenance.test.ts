/** Maintenance over all databases, and members that can hold only one. */
import { expect, test } from 'vitest';
import { inDatabase } from '../../../src/node/in-database.ts';
import type { Node } from '../../../src/node/node.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import type { ServedClusterOptions } from '../../support/virtual-clients.ts';

const MIB = 1024 * 1024;

function begin(options: ServedClusterOptions = {}) {
  const running = runningCluster('maintenance', { size: 1, ...options });
  const db = running.cluster.embedded(1);
  return { ...running, db, a: db.database('a'), service: running.cluster.member(1).service };
}

test('the space of a deleted database returns, even on a full disk', async () => {
  const { cluster, db, a, service, metric } = begin({ limits: { pageCacheBytes: MIB } });
  const { storage } = (service.inside as Node).options;
  await db.databases.create('a');
  await a.execute(
    "CREATE TABLE big AS SELECT printf('%.*c', 65000, 'x') FROM generate_series(1, 100)",
  );
  await db.databases.fork('a', 'fork');
  await db.databases.create('b');
  await db.database('b').execute('CREATE TABLE t AS SELECT 1 AS v');
  cluster.world.run(90_000);
  expect(metric(1, 'databases')).toBe(4);
  expect(Math.floor(metric(1, 'databases_bytes') / MIB)).toBe(6);
  expect(metric(1, 'checkpoint_bytes')).toBeGreaterThan(5 * MIB);
  // Live pages outside `main` are not waste.
  const files = storage.folder!.list();
  cluster.world.run(120_000);
  expect(storage.folder!.list()).toEqual(files);

  storage.folder!.freeBytes = () => 20 * MIB;
  cluster.world.run(1000);
  await expect(db.databases.fork('a', 'c')).rejects.toMatchObject({ sqliteCode: 'SQLITE_FULL' });
  for (const name of ['a', 'fork']) expect(await db.databases.delete(name)).toBe(true);
  cluster.world.run(30_000);
  expect(metric(1, 'checkpoint_bytes')).toBeLessThan(MIB / 4);
  expect(await db.database('b').query('SELECT v FROM t')).toEqual([{ v: 1 }]);
});

test('the error of a full database names its limit', async () => {
  const { db, a } = begin();
  await db.databases.create('a', { limits: { maxBytes: MIB } });
  const error = await a
    .execute('CREATE TABLE big AS SELECT zeroblob(1500000)')
    .catch((thrown) => thrown);
  expect(`${error.message} ${error.hint}`).toContain('maxBytes');
});

test('a compaction vacuums only its database', async () => {
  const { db, service } = begin();
  await db.execute('CREATE TABLE big AS SELECT randomblob(100000)');
  await db.execute('DROP TABLE big');
  const { id, bytes } = await db.databases.fork('main', 'a');
  const request = { start: { vacuum: true, backup: false }, waitMs: 60_000 };
  const reports = [inDatabase(service, id), service].map(
    (one) =>
      new Promise((resolve) => one.compact!(request, (error, report) => resolve(error ?? report))),
  );
  expect(await Promise.all(reports)).toMatchObject([
    { state: 'done', database: { before: bytes, after: 4096 } },
    { code: 'CONFLICT' },
  ]);
  expect(await db.databases.list()).toMatchObject([{ bytes: 4096 }, { bytes }]);
});

test('planner statistics are refreshed in a large database, and then the log is quiet', async () => {
  const { cluster, db, a } = begin({ limits: { autoAnalyzeBytes: 65_536 } });
  for (const [name, rows] of [
    ['a', 10_000],
    ['small', 100],
  ] as const) {
    await db.databases.create(name);
    cluster.world.run(1000);
    await db.database(name).execute('CREATE TABLE t (v UNIQUE)');
    await db.database(name).execute(`INSERT INTO t SELECT value FROM generate_series(1, ${rows})`);
  }
  cluster.world.run(15_000);
  expect(await a.query('SELECT tbl FROM sqlite_stat1')).toEqual([{ tbl: 't' }]);
  await expect(db.database('small').query('SELECT * FROM sqlite_stat1')).rejects.toThrow(
    'no such table',
  );
  const { index } = cluster.status(1);
  cluster.world.run(30_000);
  expect(cluster.status(1).index).toBe(index);
});

test('an engine switch checks every schema', async () => {
  const { db, a, service } = begin({ engines: { 1: [loadSqliteEngine(), loadSqljsEngine()] } });
  const request = () =>
    new Promise((resolve) => service.admin({ op: 'switchEngine', engine: 'sqljs' }, 5000, resolve));
  const refusal = (name: string) => ({
    code: 'NOT_SUPPORTED',
    message: expect.stringContaining(`"${name}"`),
  });
  await db.databases.create('a');
  await a.execute('CREATE VIRTUAL TABLE x USING fts5(a)');
  expect(await request()).toMatchObject(refusal('a'));
  await db.databases.fork('a', 'b');
  await a.execute('DROP TABLE x');
  expect(await request()).toMatchObject(refusal('b'));
  await db.databases.delete('b');
  expect(await request()).toBe(null);
  expect(service.status().engines!.current).toContain('sqljs');
});

test('a cluster with a Durable Object creates no database', async () => {
  const { cluster, db, pass } = begin({
    size: 3,
    engineBytes: { 3: 48 * MIB },
    cpuMs: { 3: 30_000 },
  });
  await pass(1000);
  for (const { databases } of [db, cluster.embedded(3)]) {
    await expectCode(databases.create('a'), 'NOT_SUPPORTED');
    await expectCode(databases.fork('main', 'a'), 'NOT_SUPPORTED');
  }
  cluster.member(3).process.kill();
  await pass(5000);
  await expect(db.databases.create('a')).rejects.toThrow('node 3 is unreachable');
  expect(await db.databases.list()).toHaveLength(1);
});

test('a Durable Object cannot join while there are several databases', async () => {
  const { cluster, db } = begin({ configured: { 2: [1, 2] }, engineBytes: { 2: 1024 * MIB } });
  await db.databases.create('a');
  cluster.start(2);
  cluster.world.run(5000);
  expect(cluster.status(1).members).toHaveLength(1);
  expect(cluster.status(2).waiting).toContain('several databases');
  await db.databases.delete('a');
  cluster.until(() => cluster.status(1).members.length === 2, 30_000, 'did not join');
});
