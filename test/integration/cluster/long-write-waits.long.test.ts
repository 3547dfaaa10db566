/** Long writes through every entry point of a cluster of processes, with small step budgets. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { DEFAULT_TIMEOUT_MS } from '../../../src/client/call-options.ts';
import type { Client } from '../../../src/client/contract.ts';
import type { ConnectOptions } from '../../../src/client/remote/remote-client.ts';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { Connection } from '../../../src/features/compat/adapters/connection.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { TokenLimits } from '../../../src/wire/access/grant.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { runHere } from '../../support/cli.ts';
import {
  eventually,
  freePorts,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { startProxy } from '../../support/proxies.ts';

const SECRET = 'the API secret of this suite';
const SETTINGS = { softSteps: 100, hardSteps: hardStepLimit(100), slowSteps: 1e9 };
const insertAfter = (rows: number, value: string): string =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rows}) INSERT INTO t SELECT '${value}' FROM n WHERE i = ${rows}`;
const long = (value: string): string => insertAfter(100_000, value);
const ENDLESS = insertAfter(-1, 'endless');
const VALUES = 'SELECT v FROM t ORDER BY v';

let cluster: ProcessCluster;
let leader: NodeProcess;
let followers: NodeProcess[];
let observer: NodeProcess;
let admin: Client;

function clientAt(url: string, options: ConnectOptions = {}): Client {
  const client = connect(url, { token: SECRET, followLeader: false, ...options });
  onTestFinished(() => client.close());
  return client;
}

async function post(
  url: string,
  body: unknown,
  signal?: AbortSignal,
  token = SECRET,
): Promise<unknown> {
  const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
  const response = await fetch(url, {
    method: 'POST',
    headers,
    body: JSON.stringify(body),
    signal: signal ?? null,
  });
  return response.json();
}

async function cli(...words: string[]): Promise<void> {
  const { code, stderr } = await runHere([...words, '--token', SECRET]);
  expect(code, stderr).toBe(0);
}

const untilLongWrite = (isRunning: boolean) =>
  eventually(async () => ((await admin.status()).longWrite === true) === isRunning);
const failureOf = (call: Promise<unknown>) => call.catch((error) => error);

beforeAll(async () => {
  cluster = await ProcessCluster.create(3, ['--secret-api', SECRET, '--election-ms', '3000']);
  await cluster.start();
  admin = patientClient(cluster.urls, { token: SECRET });
  await admin.execute('CREATE TABLE t (v)');
  const status = await admin.status();
  leader = cluster.nodes.find(({ id }) => id === status.leader)!;
  followers = cluster.nodes.filter((node) => node !== leader);
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const dataDir = join(cluster.directory, 'observer');
  const flags = ['--observe', leader.url, '--token', SECRET, '--secret-api', SECRET];
  observer = cluster.guest(0, `http://${listen}`, dataDir, [
    ...flags,
    '--listen',
    listen,
    '--data-dir',
    dataDir,
  ]);
  await observer.start();
});
beforeEach(async () => {
  cluster.printOutputOnFailure();
  await admin.settings.set(SETTINGS);
  await admin.execute('DELETE FROM t');
});
afterAll(async () => {
  await admin?.close();
  await cluster?.dispose();
});

test('a long write from each entry point outlasts its default timeout, while every node serves reads', {
  timeout: 180_000,
}, async () => {
  const { url } = followers[0]!;
  const proxy = await startProxy(cluster.urls);
  const migrations = join(cluster.directory, 'migrations');
  mkdirSync(migrations);
  writeFileSync(join(migrations, '1_long.sql'), long('cli migrate'));
  const dump = join(cluster.directory, 'dump.sql');
  writeFileSync(dump, 'CREATE TABLE imported (v); INSERT INTO imported VALUES (1);');
  const entryPoints: { readonly [name: string]: (sql: string) => Promise<unknown> } = {
    leader: (sql) => clientAt(leader.url).execute(sql),
    follower: (sql) => clientAt(url).execute(sql),
    observer: (sql) => clientAt(observer.url).execute(sql),
    proxy: (sql) => clientAt(proxy.url).execute(sql),
    'http link': (sql) => clientAt(url, { webSocket: false }).execute(sql),
    connectSql: (sql) => connectSql(url, { token: SECRET }).execute(sql),
    adapter: (sql) => new Connection(clientAt(url), {}).run(sql, []),
    http: (sql) => post(`${url}/v1/execute`, { sql }),
    'http proxy': (sql) => post(`${proxy.url}/v1/execute`, { sql }),
    hrana: (sql) =>
      post(`${url}/v2/pipeline`, {
        requests: [{ type: 'execute', stmt: { sql } }, { type: 'close' }],
      }),
    rqlite: (sql) => post(`${url}/db/execute`, [sql]),
    'cli sql': (sql) => cli('sql', url, '-c', sql),
    'cli migrate': () => cli('migrate', 'up', url, '--dir', migrations),
    async transaction(sql) {
      const transaction = await clientAt(url).begin({ mode: 'immediate' });
      await transaction.execute(sql);
      await transaction.commit();
    },
  };
  // The second write waits in the token's own queue.
  const { token } = await admin.tokens.create('serial', {
    rights: ['write'],
    limits: { concurrency: 1 },
  });
  const { term } = await admin.status();

  const controller = new AbortController();
  const blocker = failureOf(clientAt(url).execute(ENDLESS, [], { signal: controller.signal }));
  // The first attempt is an ordinary entry. On a busy machine, its threads take seconds to start.
  await leader.says(/long write is running/);
  for (const { url: one } of [...followers, observer]) {
    const { index } = await admin.status();
    const client = clientAt(one);
    await eventually(async () => (await client.status()).index >= index);
  }
  const writes = Promise.all([
    ...Object.entries(entryPoints).map(([name, write]) => write(long(name))),
    ...['token 1', 'token 2'].map((name) =>
      post(`${url}/v1/execute`, { sql: long(name) }, undefined, token),
    ),
    cli('import', dump, url),
  ]);
  writes.catch(() => {});
  const readers = [...cluster.urls, observer.url, proxy.url].map((one) => clientAt(one));
  for (
    const until = performance.now() + DEFAULT_TIMEOUT_MS + 3000;
    performance.now() < until;
    await sleep(500)
  ) {
    for (const reader of readers) expect(await reader.query(VALUES)).toEqual([]);
  }
  controller.abort();
  expect(await blocker).toMatchObject({ code: 'ABORTED' });
  await writes;
  expect(await admin.queryColumn(VALUES)).toEqual(
    [...Object.keys(entryPoints), 'token 1', 'token 2'].sort(),
  );
  expect(await admin.queryValue('SELECT count(*) FROM imported')).toBe(1);
  expect(await admin.status()).toMatchObject({ term });
});

test('an explicit timeout, an abort or a closed connection stops an endless write', {
  timeout: 120_000,
}, async () => {
  const { url } = followers[0]!;
  const overHttp = clientAt(url, { webSocket: false });
  await overHttp.execute("INSERT INTO t VALUES ('before')");
  const aborted: ((signal: AbortSignal) => Promise<unknown>)[] = [
    (signal) => post(`${url}/v1/execute`, { sql: ENDLESS }, signal),
    (signal) => connectSql(url, { token: SECRET }).execute(ENDLESS, [], { signal }),
    async (signal) => {
      // Both calls travel in one HTTP request.
      const endless = failureOf(overHttp.execute(ENDLESS, [], { signal }));
      await overHttp.execute("INSERT INTO t VALUES ('same request')");
      return endless;
    },
  ];
  for (const write of aborted) {
    const controller = new AbortController();
    const ended = failureOf(write(controller.signal));
    await untilLongWrite(true);
    await sleep(500);
    controller.abort();
    expect(await ended).toBeInstanceOf(Error);
    await untilLongWrite(false);
  }
  expect(await post(`${url}/v1/execute`, { sql: ENDLESS, timeoutMs: 500 })).toMatchObject({
    code: 'TIMEOUT',
  });
  await admin.execute("INSERT INTO t VALUES ('after')");
  expect(await admin.queryColumn(VALUES)).toEqual(['after', 'before', 'same request']);
});

test("a write stops at the cluster's budget, or at its token's", { timeout: 60_000 }, async () => {
  await admin.settings.set({ slowSteps: 10_000 });
  const { url } = followers[0]!;
  const stopped = { code: 'SQL_TIMEOUT', outcome: 'not-applied' };
  async function holder(name: string, limits: TokenLimits): Promise<Client> {
    return clientAt(url, {
      token: (await admin.tokens.create(name, { rights: ['write'], limits })).token,
    });
  }
  const inTransaction = async (client: Client, sql: string) => {
    const transaction = await client.begin();
    await transaction.execute(sql).catch(async (error) => {
      await transaction.rollback();
      throw error;
    });
    await transaction.commit();
  };
  const [brief, medium] = [
    await holder('brief', { timeMs: 1000 }),
    await holder('medium', { timeMs: 1000, writeSteps: 3000 }),
  ];
  const longer = insertAfter(400_000, 'longer');

  expect(await failureOf(clientAt(url).execute(ENDLESS))).toMatchObject(stopped);
  expect(await failureOf(brief.execute(long('brief')))).toMatchObject(stopped);
  expect(await failureOf(brief.execute(long('brief'), [], { slow: true }))).toMatchObject({
    code: 'FORBIDDEN',
  });
  expect(await failureOf(inTransaction(brief, long('brief')))).toMatchObject(stopped);
  expect(await failureOf(medium.execute(longer, [], { slow: true }))).toMatchObject(stopped);
  expect(await failureOf(inTransaction(medium, longer))).toMatchObject(stopped);
  // `slow` would not help in any of these cases.
  for (const call of [clientAt(url).execute(ENDLESS), inTransaction(brief, longer)].map(
    failureOf,
  )) {
    expect(await call).toMatchObject({ hint: expect.not.stringContaining('slow: true') });
  }
  await medium.execute(long('medium'));
  await inTransaction(medium, long('medium'));
  await (await holder('plain', {})).execute(longer);
  expect(await admin.queryColumn(VALUES)).toEqual(['longer', 'medium', 'medium']);
});

test('replicas that apply a long write serve its result, and a follower may be killed meanwhile', {
  timeout: 180_000,
}, async () => {
  const [survivor, victim] = followers as [NodeProcess, NodeProcess];
  const readers = [survivor, observer].map(({ url }) => clientAt(url));
  await Promise.all(readers.map((reader) => reader.query(VALUES)));
  // Each replica takes seconds to apply it.
  const rows = ciOrCampaign(2_500_000, 8_000_000);
  const writing = clientAt(leader.url).execute(insertAfter(rows, 'long'));
  await untilLongWrite(true);
  const { index } = await writing;
  await victim.stop('SIGKILL');
  await Promise.all(
    readers.map(async (reader) => {
      expect(
        await reader.queryColumn(VALUES, [], { consistency: 'session', minIndex: index }),
      ).toEqual(['long']);
      expect(await reader.queryColumn(VALUES)).toEqual(['long']);
    }),
  );
  // The observer itself is not done yet. A follower has started together with the leader.
  expect(await readers[1]!.queryColumn(VALUES, [], { consistency: 'stale' })).toEqual([]);
  for (const { url } of [leader, survivor, observer])
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
  await victim.start();
  for (const reader of [...readers, clientAt(victim.url)]) {
    await eventually(
      async () => (await reader.query(VALUES, [], { consistency: 'stale' })).length === 1,
    );
  }
  expect(await admin.status()).toMatchObject({ leader: leader.id });
});
