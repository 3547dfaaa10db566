/**
 * A node rejects writes before its disk is full, keeps serving reads, and recovers when there is
 * space again. If a log write fails without warning, as under a file size limit, the node stops and
 * loses no acknowledged write (rule D3).
 */
import { execFileSync } from 'node:child_process';
import { appendFileSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import type { CompactionReport } from '../../../src/node/space/contract.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { runHere } from '../../support/cli.ts';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { canMount, mountSmallDisk, type SmallDisk, works } from '../../support/small-disk.ts';

/** Bytes of the value in each row. */
const ROW_BYTES = 64 * 1024;
const FAILED = 1;
const FULL = { code: 'OVERLOADED', sqliteCode: 'SQLITE_FULL', outcome: 'not-applied' };

let cluster: ProcessCluster | null = null;
const cleanUp: (() => void)[] = [];

afterEach(async () => {
  await cluster?.dispose();
  cluster = null;
  for (const run of cleanUp.splice(0).reverse()) run();
});

/** Writes rows at `url` until a write fails. Returns the acknowledged rows and the error. */
async function fill(url: string): Promise<{ acknowledged: number[]; error: QuorliteError }> {
  const client = patientClient(url, { followLeader: false });
  const acknowledged: number[] = [];
  try {
    await client.execute('CREATE TABLE IF NOT EXISTS t (n INTEGER PRIMARY KEY, v BLOB)');
    for (let n = 1; ; n++) {
      const values = [n, new Uint8Array(ROW_BYTES).fill(1)];
      await client.execute('INSERT INTO t VALUES (?, ?)', values, { timeoutMs: 3000 });
      acknowledged.push(n);
    }
  } catch (error) {
    expect(error).toBeInstanceOf(QuorliteError);
    return { acknowledged, error: error as QuorliteError };
  } finally {
    await client.close();
  }
}

/** Expects all acknowledged rows, plus at most the one write with an unknown outcome. */
async function expectRows(url: string, acknowledged: readonly number[]): Promise<void> {
  const client = patientClient(url, { followLeader: false });
  const rows = await client.query<{ n: number }>('SELECT n FROM t ORDER BY n');
  const present = rows.map(({ n }) => n);
  expect(present.slice(0, acknowledged.length)).toEqual(acknowledged);
  expect(present.length - acknowledged.length).toBeLessThanOrEqual(1);
  await client.execute('INSERT INTO t VALUES (?, ?)', [1_000_000, null]);
  await client.close();
}

/** Expects the node to have exited and logged that its disk is full. */
async function expectStopped(node: NodeProcess, error: QuorliteError): Promise<void> {
  expect(await node.ended, node.output).toBe(FAILED);
  expect(node.output).toMatch(/"event":"node has stopped".*(ENOSPC|EFBIG)/);
  // The write may be on disk. Only a node that had not started it may report `not-applied`.
  expect(['unknown', 'not-applied']).toContain(error.outcome);
  expect(error.code).not.toBe('CORRUPT');
}

test.skipIf(!works('prlimit', ['--version']))(
  'a node whose log cannot grow stops, the other two continue, and it rejoins (needs prlimit)',
  async () => {
    cluster = await ProcessCluster.create(3);
    await cluster.start();
    const [node] = await cluster.followers();
    const others = cluster.nodes.filter((other) => other !== node);
    const client = patientClient(others.map(({ url }) => url));
    await client.execute('CREATE TABLE u (n INTEGER)');

    execFileSync('prlimit', ['--pid', String(node!.pid), `--fsize=${256 * 1024}:`]);
    const { acknowledged, error } = await fill(node!.url);
    await expectStopped(node!, error);
    for (let n = 0; n < 10; n++) await client.execute('INSERT INTO u VALUES (?)', [n]);

    await node!.start();
    await expectRows(node!.url, acknowledged);
    const index = (await client.queryRaw('SELECT 1')).index;
    await eventually(async () => ((await node!.status())?.index ?? 0) >= index);
    await client.close();
  },
  120_000,
);

/** Starts a single node on a file system of `megabytes`. */
async function nodeOnSmallDisk(megabytes: number, limits: string) {
  cluster = await ProcessCluster.create(1, ['--limits', limits]);
  const node = cluster.nodes[0]!;
  const disk = await mountSmallDisk(node.dataDir, megabytes);
  cleanUp.push(disk.close);
  await node.start({ through: disk.through });
  const client = patientClient(node.url);
  onTestFinished(() => client.close());
  return { node, disk, client };
}

/** Takes all free space, as another program might. Returns a function that frees it again. */
function fillWithBallast(disk: SmallDisk): () => void {
  const file = join(disk.outside, 'ballast');
  expect(() => {
    for (;;) appendFileSync(file, new Uint8Array(1024 * 1024));
  }).toThrow(/ENOSPC/);
  return () => rmSync(file);
}

async function untilDiskFull(node: NodeProcess, isFull: boolean): Promise<void> {
  await eventually(async () => {
    const { members = [], node: id } = (await node.status()) ?? {};
    return (members.find((member) => member.id === id)?.diskFull ?? false) === isFull;
  });
}

test.skipIf(!canMount())(
  'a single node rejects writes before its disk is full, serves reads, and recovers (needs user namespaces)',
  async () => {
    const { node, disk, client } = await nodeOnSmallDisk(96, 'pageCacheBytes=4MiB');
    const { acknowledged, error } = await fill(node.url);
    expect(error).toMatchObject({ ...FULL, retryable: true });
    expect(acknowledged.length).toBeGreaterThan(10);

    const free = fillWithBallast(disk);
    await eventually(async () => /^quorlite_disk_full 1$/m.test(await metricsOf(node)));
    const total = await client.query('SELECT sum(length(v)) AS bytes FROM t');
    expect(total).toEqual([{ bytes: acknowledged.length * ROW_BYTES }]);
    free();
    disk.resize(400);
    await untilDiskFull(node, false);
    await expectRows(node.url, acknowledged);

    await client.execute('DROP TABLE t');
    const compacted = await runHere(['compact', node.url, '--json']);
    expect(compacted).toMatchObject({ code: 0 });
    const { database, members } = JSON.parse(compacted.stdout) as CompactionReport;
    expect(database.after).toBeLessThan(ROW_BYTES);
    expect(members[0]!.after).toBeLessThan(members[0]!.before!);
    const names = readdirSync(disk.outside).filter((name) => !name.endsWith('.seg'));
    const sizes = names.map((name) => statSync(join(disk.outside, name)).size);
    expect(Math.max(...sizes)).toBeLessThan(1024 * 1024);
    expect(node.running).toBe(true);
  },
  120_000,
);

test.skipIf(!canMount())(
  'a long write that would fill the disk fails and leaves nothing behind (needs user namespaces)',
  async () => {
    const { node, client } = await nodeOnSmallDisk(160, 'pageCacheBytes=4MiB');
    await client.execute('CREATE TABLE t (v)');
    // The filter uses up the ordinary budget, so that only the trial writes rows.
    const endless = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
      INSERT INTO t SELECT printf('%.*c', 3000, 'x') FROM n WHERE i > 500000`;
    await expect(client.execute(endless)).rejects.toMatchObject(FULL);
    await untilDiskFull(node, false);
    await client.execute('INSERT INTO t VALUES (1)');
    expect(await client.query('SELECT v FROM t')).toEqual([{ v: 1 }]);
  },
  120_000,
);

test.skipIf(!canMount())(
  'a follower without any free space keeps running, and catches up later (needs user namespaces)',
  async () => {
    cluster = await ProcessCluster.create(3);
    const [small, ...others] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    const disk = await mountSmallDisk(small.dataDir, 160);
    cleanUp.push(disk.close);
    await Promise.all([
      small.start({ through: disk.through }),
      ...others.map((one) => one.start()),
    ]);
    const client = patientClient(others.map(({ url }) => url));
    onTestFinished(() => client.close());
    await client.execute('CREATE TABLE t (n INTEGER PRIMARY KEY, v BLOB)');

    const free = fillWithBallast(disk);
    await untilDiskFull(small, true);
    await eventually(async () => (await small.status())?.role === 'follower');
    // More than its preallocated log segments hold.
    const rows = Array.from({ length: 20 }, (_, n) => n);
    for (const n of rows)
      await client.execute('INSERT INTO t VALUES (?, ?)', [n, new Uint8Array(1e6)]);
    expect((await small.status())?.waiting).toMatch(/minFreeBytes/);

    free();
    await eventually(async () => (await small.status())?.waiting === '');
    await expectRows(small.url, rows);
  },
  120_000,
);

test.skipIf(!canMount())(
  'a follower waits for space in the middle of a long write that only it cannot store (needs user namespaces)',
  async () => {
    cluster = await ProcessCluster.create(3, ['--limits', 'pageCacheBytes=4MiB']);
    const [small, ...others] = cluster.nodes as [NodeProcess, NodeProcess, NodeProcess];
    const disk = await mountSmallDisk(small.dataDir, 60);
    cleanUp.push(disk.close);
    await Promise.all([
      small.start({ through: disk.through }),
      ...others.map((one) => one.start()),
    ]);
    const client = patientClient(others.map(({ url }) => url));
    onTestFinished(() => client.close());
    await eventually(async () => (await small.status())?.role === 'follower');
    await client.execute(`CREATE TABLE big AS
      WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 20000)
      SELECT printf('%.*c', 3000, 'x') AS v FROM n`);
    await eventually(async () => /minFreeBytes/.test((await small.status())?.waiting ?? ''));
    await client.execute('CREATE TABLE t (n INTEGER PRIMARY KEY, v BLOB)');

    disk.resize(400);
    await eventually(async () => (await small.status())?.waiting === '');
    await expectRows(small.url, []);
    expect(small.output).not.toMatch(/ENOSPC/);
  },
  120_000,
);

async function metricsOf({ url }: NodeProcess): Promise<string> {
  return (await fetch(`${url}/metrics`)).text();
}
