/**
 * Tests `quorlite proxy` when nodes stop, crash, freeze or belong to another cluster, and when the
 * proxy itself has faults.
 */
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { eventually, ProcessCluster } from '../../support/process-cluster.ts';
import { clientOf, launchProxy, post, startProxy } from '../../support/proxies.ts';
import { SlowLink } from '../../support/slow-link.mjs';
import { prepareLoad, startLoad } from '../../support/upgrade-load.ts';

async function clusterOf(size: number): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(size);
  onTestFinished(() => cluster.dispose());
  return cluster;
}

test('no write fails, is lost or is duplicated while leaders stop, crash and freeze', async () => {
  const cluster = await clusterOf(3);
  await cluster.start();
  const proxy = await startProxy(cluster.urls, ['--timeout', '60000']);
  const db = clientOf(proxy.url);
  await prepareLoad(db);
  const load = startLoad(
    { socket: db, plain: clientOf(proxy.url, { webSocket: false }) },
    LOAD_PAUSE_MS,
  );
  let keyed = 0;
  async function work(): Promise<void> {
    const before = load.writers.map(({ written }) => written);
    const write = { sql: "INSERT INTO written VALUES ('keyed', ?)", params: [++keyed] };
    const [answer] = await Promise.all([
      post(`${proxy.url}/v1/execute`, write, { 'idempotency-key': `${keyed}` }),
      db.query('SELECT 1', [], { consistency: 'session' }),
    ]);
    expect(answer).toMatchObject({ status: 200 });
    await eventually(() => load.writers.every((w, i) => w.error || w.written > before[i]! + 2));
  }
  // From here on its log cannot be written.
  proxy.child.stderr!.destroy();
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const leader = await cluster.leader();
    await Promise.all([leader.stop(signal), work()]);
    await work();
    await leader.start();
  }
  (await cluster.leader()).signal('SIGSTOP');
  await work();
  await load.stop();
  expect(load.writers.map(({ error }) => error)).toEqual([null, null]);
  const all = load.writers.reduce((sum, { written }) => sum + written, keyed);
  const sql = 'SELECT count(*) AS rows, count(DISTINCT writer || number) AS different FROM written';
  expect(await db.queryOne(sql)).toEqual({ rows: all, different: all });
}, 120_000);

test('an export resumes beyond its retained bytes, on a node that is no longer the leader', async () => {
  const cluster = await clusterOf(2);
  await cluster.start();
  const proxy = await startProxy(cluster.urls);
  const link = new SlowLink();
  onTestFinished(() => link.close());
  const url = await link.relay(proxy.url);
  const admin = clientOf(cluster.urls);
  await admin.execute('CREATE TABLE t (v)');
  for (let i = 0; i < 30; i++) await admin.execute('INSERT INTO t VALUES (randomblob(1e6))');
  const expected = await buffer(admin.export());
  // Chunks have 64 KiB. Over HTTP, the buffers of three connections can hold more than the node retains.
  const cuts = [[{}, 160] as const, [{ webSocket: false }, 400] as const];
  for (const [options, cutAt] of cuts) {
    const chunks: Uint8Array[] = [];
    for await (const chunk of clientOf(url, options).export()) {
      if (chunks.push(chunk) !== cutAt) continue;
      const { leader } = await admin.cluster.transfer();
      const read = () => post(`${proxy.url}/v1/query`, { sql: 'SELECT 1' });
      await eventually(async () => (await read()).node === leader);
      link.cut();
    }
    expect(Buffer.concat(chunks).equals(expected)).toBe(true);
  }
  expect(link.cuts).toBe(2);
}, 120_000);

