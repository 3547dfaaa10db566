/** Statements that are slow to compile, on a node with real threads. */
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import { connect } from '../../../src/runtime/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { all, ask, codeOf, first, SECRET } from '../../support/access.ts';
import { doubling, list, manyCtes } from '../../support/large-sql.ts';
import { type TestThreads, testThreads } from '../../support/reader-threads.ts';
import { metricOf, startThreaded } from '../../support/threaded-node.ts';

/** Beyond the limit of a node without threads. */
const LARGE = manyCtes(6000);
/** Beyond only the limit of the event loop. */
const MEDIUM = manyCtes(1500);
/** Compiling it takes many seconds. */
const SLOW = `SELECT 1 WINDOW wwwwwwww AS (), ${list(36_000, (i) => `www${i} AS (wwwwwwww)`)}`;
const WAIT = { timeout: 30_000, interval: 20 };

let threads: TestThreads;
let node: RunningNode;
const clients: Client[] = [];

beforeAll(async () => {
  threads = await testThreads();
  const limits = { readerThreads: 1, requestTimeoutMs: 50_000, readDeadlineMs: 50_000 };
  node = await startThreaded(threads, { secretApi: SECRET, limits });
  await node.client.batch('CREATE TABLE t (a); INSERT INTO t VALUES (1); CREATE TABLE mine (a)');
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await node?.shutdown();
});

async function holder(name: string, options: Partial<TokenOptions> = {}): Promise<Client> {
  const { token } = await node.client.tokens.create(name, { rights: ['read'], ...options });
  clients.push(connect(node.url, { token, timeoutMs: 50_000 }));
  return clients.at(-1)!;
}

function inThreads(count: number): Promise<void> {
  return vi.waitFor(() => expect(metricOf(node, 'reads_in_threads')).toBe(count), WAIT);
}

/** Returns a function that waits until one more thread has been terminated. */
function watchTerminations(): () => Promise<void> {
  const before = metricOf(node, 'reader_thread_crashes_total');
  return () =>
    vi.waitFor(() => expect(metricOf(node, 'reader_thread_crashes_total')).toBe(before + 1), WAIT);
}

test('every kind of read compiles a large statement in a thread', async () => {
  const db = await holder('reader', { tables: ['t'] });
  const rows = [{ a: 1 }];
  expect(await db.query(LARGE)).toEqual(rows);
  expect(await db.query(`${MEDIUM} WHERE a = :a`, { a: 1 })).toEqual(rows);
  expect(await db.query(MEDIUM, [], { cache: true })).toEqual(rows);
  expect(await all(db.stream(MEDIUM))).toEqual(rows);
  expect(await first(db.live(MEDIUM))).toEqual(rows);
  expect(await db.query(`EXPLAIN QUERY PLAN ${MEDIUM}`)).toHaveLength(1);
  const requests = [{ type: 'describe', sql: LARGE }];
  const described = await ask(node.url, SECRET, '/v2/pipeline', { requests });
  expect(await described.json()).toMatchObject({
    results: [{ response: { result: { cols: [{ name: 'a' }], is_readonly: true } } }],
  });
  const classified = await ask(node.url, SECRET, '/db/request', [LARGE]);
  expect(await classified.json()).toMatchObject({ results: [{ values: [[1]] }] });
}, 60_000);

test('the thread reports the tables that a buffered transaction of release 0.7 must guard', async () => {
  const request = { sql: MEDIUM, tables: true, consistency: 'stale', timeoutMs: 30_000 } as const;
  const result = await new Promise((resolve) =>
    node.service.query(request, (_, it) => resolve(it)),
  );
  expect(result).toMatchObject({ rows: [[1]], tables: ['t'] });
});

test('the thread checks the scope, the parameters and that the statement only reads', async () => {
  const db = await holder('narrow', { tables: ['mine'] });
  const cases = [
    [MEDIUM, 'FORBIDDEN'],
    [`${MEDIUM.replace(/t$/, 'mine')} WHERE a = ?`, 'BAD_REQUEST'],
    [`INSERT INTO mine ${MEDIUM}`, 'SQL_READ_ONLY'],
    [`${MEDIUM}ypo`, 'SQL_ERROR'],
  ] as const;
  for (const [sql, code] of cases)
    expect([await codeOf(db.query(sql)), await codeOf(all(db.stream(sql)))]).toEqual([code, code]);
  expect(metricOf(node, 'streams_open')).toBe(0);
}, 60_000);

test("a compilation is terminated at the token's timeMs", async () => {
  const db = await holder('brief', { limits: { timeMs: 100 } });
  const terminated = watchTerminations();
  expect(await codeOf(db.query(SLOW))).toBe('SQL_TIMEOUT');
  await terminated();
}, 60_000);

test('a compilation is terminated when its token is revoked', async () => {
  const { token } = await node.client.tokens.create('revoked', { rights: ['read'] });
  // A read that still waits for its thread to start needs no termination.
  await node.client.query(MEDIUM);
  const terminated = watchTerminations();
  const response = ask(node.url, token, '/v1/query', { sql: SLOW });
  await inThreads(1);
  await node.client.tokens.revoke('revoked');
  expect((await response).status).toBe(401);
  await terminated();
}, 60_000);

test("a stream's compilation is terminated at the request's timeout", async () => {
  await node.client.query(MEDIUM);
  const terminated = watchTerminations();
  const request = { sql: SLOW, consistency: 'stale', timeoutMs: 300 } as const;
  const error = await new Promise((resolve) => node.service.stream(request, resolve));
  expect(error).toMatchObject({ code: 'SQL_TIMEOUT' });
  await terminated();
  expect(metricOf(node, 'streams_open')).toBe(0);
}, 60_000);

test("one token's compilations take one thread, and end when they are cancelled", async () => {
  const [greedy, other] = [await holder('greedy'), await holder('other')];
  const terminated = watchTerminations();
  const controller = new AbortController();
  const { signal } = controller;
  const slow = [1, 2].map(() => codeOf(greedy.query(SLOW, [], { signal, timeoutMs: 60_000 })));
  await inThreads(1);
  const long = `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 1000000) SELECT count(*) AS n FROM c`;
  expect(await other.query(long)).toEqual([{ n: 1_000_000 }]);
  expect(await other.query(MEDIUM)).toEqual([{ a: 1 }]);
  await inThreads(1);
  controller.abort();
  expect(await Promise.all(slow)).toEqual(['ABORTED', 'ABORTED']);
  await terminated();
}, 60_000);

test('a short write that is slow to compile moves to a thread, and a long list of rows does not', async () => {
  const before = metricOf(node, 'entries_in_thread_total');
  await node.client.execute(`INSERT INTO mine VALUES ${list(12_000, () => '(NULL)')}`);
  await node.client.execute(`DELETE FROM t WHERE a IN (${list(12_000, (i) => i + 2)})`);
  expect(metricOf(node, 'entries_in_thread_total')).toBe(before);
  await node.client.execute(`INSERT INTO mine ${doubling(14)}`);
  expect(metricOf(node, 'entries_in_thread_total')).toBe(before + 1);
  expect(await codeOf(node.client.execute(`INSERT INTO mine ${LARGE}`))).toBe('SQL_NOT_ALLOWED');
  const transaction = await node.client.begin({ mode: 'deferred' });
  expect(await transaction.query(doubling(14))).toEqual([{ a: 2 ** 14 }]);
  expect(await codeOf(transaction.query(LARGE))).toBe('SQL_NOT_ALLOWED');
  await transaction.rollback();
}, 60_000);
