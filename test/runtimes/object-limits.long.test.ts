/** Tests Durable Objects against the limits and failures of the hosted platform, as the strict profile imitates them. */

import { readFileSync, writeFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { describe, expect, type TestContext, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { connectSql } from '../../src/client/remote/sql-client.ts';
import { startNode } from '../../src/runtime/node/start-node.ts';
import { ciOrCampaign } from '../support/campaign.ts';
import { EXPENSIVE } from '../support/expensive-sql.ts';
import { eventually, freePorts, patientClient } from '../support/process-cluster.ts';
import {
  MISSING_WORKERD,
  strictProfile,
  WorkerdProcess,
  type WorkerOptions,
} from '../support/workerd-kit.ts';

const timeout = 120_000;
/** The scaled-down CPU limit. It allows a write 5,000 steps. */
const CPU_MS = 2000;
const LIMIT = { QUORLITE_CPU_MS: String(CPU_MS), QUORLITE_LOG: 'silent' };
/** This machine's addresses beside loopback. */
const OWN_ADDRESSES = Object.values(networkInterfaces())
  .flatMap((list) => list ?? [])
  .filter(({ family, internal }) => family === 'IPv4' && !internal)
  .map(({ address }) => address);
const SLOW = { slow: true };
const REFUSED = { code: 'SQL_TIMEOUT', outcome: 'not-applied' };

/** A write of one row that takes about `steps` steps. */
function work(steps: number): string {
  const rows = Math.round((steps * 1000) / 16);
  return `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows})
    INSERT INTO t SELECT count(*) FROM n`;
}

async function started(
  { onTestFinished }: TestContext,
  options: WorkerOptions,
): Promise<WorkerdProcess> {
  const worker = await WorkerdProcess.create({
    strict: { cpuMs: CPU_MS },
    variables: () => LIMIT,
    ...options,
  });
  onTestFinished(() => worker.destroy());
  await worker.start();
  return worker;
}

function clientOf({ onTestFinished }: TestContext, url: string): Client {
  const client = patientClient(url, { followLeader: false });
  onTestFinished(() => client.close());
  return client;
}

const count = (db: Pick<Client, 'queryValue'>): Promise<unknown> =>
  db.queryValue('SELECT count(*) FROM t');

describe.skipIf(MISSING_WORKERD !== '')(`the strict profile ${MISSING_WORKERD}`, () => {
  // These three mostly wait for hibernation, elections and retries.
  test.concurrent('a wake does not repeat the work of earlier writes', {
    timeout,
  }, async (context) => {
    const worker = await started(context, {
      entry: 'test/runtimes/counted-worker.ts',
      strict: {},
      variables: () => ({ QUORLITE_LOG: 'silent' }),
    });
    await worker.post('/v1/execute', { sql: 'CREATE TABLE t (a)' });
    for (let i = 0; i < 5; i++) await worker.post('/v1/execute', { sql: work(1000) });
    await eventually(async () => {
      // The node stops a second after the last request.
      await new Promise((resolve) => setTimeout(resolve, 2500));
      return /^quorlite_checkpoint_index [1-9]/m.test(await (await worker.get('/metrics')).text());
    });
    const writes = (await strictProfile(worker)).cpuMs;
    await worker.kill();
    await worker.start();
    expect((await worker.post('/v1/query', { sql: 'SELECT count(*) FROM t' })).rows).toEqual([[5]]);
    expect((await strictProfile(worker)).cpuMs).toBeLessThan(writes / 10);
  });

  test.concurrent('three objects without secrets bootstrap, commit only what fits their CPU limit, and survive resets', {
    timeout,
  }, async (context) => {
    const worker = await started(context, {
      variables: (url) => ({
        ...LIMIT,
        QUORLITE_NODES: [1, 2, 3].map((id) => `${id}=${url}/nodes/${id}`).join(),
      }),
    });
    const db = clientOf(context, worker.url);
    await db.execute('CREATE TABLE t (a)');
    expect(await db.settings.get()).toMatchObject({ cpuMs: CPU_MS });
    await context.expect(db.execute(work(100_000), [], SLOW)).rejects.toMatchObject(REFUSED);
    await db.execute(work(4500), [], SLOW);
    for (const id of [1, 2, 3])
      expect(await count(clientOf(context, `${worker.url}/nodes/${id}`))).toBe(1);
    expect((await strictProfile(worker)).resets.cpu).toBe(0);

    await strictProfile(worker, { resetRate: 0.005 });
    let rows = 1;
    for (; (await strictProfile(worker)).resets.deployment < 4; rows++) await db.execute(work(1));
    await strictProfile(worker, { resetRate: 0 });
    expect(await count(db)).toBe(rows);

    // The peer endpoint stays closed to other host names.
    expect(await upgradeStatus(worker.url, '/nodes/1/raft', 'quorlite.example.com')).toBe(403);
    // Without a secret, a loopback name does not admit a client with another address.
    for (const localAddress of OWN_ADDRESSES.slice(0, 1)) {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        get(`${worker.url}/v1/whoami`, { localAddress }, resolve).on('error', reject);
      });
      expect(response.resume().statusCode).toBe(403);
    }
  });

  test.concurrent('writes are applied exactly once through resets, lost responses and overload', {
    timeout,
  }, async (context) => {
    const worker = await started(context, {
      entry: 'test/runtimes/retrying-worker.ts',
      strict: {},
    });
    const clients = {
      socket: clientOf(context, worker.url),
      http: connectSql(worker.url, { timeoutMs: 60_000 }),
    };
    await clients.socket.execute('CREATE TABLE t (a)');
    await strictProfile(worker, { seed: 7, resetRate: 0.01, retryableRate: 0.1 });
    const ROUNDS = 12;
    for (let i = 0; i < ROUNDS; i++) {
      for (const [name, db] of Object.entries(clients))
        await db.execute('INSERT INTO t VALUES (?)', [name]);
      for (const target of ['node', 'name', 'session', 'stub'])
        expect(await (await worker.get(`/insert/${target}`)).json()).toBe(i + 1);
    }
    const report = await strictProfile(worker, {
      resetRate: 0,
      retryableRate: 0,
      overloadedRate: 1,
    });
    expect(report.resets.deployment).toBeGreaterThan(0);
    expect(report.retryable).toBeGreaterThan(0);

    const overloaded = { code: 'OVERLOADED', retryable: true };
    await context.expect(count(clients.http)).rejects.toMatchObject({
      ...overloaded,
      outcome: 'not-applied',
    });
    await context.expect(clients.http.execute('DELETE FROM t')).rejects.toMatchObject({
      ...overloaded,
      outcome: 'unknown',
    });
    // These two were not retried, as the platform asks.
    expect((await strictProfile(worker)).overloaded).toBe(2);
    expect(await (await worker.get('/insert/name?timeoutMs=500')).json()).toMatchObject({
      ...overloaded,
      outcome: 'unknown',
    });
    // Its handshake fails, so the write was never sent.
    expect(await (await worker.get('/insert/session?timeoutMs=500')).json()).toMatchObject({
      ...overloaded,
      outcome: 'not-applied',
    });

    await strictProfile(worker, { overloadedRate: 0 });
    const counts = await clients.http.query('SELECT a, count(*) AS n FROM t GROUP BY a');
    expect(counts).toEqual(['http', 'node', 'socket'].map((a) => ({ a, n: ROUNDS })));
  });

  test('an endless read times out before the object is reset', { timeout }, async (context) => {
    // A read may run for a quarter of the election timeout without returning a row.
    const worker = await started(context, {
      variables: () => ({ ...LIMIT, QUORLITE_ELECTION_MS: '2000' }),
    });
    const sql =
      'WITH RECURSIVE c(x) AS (VALUES (1) UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c';
    expect(await worker.post('/v1/query', { sql })).toMatchObject({ code: 'SQL_TIMEOUT' });
    expect((await strictProfile(worker)).resets.cpu).toBe(0);
  });

  test('statements with few but slow instructions time out', { timeout }, async (context) => {
    // Each write uses up its budget, which is proportional to a limit of 1000 ms or more.
    const cpuMs = ciOrCampaign(1000, CPU_MS);
    const worker = await started(context, {
      strict: { cpuMs },
      variables: () => ({ ...LIMIT, QUORLITE_CPU_MS: String(cpuMs), QUORLITE_ELECTION_MS: '2000' }),
    });
    await worker.post('/v1/execute', { sql: 'CREATE TABLE t (a)' });
    for (const sql of [EXPENSIVE.comparisons, EXPENSIVE['one quadratic call']]) {
      const write = { sql: `INSERT INTO t ${sql}`, slow: true };
      expect(await worker.post('/v1/execute', write)).toMatchObject(REFUSED);
      expect(await worker.post('/v1/query', { sql })).toMatchObject(REFUSED);
    }
    await worker.kill();
    await worker.start();
    expect(await count(connectSql(worker.url, { timeoutMs: 60_000 }))).toBe(0);
  });

  test('a write whose trial resets the object is refused after two resets', {
    timeout,
  }, async (context) => {
    // The node believes in the default limit, as if its estimate were far too low.
    const worker = await started(context, {
      strict: { cpuMs: 400 },
      variables: () => ({ QUORLITE_LOG: 'silent' }),
    });
    const db = connectSql(worker.url, { timeoutMs: 60_000 });
    await db.execute('CREATE TABLE t (a)');
    await expect(db.execute(work(10_000), [], SLOW)).rejects.toMatchObject(REFUSED);
    expect(await count(db)).toBe(0);
    expect((await strictProfile(worker)).resets.cpu).toBe(2);
  });

  for (const alarmsRenew of [0, 1] as const) {
    const how = alarmsRenew ? 'by renewing its CPU time' : 'across resets';
    test(`a replay of three times the CPU limit completes ${how}`, { timeout }, async (context) => {
      // Without a limit, the node takes no checkpoint of this much work.
      const worker = await started(context, {
        strict: { cpuMs: 200, alarmsRenew },
        variables: () => ({ ...LIMIT, QUORLITE_CPU_MS: '0' }),
      });
      await worker.post('/v1/execute', { sql: 'CREATE TABLE t (a)' });
      await strictProfile(worker, { stopsDate: 1 });
      for (let i = 0; i < 24; i++) await worker.post('/v1/execute', { sql: work(500) });
      const writes = (await strictProfile(worker)).cpuMs;
      await worker.kill();
      const file = join(worker.folder, 'workerd.capnp');
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll('text = "0"', 'text = "400"'));
      await worker.start();
      expect(await count(connectSql(worker.url, { timeoutMs: 60_000 }))).toBe(24);
      const { resets, cpuMs } = await strictProfile(worker);
      expect(resets.cpu > 0).toBe(!alarmsRenew);
      expect(cpuMs).toBeGreaterThan(0.9 * writes);
      expect(cpuMs).toBeLessThan(2 * writes);
    });
  }

  test('an observer gets a write beyond its CPU limit as pages', { timeout }, async (context) => {
    const home = `http://127.0.0.1:${(await freePorts(1))[0]}`;
    const node = await startNode({ id: 1, nodes: { 1: home }, storage: 'memory', log: 'silent' });
    context.onTestFinished(() => node.shutdown());
    await node.client.execute('CREATE TABLE t (a)');
    const worker = await started(context, {
      entry: 'test/runtimes/counted-worker.ts',
      className: 'QuorliteObserver',
      strict: { cpuMs: 300 },
      variables: () => ({ ...LIMIT, QUORLITE_OBSERVE: home }),
    });
    const edge = clientOf(context, worker.url);
    // The first attempt of the long write runs on every replica.
    await node.client.settings.set({ softSteps: 100, hardSteps: 1100 });
    expect(await count(edge)).toBe(0);
    const { index } = await node.client.execute(work(10_000), [], SLOW);
    const rows = await edge.query('SELECT * FROM t', [], {
      consistency: 'session',
      minIndex: index,
    });
    expect(rows).toEqual(await node.client.query('SELECT * FROM t'));
    expect((await strictProfile(worker)).resets.cpu).toBe(0);
  });

  test('the profile resets objects that exceed the memory of the isolate', {
    timeout,
  }, async (context) => {
    const worker = await started(context, {});
    const db = connectSql(worker.url, { timeoutMs: 60_000 });
    await db.execute('CREATE TABLE t (a)');
    const { memoryBytes } = await strictProfile(worker);
    expect(memoryBytes).toBeGreaterThan(2 ** 20);
    await strictProfile(worker, { memoryBytes: memoryBytes / 2 });
    await eventually(async () => (await strictProfile(worker)).resets.memory > 0);
    await strictProfile(worker, { memoryBytes: 4 * memoryBytes });
    expect(await count(db)).toBe(0);
  });
});

/** The status of a WebSocket upgrade that names another host. */
function upgradeStatus(url: string, path: string, host: string): Promise<number | undefined> {
  const headers = {
    host,
    connection: 'upgrade',
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': btoa('0123456789abcdef'),
  };
  return new Promise((resolve, reject) => {
    const sent = get(url + path, { headers }, (response) => resolve(response.resume().statusCode));
    sent.on('error', reject).on('upgrade', (response, socket) => {
      socket.destroy();
      resolve(response.statusCode);
    });
  });
}
