/** `'localtime'` and `'utc'` for clients outside UTC. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { shortLivedClient } from '../../../src/client/remote/short-lived/client.ts';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { connect, type NodeConfig, startNode } from '../../../src/exports/index.ts';
import { withFastReads } from '../../../wasm/fast/engine.ts';
import { loadFastModule, loadSqliteEngine } from '../../../wasm/load/node.ts';
import { all, codeOf } from '../../support/access.ts';
import { errorOf, offlineWith } from '../../support/offline.ts';
import { testThreads } from '../../support/reader-threads.ts';
import { metricOf, startThreaded } from '../../support/threaded-node.ts';

const SCHEMA = `
  CREATE TABLE sales (at, modifier);
  INSERT INTO sales VALUES ('2027-01-04 20:00:00', 'localtime');
  CREATE VIEW days AS SELECT date(at, 'localtime') AS day FROM sales;
  CREATE TABLE log (note, at DEFAULT (datetime('now', 'localtime')));
  CREATE TABLE events (id);
  CREATE TRIGGER noted AFTER INSERT ON events BEGIN INSERT INTO log (note) VALUES (new.id); END`;
const DAY = 'SELECT date(at, modifier) AS day FROM sales';
const [IN_UTC, IN_TOKYO] = [[{ day: '2027-01-04' }], [{ day: '2027-01-05' }]];
const REFUSED = { code: 'SQL_NOT_ALLOWED', outcome: 'not-applied', message: /time zone/ };
const LINEARIZABLE = { consistency: 'linearizable' } as const;

beforeEach(() => void vi.stubEnv('TZ', 'Asia/Tokyo'));
afterEach(() => void vi.unstubAllEnvs());

async function start(config: NodeConfig = {}) {
  const node = await startNode({ storage: 'memory', log: 'silent', ...config });
  onTestFinished(() => node.shutdown());
  return node;
}

async function expectRefusal(write: Promise<unknown>): Promise<void> {
  const message = expect.stringMatching(REFUSED.message);
  expect(await errorOf(write)).toMatchObject({ ...REFUSED, message });
}

describe('reads', () => {
  test.each([
    ['sqlite', () => 'sqlite' as const],
    ['sqljs', () => 'sqljs' as const],
    ['the fast build', () => withFastReads(loadSqliteEngine(), loadFastModule)],
  ])('use the time zone on %s', async (_, engine) => {
    const { client: db } = await start({ engine: await engine() });
    await db.batch(SCHEMA);
    expect(await db.query('SELECT * FROM days')).toEqual(IN_TOKYO);
    expect(await db.queryValue("SELECT time('2027-01-05 05:00', 'utc')")).toBe('20:00:00');
  });

  test('use that of the client on every path', async () => {
    const node = await startThreaded(await testThreads());
    onTestFinished(() => node.shutdown());
    const db = node.client;
    vi.stubEnv('TZ', 'UTC');
    const remote = connect(node.url);
    onTestFinished(() => remote.close());
    vi.stubEnv('TZ', 'Asia/Tokyo');
    await db.batch(SCHEMA);
    // Only a reader thread compiles a statement of this length.
    const inThread = `${DAY} /* ${' '.repeat(140_000)} */`;
    for (const [client, rows] of [
      [db, IN_TOKYO],
      [remote, IN_UTC],
    ] as const) {
      expect(await client.query(DAY)).toEqual(rows);
      expect(await client.query(DAY, [], { cache: true })).toEqual(rows);
      expect(await client.query(inThread)).toEqual(rows);
      expect(await all(client.stream(DAY))).toEqual(rows);
      expect((await client.live(DAY).next()).value).toEqual(rows);
    }
    expect(metricOf(node, 'reader_thread_reads_total')).toBeGreaterThanOrEqual(2);
    expect((await remote.execute(DAY)).rows).toEqual(IN_UTC);
  });
});

test('remote clients bring their time zone over every transport', async () => {
  vi.stubEnv('TZ', 'UTC');
  const { url, client } = await start({ listen: '127.0.0.1:0' });
  await client.databases.create('shop');
  for (const db of [client, client.database('shop')]) await db.batch(SCHEMA);
  vi.stubEnv('TZ', 'Asia/Tokyo');
  const full = [
    connect(url),
    connect(`${url}/databases/shop`),
    connect(url, { webSocket: false }),
    shortLivedClient(url, fetch, {}),
  ];
  const clients = [...full, connectSql(url), connectSql(`${url}/databases/shop`)];
  for (const db of clients) onTestFinished(() => db.close());
  const insert = 'INSERT INTO events VALUES (1)';
  for (const db of clients) {
    expect(await db.query(DAY)).toEqual(IN_TOKYO);
    await expectRefusal(db.execute(insert));
  }
  for (const db of full)
    await expectRefusal(db.transaction((tx) => tx.execute(insert), { mode: 'immediate' }));
});

test('in a zone that the node does not know, only queries that may need it fail', async () => {
  const { url, client } = await start({ listen: '127.0.0.1:0' });
  async function statusOf(sql: string): Promise<number> {
    const headers = { 'content-type': 'application/json', accept: '*/*; zone=Mars/Olympus' };
    const body = JSON.stringify({ sql });
    return (await fetch(`${url}/v1/query`, { method: 'POST', headers, body })).status;
  }
  expect(await statusOf('SELECT 1')).toBe(200);
  expect(await statusOf("SELECT date('now', 'localtime')")).toBe(501);
  await client.batch(SCHEMA);
  expect(await statusOf('SELECT * FROM days')).toBe(501);
});

test('every kind of write is refused, wherever the modifier comes from', async () => {
  const { client: db } = await start();
  const first = "CREATE TABLE today AS SELECT date('now', 'localtime')";
  await expectRefusal(db.migrate([{ id: 1, name: 'first', sql: first }]));
  await db.batch(SCHEMA);
  for (const sql of [
    "INSERT INTO log VALUES (1, datetime('2027-01-05 05:00', 'utc'))",
    `INSERT INTO log SELECT 1, day FROM (${DAY})`,
    'INSERT INTO log SELECT 1, day FROM days',
    'INSERT INTO log (note) VALUES (1)',
    'INSERT INTO events VALUES (1)',
    first,
  ]) {
    await expectRefusal(db.execute(sql));
    await expectRefusal(db.txn([{ sql }]));
    await expectRefusal(db.batch(sql));
    await expectRefusal(db.transaction((tx) => tx.execute(sql), { mode: 'immediate' }));
  }
  await expectRefusal(db.execute("INSERT INTO log VALUES (1, date('now', ?))", ['localtime']));
  await expectRefusal(db.transaction((tx) => tx.query(DAY), { mode: 'readonly' }));

  // The replicas repeat the refusal when they apply the transcript.
  const tx = await db.begin();
  await expectRefusal(tx.execute('INSERT INTO events VALUES (1)'));
  await tx.execute("INSERT INTO log VALUES ('localtime', date('2027-01-04 20:00', '+09:00'))");
  await tx.commit();
  expect(await db.query('SELECT * FROM log')).toEqual([{ note: 'localtime', at: '2027-01-05' }]);
  expect(await db.query('SELECT * FROM events')).toEqual([]);
  expect(await codeOf(db.query('SELECT * FROM today'))).toBe('SQL_ERROR');
});

test('a node in UTC refuses nothing, and its observer in Tokyo has its own time zone', async () => {
  vi.stubEnv('TZ', 'UTC');
  const node = await start({ listen: '127.0.0.1:0' });
  await node.client.batch(`${SCHEMA}; INSERT INTO events VALUES (1)`);
  vi.stubEnv('TZ', 'Asia/Tokyo');
  const { client: db } = await start({ observe: [node.url], listen: false });
  expect(await db.query(DAY, [], LINEARIZABLE)).toEqual(IN_TOKYO);
  expect(await all(db.stream('SELECT * FROM days', [], LINEARIZABLE))).toEqual(IN_TOKYO);
  expect((await db.live(DAY, [], LINEARIZABLE).next()).value).toEqual(IN_TOKYO);
  await expectRefusal(db.execute('INSERT INTO events VALUES (2)'));
});

test.each([
  ['a generated secret', {}],
  ['TLS', { secretApi: 's'.repeat(32), secretRaft: 'r'.repeat(32), tls: { auto: true } }],
])('with multiProcess and %s, each process has its own time zone', async (_, options) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-zones-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  async function startIn(zone: string) {
    vi.stubEnv('TZ', zone);
    const shared = { ...options, dataDir, multiProcess: true, reuse: false };
    const node = await startNode({ ...shared, log: 'silent' });
    onTestFinished(() => node.shutdown());
    return node;
  }
  const owner = await startIn('Europe/Berlin');
  const utc = (await startIn('UTC')).client;
  const tokyo = (await startIn('Asia/Tokyo')).client;
  const fixed = (await startIn('JST-9')).client;
  const { client: stJohns } = await startIn('America/St_Johns');
  // All of them run in this process, whose zone must not matter.
  vi.stubEnv('TZ', 'Europe/Berlin');
  await owner.client.batch(SCHEMA);
  async function check(): Promise<void> {
    for (const [db, rows] of [
      [tokyo, IN_TOKYO],
      [fixed, IN_TOKYO],
      [utc, IN_UTC],
    ] as const) {
      expect(await db.query(DAY)).toEqual(rows);
      expect(await db.query(DAY, [], { cache: true })).toEqual(rows);
      expect(await all(db.stream(DAY))).toEqual(rows);
      expect((await db.live(DAY).next()).value).toEqual(rows);
    }
    const noon = "SELECT time(? || ' 12:00', 'localtime')";
    expect(await stJohns.queryValue(noon, ['2025-01-01'])).toBe('08:30:00');
    expect(await stJohns.queryValue(noon, ['2025-07-01'])).toBe('09:30:00');
    const insert = 'INSERT INTO events VALUES (1)';
    await expectRefusal(tokyo.execute(insert));
    await expectRefusal(tokyo.batch(insert));
    await expectRefusal(tokyo.transaction((tx) => tx.execute(insert), { mode: 'immediate' }));
    await utc.execute(insert);
  }
  await check();
  await owner.shutdown();
  await check();
});

test('an offline device refuses the write instead of queueing it', async () => {
  const { db, device } = await offlineWith(SCHEMA);
  await expectRefusal(db.execute("INSERT INTO log (note) VALUES ('offline')"));
  expect(device.node.sync.status().pending).toBe(0);
});
