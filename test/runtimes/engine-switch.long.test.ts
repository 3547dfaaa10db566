/** Engine switches on real runtimes: servers under load with their threads, Durable Objects, and a browser's storage. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { browserNode } from '../support/browser-kit.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../support/build.ts';
import { ciOrCampaign, LOAD_PAUSE_MS } from '../support/campaign.ts';
import { NO_CHROMIUM, serveFiles } from '../support/chromium.ts';
import { runHere } from '../support/cli.ts';
import { metricOf } from '../support/compact-log.ts';
import { exportHash } from '../support/conformance/runtime.ts';
import { CURRENT_VERSION, EARLIER_FILE, EARLIER_VERSION, MARK } from '../support/engine-builds.ts';
import { eventually, ProcessCluster, patientClient } from '../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../support/workerd-kit.ts';

const TIMEOUT_MS = 180_000;
const SERVERS = (['node', 'deno', 'bun'] as const).map(serverRuntime);
const missing = SERVERS.map((runtime) => runtime.missing).find((text) => text !== '') ?? '';
const NEW = `${CURRENT_VERSION}/1`;
const EARLIER = `${EARLIER_VERSION}/1`;
const ON_SQLJS = expect.stringMatching(/\/0$/);

/** Only a thread compiles a statement of this size. */
const READ_IN_THREAD = `SELECT ${MARK} AS mark /* ${'x'.repeat(140_000)} */`;
/** Takes 1,600 steps, more than the `hardSteps` of `LOW_BUDGETS`, so it moves to a thread. */
const WRITE_IN_THREAD = `WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < 100000)
  INSERT INTO t (mark) SELECT ${MARK} FROM s WHERE i = 100000`;
const LOW_BUDGETS = { softSteps: 100, hardSteps: 1100 };

function clientOf(urls: string | string[]): Client {
  const client = patientClient(urls, { followLeader: Array.isArray(urls) });
  onTestFinished(() => client.close());
  return client;
}

async function marks(db: Client): Promise<unknown[]> {
  return (await db.queryRaw('SELECT mark FROM t GROUP BY mark ORDER BY min(rowid)')).rows.flat();
}

describe.skipIf(missing !== '')(`Node.js, Deno and Bun ${missing}`, () => {
  test.each([
    ['sqljs to sqlite, on request', 'sqljs', ON_SQLJS],
    [
      `SQLite ${EARLIER_VERSION} to ${CURRENT_VERSION}, by a rolling restart`,
      EARLIER_FILE,
      EARLIER,
    ],
  ])('switch under load from %s', { timeout: TIMEOUT_MS }, async (_, old, oldMark) => {
    const backups = mkdtempSync(join(tmpdir(), 'quorlite-switch-'));
    const flags = ['--backup', `to=${backups}`];
    const cluster = await ProcessCluster.create(3, flags, SERVERS.map(quorliteOn));
    onTestFinished(async () => {
      await cluster.dispose();
      rmSync(backups, { recursive: true, force: true });
    });
    const both = ['--engine', old, '--extra-engines', 'sqlite'];
    await cluster.start({ args: old === 'sqljs' ? both : ['--engine', old] });
    const db = clientOf(cluster.urls);
    const clients = cluster.urls.map(clientOf);
    await db.execute('CREATE TABLE t (mark, chance DEFAULT (randomblob(50)))');
    await db.settings.set(LOW_BUDGETS);
    await db.backups.flush();

    async function useThreads(mark: unknown): Promise<void> {
      await db.execute(WRITE_IN_THREAD);
      for (const client of clients) expect(await client.query(READ_IN_THREAD)).toEqual([{ mark }]);
    }
    await useThreads(oldMark);
    expect(await metricOf(clients[0]!, 'entries_in_thread_total')).toBeGreaterThan(0);
    const { index: before } = await db.execute(`INSERT INTO t (mark) VALUES (${MARK})`);

    let [written, isLoading] = [2, true];
    const insert = `INSERT INTO t (mark) VALUES (${MARK})`;
    const writers = Promise.all(
      Array.from({ length: ciOrCampaign(2, 4) }, async (_, n) => {
        for (; isLoading; written++) {
          if (n > 0) await db.execute(insert);
          else await db.transaction((tx) => tx.execute(insert), { mode: 'immediate' });
          await sleep(LOAD_PAUSE_MS);
        }
      }),
    );
    if (old === 'sqljs') {
      const { code, stdout } = await runHere(['cluster', 'engine', 'sqlite', ...cluster.urls]);
      expect([code, stdout]).toEqual([0, expect.stringMatching(/engine sqlite\S+ in force/)]);
    } else {
      for (const node of cluster.nodes) {
        await node.stop();
        await node.start({ args: ['--extra-engines', old] });
      }
    }
    await eventually(async () => (await marks(db)).length === 2 || null);
    await useThreads(NEW);
    isLoading = false;
    await writers;

    async function expectEqualReplicas(rows: number, expected: unknown[]): Promise<void> {
      for (const client of clients) {
        expect(await client.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: rows });
        expect(await marks(client)).toEqual(expected);
      }
      expect(new Set(await Promise.all(clients.map(exportHash))).size).toBe(1);
    }
    await expectEqualReplicas(written + 1, [oldMark, NEW]);
    const lastOld =
      'SELECT mark FROM t WHERE rowid > (SELECT min(rowid) FROM t WHERE mark = ?1) AND mark <> ?1';
    expect(await db.query(lastOld, [NEW])).toEqual([]);
    expect(await metricOf(clients[0]!, 'entries_in_thread_total')).toBeGreaterThan(0);
    const version = await (await fetch(`${cluster.urls[0]}/v1/version`)).json();
    expect(version).toMatchObject({
      engine: expect.stringContaining(`sqlite/${CURRENT_VERSION}/`),
    });

    await db.backups.flush();
    expect(await db.backups.verify()).toMatchObject({ warnings: [] });
    await db.backups.restore({ index: before });
    await db.execute(insert);
    await expectEqualReplicas(3, [oldMark, NEW]);
  });
});

