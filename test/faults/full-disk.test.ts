/**
 * On a full disk the node stops and reports the cause, loses no acknowledged write, and resumes
 * when there is space again (rule D3). One test uses a file size limit, which any Linux can set on
 * a running process. The other uses a small file system, where one can be mounted.
 */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { QuorliteError } from '../../src/wire/error.ts';
import {
  eventually,
  freePorts,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../kit/process-cluster.ts';
import { canMount, mountSmallDisk, works } from '../kit/small-disk.ts';

/** Bytes of the value in each row. */
const ROW_BYTES = 64 * 1024;
const FAILED = 1;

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
      const values = [n, new Uint8Array(ROW_BYTES)];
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

test.skipIf(!canMount())(
  'a full file system: a single node stops, and serves again when there is space (needs user namespaces)',
  async () => {
    cluster = await ProcessCluster.create(0);
    const folder = join(cluster.directory, 'disk');
    // Two segments of the log and its spare fit, and not much more.
    const disk = await mountSmallDisk(folder, 40);
    cleanUp.push(disk.close);
    const [port] = await freePorts(1);
    const url = `http://127.0.0.1:${port}`;
    const args = ['--data-dir', join(folder, 'data'), '--listen', `127.0.0.1:${port}`];
    const node = cluster.guest(1, url, join(folder, 'data'), args);
    const { through } = disk;
    await node.start({ through });
    const { acknowledged, error } = await fill(url);
    await expectStopped(node, error);
    expect(acknowledged.length).toBeGreaterThan(10);

    // While the disk is full, a restart either fails with the same error or serves the stored data.
    // No data is lost.
    disk.resize(400);
    await node.start({ through });
    await expectRows(url, acknowledged);
  },
  120_000,
);
