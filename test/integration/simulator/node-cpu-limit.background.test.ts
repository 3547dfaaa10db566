/** Tests clusters with a member whose CPU time is limited: the setting `cpuMs`, what is committed, and joining. */
import { expect, test } from 'vitest';
import type { Engine } from '../../../wasm/engine.ts';
import { founded, others } from '../../support/cluster-setup.ts';
import type { VirtualCluster } from '../../support/virtual-cluster.ts';

/** Allows a write 2,500 steps and 5,000 pages. */
const CPU_MS = 1000;
const REFUSED = { ok: false, error: { code: 'SQL_TIMEOUT', outcome: 'not-applied' } };

const rows = (count: number): string =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
/** About 4,700 steps. */
const LONG = `${rows(300_000)} INSERT INTO t (v) SELECT count(*) FROM n`;

const slowWrite = (cluster: VirtualCluster, sql: string) =>
  cluster.write(cluster.elect().id, { op: 'execute', sql, slow: true });

function awaitSetting(cluster: VirtualCluster, cpuMs: number): void {
  const isSet = () => cluster.alive.every(({ service }) => service.settings()['cpuMs'] === cpuMs);
  cluster.until(isSet, 20_000, `cpuMs is not ${cpuMs}`);
}

test("a leader without a limit refuses what exceeds a follower's, until that is raised", () => {
  const cpuMs: Record<number, number> = {};
  const cluster = founded(1, { cpuMs });
  const [limited] = others(cluster, cluster.elect().id) as [number];
  const restartWith = (ms: number): void => {
    cpuMs[limited] = ms;
    cluster.member(limited).process.kill();
    cluster.member(limited).process.restart();
    cluster.opened(limited);
    awaitSetting(cluster, ms);
  };
  restartWith(CPU_MS);
  expect(slowWrite(cluster, LONG)).toMatchObject(REFUSED);
  restartWith(10 * CPU_MS);
  expect(slowWrite(cluster, LONG)).toMatchObject({ ok: true });
  cluster.converge();
});

test('the setting does not rise while the member with the lowest limit is down', () => {
  const cluster = founded(2, { cpuMs: { 1: 3 * CPU_MS, 2: CPU_MS, 3: 2 * CPU_MS } });
  expect(cluster.opened(1).service.settings()).toMatchObject({ cpuMs: CPU_MS });
  cluster.member(2).process.kill();
  cluster.elect();
  cluster.world.run(10_000);
  expect(cluster.opened(1).service.settings()).toMatchObject({ cpuMs: CPU_MS });
});

test('a cluster of feature level 2 gets the setting after its upgrade', () => {
  const cluster = founded(3, { cpuMs: { 2: CPU_MS }, oldLog: { level: 2 } });
  awaitSetting(cluster, CPU_MS);
});

test('page reads count even if they take few steps, equally on warm and cold replicas', () => {
  const cluster = founded(4, { cpuMs: { 1: CPU_MS } });
  const { id } = cluster.elect();
  expect(cluster.write(id, { op: 'settings', patch: { cachePages: 16 } })).toMatchObject({
    ok: true,
  });
  // One row per page. The ordinary budget is 625 pages, or 1,282 on a fresh instance.
  cluster.execute(id, 'CREATE TABLE wide (b)');
  cluster.execute(id, `${rows(300)} INSERT INTO wide SELECT zeroblob(3000) FROM n`);
  const scans = (count: number): string =>
    `INSERT INTO t (v) VALUES (${Array(count).fill('(SELECT count(*) FROM wide)').join(' + ')})`;
  const cold = cluster.member(others(cluster, id)[0]!);
  for (const count of [1, 2, 3, 4, 5, 16]) {
    cold.process.kill();
    cold.process.restart();
    const before = cluster.converge().index;
    const { index } = cluster.execute(id, scans(count));
    expect(index - before > 1, `${count} scans are a long write`).toBe(count > 4);
  }
  expect(cluster.write(id, { op: 'execute', sql: scans(17) })).toMatchObject(REFUSED);
  expect(slowWrite(cluster, scans(17))).toMatchObject(REFUSED);
  cluster.converge();
  expect(cluster.rows(cold.id, 'SELECT count(*) FROM t')).toEqual([[6]]);
});

test('a node with a limit joins without running the long writes of the past', () => {
  let spills = 0;
  const counting = (engine: Engine): Engine =>
    Object.create(engine, {
      pageHash: { value: engine.pageHash },
      openReaders: { value: engine.openReaders.bind(engine) },
      openWriter: {
        value(...args: Parameters<Engine['openWriter']>) {
          if (args[3]?.spill) spills++;
          return engine.openWriter(...args);
        },
      },
    });
  const cluster = founded(5, {
    configured: { 4: [1, 2, 3, 4] },
    cpuMs: { 4: CPU_MS },
    engine: (engine, id) => (id === 4 ? counting(engine) : engine),
  });
  expect(slowWrite(cluster, LONG)).toMatchObject({ ok: true });
  cluster.start(4);
  cluster.until(
    () => cluster.status(1).members.filter(({ voter }) => voter).length === 4,
    30_000,
    'no join',
  );
  cluster.converge();
  expect(cluster.opened(4).service.settings()).toMatchObject({ cpuMs: CPU_MS });
  expect(cluster.rows(4, 'SELECT count(*) FROM t')).toEqual([[1]]);
  expect(spills).toBe(0);
});
