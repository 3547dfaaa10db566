/**
 * A short test of the sql.js engine on each runtime: results and database must match Node.js, and
 * the server runtimes form one cluster with a database larger than their page cache.
 */
import { afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { forgetLog, metricOf } from '../support/compact-log.ts';
import { exportHash, runWorkload, type WorkloadResult } from '../support/conformance/runtime.ts';
import { eventually, ProcessCluster, patientClient } from '../support/process-cluster.ts';
import { proves } from '../support/proves.ts';
import { quorliteOn, serverRuntime } from '../support/runtimes.ts';
import { WORKER_HOSTS } from './worker-hosts.ts';

const TIMEOUT_MS = 120_000;
const KIB = 1024;
const CACHE_BYTES = 512 * KIB;
const SERVERS = (['node', 'deno', 'bun'] as const).map(serverRuntime);
const missing = SERVERS.map((runtime) => runtime.missing).find((text) => text !== '') ?? '';
const columns = SERVERS.map(({ column }) => column);

let expected: WorkloadResult;
const undo: (() => unknown)[] = [];

beforeAll(async () => {
  const node = await startNode({ storage: 'memory', engine: 'sqljs', log: 'silent' });
  expected = await runWorkload(node.client);
  await node.shutdown();
});
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

function clientOf(url: string): Client {
  const client = patientClient(url, { followLeader: false });
  undo.push(() => client.close());
  return client;
}

describe.skipIf(missing !== '')(`Node.js, Deno and Bun ${missing}`, () => {
  test('form one cluster with a database ten times the page cache', {
    timeout: TIMEOUT_MS,
    ...proves(['The sql.js engine', 'Databases larger than memory'], ...columns),
  }, async () => {
    const limits = ['--engine', 'sqljs', '--limits', `pageCacheBytes=${CACHE_BYTES}`];
    const cluster = await ProcessCluster.create(
      3,
      [...limits, '--checkpoint', `bytes=${CACHE_BYTES}`],
      SERVERS.map(quorliteOn),
    );
    undo.push(() => cluster.dispose());
    await cluster.start();
    const clients = cluster.urls.map(clientOf);
    expect(await runWorkload(clients[0]!)).toEqual(expected);

    await clients[0]!.execute('CREATE TABLE wide (id INTEGER PRIMARY KEY, b BLOB)');
    const perWrite = (CACHE_BYTES * 10) / 20 / (4 * KIB);
    const many = Array.from({ length: perWrite }, () => [4 * KIB]);
    const insert = { sql: 'INSERT INTO wide (b) VALUES (randomblob(?))', many };
    for (let i = 0; i < 20; i++) await clients[i % 3]!.txn([insert]);
    const sum = 'SELECT count(*) AS n, sum(length(b)) AS bytes FROM wide';
    const hashes = new Set<string>();
    for (const client of clients) {
      const whole = { n: 20 * perWrite, bytes: 10 * CACHE_BYTES };
      expect(await client.queryOne(sum)).toEqual(whole);
      hashes.add(await exportHash(client));
    }
    expect(hashes.size).toBe(1);

    await cluster.stop('SIGKILL');
    await cluster.start();
    await clients[0]!.queryOne(sum);
    expect(hashes).toContain(await exportHash(clients[0]!));
  });

  test('Node.js leads, loses its disk, and rejoins', {
    timeout: TIMEOUT_MS,
    ...proves(['Mixed-runtime clusters', 'Leader failover', 'Catch-up from a snapshot'], 'Node.js'),
  }, async () => {
    const cluster = await ProcessCluster.create(3, [], SERVERS.map(quorliteOn));
    undo.push(() => cluster.dispose());
    await cluster.start();
    const [first, second] = cluster.urls.map(clientOf);
    const [node] = cluster.nodes;
    await eventually(async () => {
      if ((await cluster.leader()) === node) return true;
      await second!.cluster.transfer(1).catch(() => {});
      return null;
    });
    await first!.execute('CREATE TABLE t (n INTEGER)');
    await node!.stop('SIGKILL');
    node!.wipe();
    await second!.execute('INSERT INTO t VALUES (1)');
    await forgetLog(cluster.urls.slice(1).map(clientOf));
    const { index } = await second!.queryRaw('SELECT n FROM t');
    await node!.start();
    const back = clientOf(node!.url);
    const own = { consistency: 'session', minIndex: index } as const;
    expect(await back.query('SELECT n FROM t', [], own)).toEqual([{ n: 1 }]);
    expect(await exportHash(back)).toBe(await exportHash(second!));
    expect(await metricOf(back, 'snapshot_received_bytes_total')).toBeGreaterThan(0);
  });
});

for (const { column, missing: why, create } of WORKER_HOSTS) {
  test.skipIf(why !== '')(
    `sql.js gives the reference results on ${column} ${why}`,
    {
      timeout: TIMEOUT_MS,
      ...proves('The sql.js engine', column),
    },
    async () => {
      const entry = 'test/runtimes/sqljs-worker.ts';
      const worker = await create({ entry, className: 'OnSqljs' });
      undo.push(() => worker.destroy());
      await worker.start();
      expect(await runWorkload(clientOf(worker.url))).toEqual(expected);
    },
  );
}

test.skipIf(NO_CHROMIUM !== null)(
  `sql.js gives the reference results in Chromium ${NO_CHROMIUM ?? ''}`,
  {
    timeout: TIMEOUT_MS,
    ...proves('The sql.js engine', 'Chromium'),
  },
  async () => {
    ensureBuilt();
    const files = await serveFiles(BROWSER_FOLDER);
    undo.push(() => files.close());
    const engine = "(await import('/sqljs.js')).sqljs";
    const place = { storage: "indexedDb('a')", inWorker: false, config: `{ engine: ${engine} }` };
    const node = browserNode(files.url, place);
    undo.push(() => node.dispose());
    await node.start();
    expect(await runWorkload(node.connect())).toEqual(expected);
  },
);