test.skipIf(MISSING_WORKERD !== '')(
  `Durable Objects switch from sqljs to sqlite ${MISSING_WORKERD}`,
  { timeout: TIMEOUT_MS },
  async () => {
    const entry = 'test/runtimes/sqljs-worker.ts';
    const worker = await WorkerdProcess.create({ entry, className: 'OnSqljs' });
    onTestFinished(() => worker.destroy());
    await worker.start();
    const db = clientOf(worker.url);
    await db.execute(`CREATE TABLE t AS SELECT ${MARK} AS mark`);
    const response = await fetch(`${worker.url}/v1/cluster/engine`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ engine: 'sqlite' }),
    });
    expect(response.status).toBe(200);
    await db.execute(`INSERT INTO t VALUES (${MARK})`);
    await db.execute('CREATE VIRTUAL TABLE words USING fts5(text)');
    const hash = await exportHash(db);
    await worker.kill();
    await worker.start();
    expect(await marks(db)).toEqual([ON_SQLJS, NEW]);
    expect(await exportHash(db)).toBe(hash);
  },
);

test.skipIf(NO_CHROMIUM !== null)(
  `a database that Chromium stored with an earlier build opens and upgrades ${NO_CHROMIUM ?? ''}`,
  { timeout: TIMEOUT_MS },
  async () => {
    ensureBuilt();
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-switch-'));
    cpSync(BROWSER_FOLDER, folder, { recursive: true });
    cpSync(EARLIER_FILE, join(folder, 'earlier.wasm'));
    const files = await serveFiles(folder);
    const place = { storage: "opfs('a')", inWorker: true, config: "{ engine: 'earlier.wasm' }" };
    const node = browserNode(files.url, place);
    onTestFinished(async () => {
      await node.dispose();
      files.close();
      rmSync(folder, { recursive: true, force: true });
    });
    const db = node.connect();
    await node.start();
    await db.execute(`CREATE TABLE t AS SELECT ${MARK} AS mark`);
    await node.crash();

    place.config = '{}';
    await expect(node.start()).rejects.toThrow(`sqlite/${EARLIER_VERSION}`);
    await node.page().close();
    place.config = "{ extraEngines: ['earlier.wasm'] }";
    await node.start();
    await eventually(async () => {
      await db.execute(`INSERT INTO t VALUES (${MARK})`);
      return (await marks(db)).length === 2 || null;
    });
    await node.page().evaluate('node.client.snapshot()');
    await node.crash();

    place.config = '{}';
    await node.start();
    expect(await marks(db)).toEqual([EARLIER, NEW]);
  },
);