test('the proxy reports an unavailable cluster, and serves again when it returns', async () => {
  const cluster = await clusterOf(1);
  const { url } = await launchProxy([...cluster.urls, '--timeout', '200']);
  expect((await fetch(`${url}/livez`)).status).toBe(200);
  expect((await fetch(`${url}/readyz`)).status).toBe(503);
  expect(await post(`${url}/v1/execute`, { sql: 'CREATE TABLE t (v)' })).toMatchObject({
    status: 503,
    body: { code: 'NO_QUORUM', outcome: 'not-applied' },
  });
  const headers = { accept: 'text/event-stream' };
  const events = await fetch(`${url}/v1/topics/a/events`, { headers });
  expect([events.status, await events.text()]).toEqual([200, 'retry: 1000\n: NO_QUORUM\n\n']);
  const db = clientOf(url);
  await expect(db.query('SELECT 1', [], { timeoutMs: 200 })).rejects.toMatchObject({
    code: 'NO_QUORUM',
  });
  const patient = await launchProxy([...cluster.urls, '--timeout', '60000']);
  const waiting = post(`${patient.url}/v1/execute`, { sql: 'CREATE TABLE u (v)' });
  await Promise.all([db.execute('CREATE TABLE t (v)'), cluster.start()]);
  expect((await waiting).status).toBe(200);
});

test('metrics count the responses to callers, also while the cluster is unavailable', async () => {
  const cluster = await clusterOf(1);
  const proxy = await launchProxy([
    ...cluster.urls,
    '--timeout',
    '200',
    '--metrics',
    '127.0.0.1:0',
  ]);
  const [, url] = await proxy.says(/serving metrics.*"url":"(.*?)"/);
  const scrape = async (): Promise<string> => (await fetch(url!)).text();
  async function shows(...samples: string[]): Promise<void> {
    const wanted = samples.map((one) => `quorlite_proxy_${one}`);
    await expect
      .poll(async () => (await scrape()).split('\n'), { timeout: 30_000 })
      .toEqual(expect.arrayContaining(wanted));
  }
  const ready = `node_ready{url="${cluster.urls[0]}"}`;
  await post(`${proxy.url}/v1/query`, { sql: 'SELECT 1' });
  await shows('requests_total{status="503"} 1', 'leader 0', `${ready} 0`, 'retries_total 0');
  await cluster.start();
  await shows('leader 1', `${ready} 1`);
  await post(`${proxy.url}/v1/query`, { sql: 'SELECT 1' });
  await shows('requests_total{status="200"} 1', 'request_duration_seconds_count 2');
  const db = clientOf(proxy.url);
  await db.query('SELECT 1');
  await shows('websockets 1');
  await db.close();
  await shows('websockets 0');
  expect((await fetch(url!.replace('metrics', 'v1/cluster'))).status).toBe(404);
});

test('a node of another cluster gets no requests, even if no other node is left', async () => {
  const [ours, other] = [await clusterOf(1), await clusterOf(1)];
  await Promise.all([ours.start(), other.start()]);
  const proxy = await launchProxy([...ours.urls, ...other.urls, '--timeout', '500']);
  await proxy.says(new RegExp(`${other.urls[0]}.*belongs to cluster`));
  await ours.stop('SIGKILL');
  expect((await post(`${proxy.url}/v1/query`, { sql: 'SELECT 1' })).status).toBe(503);
});

test('a stopping proxy completes running requests, and its clients move to another', async () => {
  const cluster = await clusterOf(1);
  await cluster.start();
  const [one, two] = await Promise.all([startProxy(cluster.urls), startProxy(cluster.urls)]);
  const db = clientOf([one.url, two.url]);
  const held = await db.lock('door');
  const waiting = post(`${one.url}/v1/locks/door`, { waitMs: 20_000 });
  await eventually(async () =>
    /"waiting":(1|\[[^\]])/.test(await (await fetch(`${two.url}/v1/locks`)).text()),
  );
  one.child.kill('SIGTERM');
  await one.says(/stopping/);
  await held.release();
  expect((await waiting).status).toBe(200);
  expect(await one.ended).toBe(0);
  await db.execute('CREATE TABLE t (v)');
});
