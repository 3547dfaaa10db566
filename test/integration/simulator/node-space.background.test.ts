/** Disk space in virtual time: reclaiming it, compaction, full disks, and planner statistics. */
import { describe, expect, it } from 'vitest';
import type { NodeService } from '../../../src/node/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import type { CompactionReport } from '../../../src/node/space/contract.ts';
import { DATA_FOLDER } from '../../../src/tools/simulator/cluster/virtual-node.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import { founded, others, restartAll } from '../../support/cluster-setup.ts';
import type { VirtualCluster, VirtualClusterOptions } from '../../support/virtual-cluster.ts';

const MIB = 1024 * 1024;
const ON_DISK = { limits: { pageCacheBytes: MIB, autoAnalyzeBytes: 0 } };
const FULL = {
  ok: false,
  error: { code: 'OVERLOADED', sqliteCode: 'SQLITE_FULL', outcome: 'not-applied', retryable: true },
};

function metric({ service }: { service: NodeService }, name: string): number {
  return service.metrics().find((one) => one.name === `quorlite_${name}`)!.value;
}

function series(count: number): string {
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count})`;
}

/** Creates the table `big` with `megabytes` of rows, and one row in `t`. */
function fill(cluster: VirtualCluster, megabytes: number): number {
  const { id } = cluster.leader()!;
  cluster.execute(id, "INSERT INTO t VALUES (1, 'kept')");
  cluster.execute(id, 'CREATE TABLE big (v)');
  const rows = `${series(megabytes * 16)} INSERT INTO big SELECT printf('%.*c', 65000, 'x') FROM n`;
  cluster.execute(id, rows);
  cluster.world.run(61_000);
  return id;
}

function folderOf(cluster: VirtualCluster, id: number) {
  return cluster.member(id).process.disk.folder(DATA_FOLDER);
}

/** Size of the files other than the log, whose segments are preallocated. */
function storedBytes(cluster: VirtualCluster, id: number): number {
  const folder = folderOf(cluster, id);
  const names = folder.list().filter((name) => !name.endsWith('.seg'));
  return names.reduce((sum, name) => sum + folder.open(name, { create: false }).size(), 0);
}

describe('without any request', () => {
  it.each([
    ['DROP TABLE', ON_DISK, ['DROP TABLE big']],
    ['DROP TABLE, with all pages in memory', {}, ['DROP TABLE big']],
    ['DELETE and VACUUM', ON_DISK, ['DELETE FROM big', 'VACUUM']],
  ])('files and snapshots shrink after %s', (_, options, statements) => {
    const cluster = founded(1, { ...options, size: 1, configured: { 2: [1, 2] } });
    fill(cluster, 6);
    expect(storedBytes(cluster, 1)).toBeGreaterThan(5 * MIB);
    for (const sql of statements) cluster.execute(1, sql);
    cluster.world.run(15_000);
    expect(storedBytes(cluster, 1)).toBeLessThan(MIB / 4);
    expect(metric(cluster.member(1), 'pages_free') > 1000).toBe(statements.length === 1);

    const files = folderOf(cluster, 1).list();
    cluster.world.run(600_000);
    expect(folderOf(cluster, 1).list()).toEqual(files);

    cluster.start(2);
    cluster.converge();
    const received = metric(cluster.member(2), 'snapshot_received_bytes_total');
    expect(received).toBeGreaterThan(0);
    expect(received).toBeLessThan(MIB / 4);
    const { hash } = cluster.converge();
    restartAll(cluster);
    expect(cluster.converge().hash).toBe(hash);
    for (const id of [1, 2]) expect(cluster.rows(id, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });

  it('the old version of updated rows is freed, and a damaged newest checkpoint still falls back', () => {
    const cluster = founded(2, { ...ON_DISK, size: 1 });
    fill(cluster, 8);
    cluster.execute(1, "UPDATE big SET v = printf('%.*c', 65000, 'y')");
    cluster.world.run(30_000);
    expect(storedBytes(cluster, 1)).toBeLessThan(9 * MIB);
    const { hash } = cluster.converge();

    const { process } = cluster.member(1);
    process.kill();
    const folder = folderOf(cluster, 1);
    const manifests = folder.list().filter((name) => name.endsWith('.manifest'));
    manifests.sort((a, b) => a.localeCompare(b, 'en', { numeric: true }));
    expect(manifests).toHaveLength(2);
    const newest = folder.open(manifests[1]!, { create: false });
    newest.truncate(20);
    newest.sync();
    process.restart();
    cluster.elect();
    expect(cluster.converge().hash).toBe(hash);
  });
});

describe('a compaction', () => {
  function compact(cluster: VirtualCluster, id: number): CompactionReport {
    let report: CompactionReport | null = null;
    const request = { start: { vacuum: true, backup: true }, waitMs: 60_000 };
    cluster.member(id).service.compact!(request, (_, value) => {
      report = value;
    });
    cluster.until(() => report !== null, 61_000, 'no report');
    return report!;
  }

  it('started on a follower shrinks every member, and names one that is down', () => {
    const cluster = founded(3, ON_DISK);
    const leader = fill(cluster, 2);
    const [follower, other] = others(cluster, leader) as [number, number];
    cluster.execute(leader, 'DROP TABLE big');
    const report = compact(cluster, follower);
    expect(report).toMatchObject({ state: 'done', step: null, backup: null, error: '' });
    expect(report.database).toEqual({ before: expect.any(Number), after: 2 * 4096 });
    expect(report.members.map(({ id }) => id)).toEqual([1, 2, 3]);
    for (const { id, before, after } of report.members) {
      expect(before).toBeGreaterThan(MIB);
      expect(after).toBeLessThan(MIB / 4);
      expect(storedBytes(cluster, id)).toBeLessThan(MIB / 4);
    }

    cluster.member(other).process.kill();
    cluster.world.run(3000);
    const { state, members } = compact(cluster, follower);
    expect(state).toBe('failed');
    expect(members.filter(({ error }) => error !== '')).toMatchObject([{ id: other, after: null }]);
    expect(cluster.rows(leader, 'SELECT v FROM t')).toEqual([['kept']]);
  });
});

describe('a full disk', () => {
  /** A cluster whose nodes report the free space in `free`, which is plenty by default. */
  function withDisks(seed: number, options: VirtualClusterOptions = {}) {
    const free = new Map<number, () => number>();
    const cluster = founded(seed, {
      ...options,
      opened(id, service) {
        const { folder } = (service.inside as Node).options.storage;
        folder!.freeBytes = () => free.get(id)?.() ?? 1000 * MIB;
      },
    });
    function setFree(ids: readonly number[], megabytes: number): void {
      for (const id of ids) free.set(id, () => megabytes * MIB);
      cluster.world.run(3000);
    }
    return { cluster, free, setFree, leader: cluster.leader()!.id };
  }

  function run(cluster: VirtualCluster, id: number, sql: string) {
    return cluster.write(id, { op: 'execute', sql });
  }

  const INSERT = "INSERT INTO t (v) VALUES ('x')";

  it('on all nodes rejects growth, then deletions, and never reads or administration', () => {
    const { cluster, setFree, leader } = withDisks(4);
    const [follower] = others(cluster, leader) as [number];
    cluster.execute(leader, INSERT);
    setFree([1, 2, 3], 50);
    const growing: Operation[] = [
      { op: 'execute', sql: INSERT },
      { op: 'execute', sql: `WITH a AS (SELECT 1) ${INSERT}` },
      { op: 'batch', sql: `DELETE FROM t; ${INSERT}`, atomic: true },
      { op: 'txn', statements: [{ sql: 'DELETE FROM t' }, { sql: INSERT }] },
      { op: 'migrate', migrations: [{ id: 1, name: 'a', sql: 'CREATE TABLE a (b)' }] },
    ];
    for (const operation of growing) {
      for (const id of [leader, follower]) expect(cluster.write(id, operation)).toMatchObject(FULL);
    }
    cluster.execute(follower, '/* old rows */ delete FROM t WHERE id > 1');
    expect(metric(cluster.member(leader), 'disk_full')).toBe(1);
    expect(cluster.status(follower).members.map((one) => one.diskFull)).toEqual([true, true, true]);

    setFree([1, 2, 3], 1);
    expect(run(cluster, leader, 'DELETE FROM t')).toMatchObject(FULL);
    expect(cluster.write(follower, { op: 'settings', patch: { resultRows: 5 } }).ok).toBe(true);
    cluster.member(leader).process.kill();
    cluster.elect();
    expect(cluster.rows(follower, 'SELECT count(*) FROM t')).toEqual([[1]]);

    setFree([1, 2, 3], 100);
    cluster.execute(follower, INSERT);
    expect(metric(cluster.member(follower), 'disk_full')).toBe(0);
  });

  it('on the leader alone moves the leadership', () => {
    const { cluster, setFree, leader } = withDisks(5);
    setFree([leader], 50);
    expect(cluster.elect().id).not.toBe(leader);
    cluster.execute(leader, INSERT);
  });

  it('pauses one follower, which catches up later; a second one makes the leader reject writes', () => {
    const { cluster, setFree, leader } = withDisks(6);
    const [first, second] = others(cluster, leader) as [number, number];
    setFree([first], 1);
    const logBytes = metric(cluster.member(first), 'log_bytes');
    for (let i = 0; i < 20; i++) cluster.execute(leader, INSERT);
    expect(metric(cluster.member(first), 'log_bytes')).toBe(logBytes);
    expect(cluster.member(first).service.readiness().ok).toBe(false);
    expect(cluster.rows(first, 'SELECT count(*) FROM t', 'stale')).toEqual([[0]]);
    expect(cluster.query(first, 'SELECT 1')).toMatchObject({ code: 'NOT_READY' });
    expect(run(cluster, first, INSERT)).toMatchObject({ error: { code: 'NOT_READY' } });

    setFree([second], 50);
    expect(run(cluster, leader, INSERT)).toMatchObject(FULL);

    setFree([first, second], 100);
    cluster.execute(first, INSERT);
    expect(cluster.rows(first, 'SELECT count(*) FROM t')).toEqual([[21]]);
    expect(cluster.leader()!.id).toBe(leader);
  });

  it('finishes the pending write of a follower that pauses', () => {
    const { cluster, setFree, leader } = withDisks(6);
    const [follower] = others(cluster, leader) as [number];
    cluster.execute(follower, INSERT);
    // It pauses at the next entry, which is that of its own write.
    setFree([follower], 1);
    expect(run(cluster, follower, INSERT)).toMatchObject({ ok: true });
    expect(cluster.member(follower).service.readiness().ok).toBe(false);
    expect(cluster.rows(leader, 'SELECT count(*) FROM t')).toEqual([[2]]);
  });

  it('lets reads continue when dirty pages cannot be evicted', () => {
    const cluster = founded(7, { size: 1, limits: { pageCacheBytes: 16 * 4096 } });
    fill(cluster, 1);
    cluster.execute(1, `${series(60)} INSERT INTO t (v) SELECT printf('%.*c', 900, 'x') FROM n`);
    let failures = 0;
    cluster.member(1).process.disk.plan = ({ kind, file }) => {
      if (kind !== 'write' || file !== 'pages.scratch') return null;
      failures++;
      return { type: 'error', kind: 'no-space' };
    };
    expect(cluster.rows(1, 'SELECT sum(length(v)) FROM big')).toEqual([[16 * 65_000]]);
    expect(failures).toBeGreaterThan(0);
    cluster.member(1).process.disk.plan = null;
    cluster.world.run(1000);
    cluster.execute(1, INSERT);
    expect(cluster.rows(1, 'PRAGMA integrity_check')).toEqual([['ok']]);
  });
});

describe('planner statistics', () => {
  const STATISTICS = "SELECT idx, CAST(stat AS INTEGER) FROM sqlite_stat1 WHERE idx = 'by_v'";
  const HAS_STATISTICS = "SELECT count(*) FROM sqlite_schema WHERE name = 'sqlite_stat1'";
  const limits = { autoAnalyzeBytes: 64 * 1024 };

  function grow(cluster: VirtualCluster, rows: number): void {
    const sql = `${series(rows)} INSERT INTO t (v) SELECT printf('%0100d', i) FROM n`;
    cluster.execute(cluster.leader()!.id, sql);
    cluster.world.run(12_000);
  }

  it('follow substantial growth on all replicas, and cost no entry otherwise', () => {
    const cluster = founded(8, { limits });
    const { id } = cluster.leader()!;
    cluster.execute(id, 'CREATE INDEX by_v ON t (v)');
    cluster.execute(id, 'CREATE INDEX never ON t (v) WHERE v IS NULL');
    cluster.execute(id, 'CREATE TABLE empty (a UNIQUE)');
    cluster.execute(id, 'CREATE TABLE plain (a)');
    grow(cluster, 10);
    expect(cluster.rows(id, HAS_STATISTICS)).toEqual([[0]]);
    grow(cluster, 490);
    for (const node of [1, 2, 3]) expect(cluster.rows(node, STATISTICS)).toEqual([['by_v', 500]]);

    const { index } = cluster.converge();
    cluster.world.run(400_000);
    grow(cluster, 1000);
    expect(cluster.converge().index).toBe(index + 1);

    grow(cluster, 15_000);
    expect(cluster.rows(id, STATISTICS)[0]![1]).toBeGreaterThan(5000);
    cluster.converge();
  });
});
