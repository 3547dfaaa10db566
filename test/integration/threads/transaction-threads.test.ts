/** Long writes and long statements of interactive transactions run in real threads, and the node serves meanwhile. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { type TestThreads, testThreads } from '../../support/reader-threads.ts';
import { startThreaded } from '../../support/threaded-node.ts';

const rows = (count: number) =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
let threads: TestThreads;
let node: RunningNode;

beforeAll(async () => {
  threads = await testThreads();
  const limits = { transactionIdleMs: 60_000, transactionMs: 120_000, requestTimeoutMs: 60_000 };
  node = await startThreaded(threads, { limits });
  await node.client.execute('CREATE TABLE t (v)');
});

afterAll(async () => {
  await node.shutdown();
  expect(threads.running).toEqual([]);
});

test('a transaction moves to a thread with its savepoints, may exceed hardSteps, and outlives the thread', async () => {
  const tx = await node.client.begin({ mode: 'deferred' });
  expect(await tx.queryValue(`${rows(300_000)} SELECT count(*) FROM n`)).toBe(300_000);
  const chance = await tx.queryValue('INSERT INTO t VALUES (random()) RETURNING v');
  await tx.savepoint('a');
  await tx.execute(`${rows(30_000)} INSERT INTO t SELECT i FROM n`);
  expect(threads.running).toHaveLength(2);
  for (const thread of [...threads.running]) thread.crash();
  expect(await tx.queryValue('SELECT count(*) FROM t')).toBe(30_001);
  await expectCode(tx.query('SELECT nothing_there'), 'SQL_ERROR');
  await tx.rollbackTo('a');
  await tx.commit();
  expect(await node.client.queryColumn('SELECT v FROM t')).toEqual([chance]);
}, 120_000);

test('a concurrent transaction sees its writes in a long statement, and another one does not', async () => {
  const db = node.client;
  await db.execute('CREATE TABLE drafts (id INTEGER PRIMARY KEY)');
  const [a, b] = [await db.begin({ mode: 'concurrent' }), await db.begin({ mode: 'concurrent' })];
  const long = (count: string) => `${rows(300_000)} SELECT count(*) + (${count}) FROM n`;
  const drafts = long('SELECT count(*) FROM drafts');
  expect(await a.queryValue(drafts)).toBe(300_000);
  await b.query('SELECT 1');
  for (const tx of [a, b]) await tx.execute('INSERT INTO drafts DEFAULT VALUES');
  expect(await a.queryValue(drafts)).toBe(300_001);
  expect(await b.queryColumn('SELECT id FROM drafts')).toEqual([1]);
  await a.commit();
  await expectCode(b.commit(), 'CONFLICT');
  expect(await db.queryColumn('SELECT id FROM drafts')).toEqual([1]);
}, 120_000);

test('an endless statement does not block others, and its timeout releases the lock', async () => {
  const db = node.client;
  for (const mode of ['immediate', 'readonly'] as const) {
    const [tx, reader] = [await db.begin({ mode }), await db.begin({ mode: 'readonly' })];
    const endless = tx.query(`${rows(-1)} SELECT count(*) FROM n`, [], { timeoutMs: 500 });
    await Promise.all([expectCode(endless, 'TIMEOUT'), reader.query('SELECT * FROM t')]);
    await db.execute('DELETE FROM t');
    await reader.commit();
  }
}, 120_000);

test('endless statements of three databases do not stop a long statement of a fourth', async () => {
  const { client } = node;
  async function begin(name: string) {
    await client.databases.create(name);
    await client.database(name).execute('CREATE TABLE t (v)');
    const tx = await client.database(name).begin({ mode: 'immediate' });
    await tx.execute('INSERT INTO t VALUES (1)');
    return tx;
  }
  const all = await Promise.all(['a', 'b', 'c', 'd'].map(begin));
  const stop = new AbortController();
  const before = threads.running.slice();
  const endless = all.slice(0, 3).map((tx) => {
    const query = tx.query(`${rows(-1)} SELECT count(*) FROM n`, [], { signal: stop.signal });
    return expectCode(query, 'ABORTED');
  });
  await expect.poll(() => threads.running.some((one) => !before.includes(one))).toBe(true);
  const long = `${rows(300_000)} SELECT count(*) + (SELECT v FROM t) FROM n`;
  expect(await all[3]!.queryValue(long)).toBe(300_001);
  await all[3]!.commit();
  stop.abort();
  await Promise.all(endless);
  for (const name of ['a', 'b', 'c', 'd']) await client.databases.delete(name);
}, 120_000);

test('an embedded client in a tight loop does not starve the event loop', async () => {
  const tx = await node.client.begin({ mode: 'immediate' });
  let hasTurned = false;
  setImmediate(() => {
    hasTurned = true;
  });
  while (!hasTurned) await tx.query('SELECT 1');
  expect(tx.isOpen).toBe(true);
  await tx.rollback();
});

test('a long write runs in a thread without a flag, reports progress, and can be stopped', async () => {
  const db = node.client;
  const { proposals } = (node.service.inside as Node).replica;
  await db.execute('CREATE TABLE large (v)');
  const endless = db.execute(`${rows(-1)} INSERT INTO large SELECT i FROM n`);
  const stopped = expectCode(endless, 'ABORTED');
  while (!proposals.longWrite?.steps) {
    expect(await db.query('SELECT * FROM large')).toEqual([]);
    await sleep(10);
  }
  expect(proposals.cancelLongWrite(proposals.longWrite.id)).toBe(true);
  expect((await stopped).outcome).toBe('not-applied');
  await db.execute(`${rows(400_000)} INSERT INTO large SELECT i FROM n`);
  await db.execute('CREATE INDEX large_v ON large (v)');
  await db.execute('VACUUM');
  expect(await db.queryValue('SELECT count(*) FROM large WHERE v > 0')).toBe(400_000);
  expect(await db.queryValue('PRAGMA integrity_check')).toBe('ok');
}, 120_000);

test('the transactions and long writes of several databases share a few threads', async () => {
  const names = ['a', 'b', 'c'];
  for (const name of names) await node.client.databases.create(name);
  const counts = names.map(async (name, i) => {
    const db = node.client.database(name);
    await db.execute('CREATE TABLE t (v)');
    const tx = await db.begin({ mode: 'immediate' });
    await tx.execute(`${rows(30_000 + i)} INSERT INTO t SELECT max(i) FROM n`);
    await tx.execute('UPDATE t SET v = -v');
    await tx.commit();
    await db.execute(`${rows(300_000 + i)} INSERT INTO t SELECT max(i) FROM n`);
    return db.queryColumn('SELECT v FROM t');
  });
  expect(await Promise.all(counts)).toEqual(names.map((_, i) => [-30_000 - i, 300_000 + i]));
}, 120_000);
