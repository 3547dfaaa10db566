/** Tests the limits on threaded reads and the handling of thread failures, with real threads. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { afterEach, expect, test } from 'vitest';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { type TestThreads, testThreads } from '../../support/reader-threads.ts';
import { metricOf, startThreaded } from '../../support/threaded-node.ts';

const ENDLESS =
  'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT count(*) FROM c';
/** Rows without end that begin late. */
const LATE_ROWS = `WITH RECURSIVE
  slow(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM slow WHERE x < 400000),
  c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c)
  SELECT x, printf('%100d', x) AS text FROM c WHERE (SELECT max(x) FROM slow) > 0`;
/** Twenty rows, late. */
const ROWS = `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 400000)
  SELECT x FROM c WHERE x % 20000 = 0`;
const STALE = { consistency: 'stale' } as const;

let threads: TestThreads;
let node: RunningNode;

async function start(limits: { readonly [name: string]: number } = {}, more = {}): Promise<void> {
  threads = await testThreads();
  node = await startThreaded(threads, { limits, ...more });
}

afterEach(async () => {
  await node.shutdown();
  expect(threads.running).toHaveLength(0);
});

async function until(isSo: () => boolean): Promise<void> {
  while (!isSo()) await sleep(2);
}

function inThreads(): number {
  return metricOf(node, 'reads_in_threads');
}

/** A read whose outcome is looked at later. */
function endless(): Promise<unknown> {
  const reading = node.client.queryRaw(ENDLESS, [], STALE).catch((error: unknown) => error);
  return reading;
}

test('a thread crash fails only its read, which can be retried', async () => {
  await start();
  const lost = endless();
  await until(() => inThreads() === 1);
  const other = endless();
  await until(() => inThreads() === 2);
  threads.running[0]!.crash();
  expect(await lost).toMatchObject({
    code: 'SNAPSHOT_TOO_OLD',
    message: 'the thread running this read exited; retry the read',
    retryable: true,
    outcome: 'not-applied',
  });
  expect(inThreads()).toBe(1);
  expect((await node.client.queryRaw(ROWS, [], STALE)).rows).toHaveLength(20);
  // The new one has nothing to do, and breaks on what makes no sense.
  threads.running[1]!.send({ op: 'read' });
  await until(() => metricOf(node, 'reader_thread_crashes_total') === 2);
  expect((await node.client.queryRaw(ROWS, [], STALE)).rows).toHaveLength(20);
  expect(threads.started).toBe(4);
  await node.shutdown();
  expect(await other).toMatchObject({ code: 'SHUTTING_DOWN' });
});

test('a hung thread is terminated with its read', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-hangs-'));
  const entry = join(folder, 'hangs.mjs');
  writeFileSync(
    entry,
    `import { parentPort } from 'node:worker_threads';
    parentPort.on('message', ({ op }) => {
      if (op === 'load') parentPort.postMessage({ op: 'ready' });
      else for (;;);
    });`,
  );
  threads = await testThreads(3, pathToFileURL(entry));
  node = await startThreaded(threads, { limits: { readDeadlineMs: 200, readerThreads: 1 } });
  const giveUp = new AbortController();
  const left = node.client.queryRaw(ENDLESS, [], { ...STALE, signal: giveUp.signal });
  left.catch(() => {});
  await until(() => inThreads() === 1);
  giveUp.abort();
  await expect(left).rejects.toMatchObject({ code: 'ABORTED' });
  // Its own end is waited for a while; then it is ended, and the next read has another thread.
  expect(await endless()).toMatchObject({ code: 'SQL_TIMEOUT', outcome: 'not-applied' });
  expect(metricOf(node, 'reader_thread_crashes_total')).toBe(2);
  expect(threads.started).toBe(2);
  rmSync(folder, { recursive: true });
});

test('a threaded read sees uncached pages consistently during writes and a checkpoint', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-threads-data-'));
  await start({ pageCacheBytes: 512 * 1024 }, { dataDir, storage: 'file' });
  const { client } = node;
  await client.batch('CREATE TABLE t (n INTEGER PRIMARY KEY, b BLOB)');
  const fill = `WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 400)
    INSERT INTO t (b) SELECT randomblob(2000) || i FROM c`;
  for (let i = 0; i < 6; i++) await client.execute(fill);
  expect(metricOf(node, 'page_bytes')).toBeGreaterThan(8 * 512 * 1024);
  const sum = `SELECT count(*), sum(length(b)), (
    WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 300000) SELECT max(x) FROM c)
    FROM t`;
  const before = await client.queryRaw(sum);
  for (let i = 0; i < 3; i++) {
    const reading = client.queryRaw(sum);
    await until(() => inThreads() === 1);
    await client.execute('UPDATE t SET b = zeroblob(10) WHERE n % 2 = ?', [i % 2]);
    await client.snapshot();
    await client.execute('UPDATE t SET b = zeroblob(2000 + n) WHERE n % 2 = ?', [i % 2]);
    const { rows } = await reading;
    if (i === 0) expect(rows).toEqual(before.rows);
    expect(rows[0]![0]).toBe(2400);
  }
  expect((await client.queryRaw('PRAGMA integrity_check')).rows).toEqual([['ok']]);
  await node.shutdown();
  rmSync(dataDir, { recursive: true });
});

test('reads beyond maxRunningReads wait, and beyond maxPendingReads are rejected', async () => {
  await start({ maxRunningReads: 2, maxClientReads: 2, maxPendingReads: 1, readerThreads: 1 });
  const first = endless();
  await until(() => inThreads() === 1);
  // In slices first, then its step is too long for that: it waits for the thread.
  const second = endless();
  await until(() => metricOf(node, 'reads_running') === 2);
  const third = endless();
  await until(() => metricOf(node, 'reads_queued') === 1);
  expect(await endless()).toMatchObject({ code: 'OVERLOADED', retryable: true });
  expect(inThreads()).toBe(1);
  expect(threads.started).toBe(1);
  await node.shutdown();
  for (const read of [first, second, third]) {
    expect(await read).toMatchObject({ code: 'SHUTTING_DOWN' });
  }
});

test('a read times out both while waiting for a thread and while running', async () => {
  await start({ readerThreads: 1 });
  // Starts the thread, which may take longer than the reads below have.
  await node.client.queryRaw(ROWS, [], STALE);
  const first = node.client.queryRaw(ENDLESS, [], { ...STALE, timeoutMs: 2500 });
  first.catch(() => {});
  await until(() => inThreads() === 1);
  const second = node.client.queryRaw(ENDLESS, [], { ...STALE, timeoutMs: 300 });
  await expect(second).rejects.toMatchObject({ code: 'TIMEOUT' });
  await expect(first).rejects.toMatchObject({ code: 'SQL_TIMEOUT', outcome: 'not-applied' });
  await until(() => inThreads() === 0);
  const short = 'SELECT max(x) FROM (SELECT 1 AS x)';
  expect((await node.client.queryRaw(short)).rows).toEqual([[1]]);
});

test('unconsumed streams do not keep other reads from getting a thread', async () => {
  await start({ readerThreads: 1 });
  const stream = node.client.stream<{ x: number }>(LATE_ROWS, [], STALE);
  const rows = stream[Symbol.asyncIterator]();
  expect((await rows.next()).value?.x).toBe(1);
  // It has sent as much as it may, and sleeps.
  const other = endless();
  await until(() => inThreads() === 2);
  for (let x = 2; x < 5000; x++) expect((await rows.next()).value?.x).toBe(x);
  await rows.return?.();
  await node.shutdown();
  expect(await other).toMatchObject({ code: 'SHUTTING_DOWN' });
});

test('the oldest read fails when snapshots pin too many pages', async () => {
  await start({ maxPinBytes: 1024 * 1024 });
  const { client } = node;
  await client.batch('CREATE TABLE t (n INTEGER PRIMARY KEY, b BLOB)');
  await client.execute(`WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 600)
    INSERT INTO t SELECT i, randomblob(3000) FROM c`);
  const reading = endless();
  await until(() => inThreads() === 1);
  await client.execute('UPDATE t SET b = randomblob(3000)');
  expect(await reading).toMatchObject({ code: 'SNAPSHOT_TOO_OLD', retryable: true });
  await until(() => inThreads() === 0);
});

test('a statement that runs out of memory fails alone', async () => {
  await start({ maxReadMemoryBytes: 8 * 1024 * 1024 });
  const sorted = `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 300000)
    SELECT group_concat(hex(randomblob(20)) || x) FROM c`;
  await expect(node.client.queryRaw(sorted, [], STALE)).rejects.toMatchObject({
    code: expect.stringMatching(/RESULT_TOO_LARGE|SQL_ERROR/),
  });
  expect((await node.client.queryRaw('SELECT 1')).rows).toEqual([[1]]);
});

test('the sql.js engine reads in threads, too', async () => {
  await start({}, { engine: loadSqljsEngine() });
  const sql = `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < 500000)
    SELECT count(*), sum(x) FROM c`;
  const reading = node.client.queryRaw(sql, [], STALE);
  await until(() => inThreads() === 1);
  expect((await reading).rows).toEqual([[500_000, 125_000_250_000]]);
});

test('without threads, or where they do not start, long reads run in slices', async () => {
  // Without threads, a row must arrive within a quarter of `electionMs`, even on a stalled machine.
  const config = { electionMs: 20_000 };
  await start({ readerThreads: 0 }, config);
  expect((await node.client.queryRaw(ROWS, [], STALE)).rows).toHaveLength(20);
  expect(threads.started).toBe(0);
  await node.shutdown();
  let asked = 0;
  const broken = {
    processors: 3,
    start(events: { failed(error: Error): void }) {
      asked++;
      setImmediate(() => events.failed(new Error('there are none')));
      return { send() {}, terminate() {} };
    },
  };
  node = await startThreaded(broken, config);
  for (let i = 0; i < 3; i++) {
    expect((await node.client.queryRaw(ROWS, [], STALE)).rows).toHaveLength(20);
    const seen: number[] = [];
    for await (const row of node.client.stream<{ x: number }>(ROWS, [], STALE)) seen.push(row.x);
    expect(seen).toHaveLength(20);
  }
  expect(asked).toBe(1);
});

/** Runs sixteen concurrent loops of distinct sums that each fit into a slice, until `isEnough`. */
async function crowd(isEnough: () => boolean): Promise<void> {
  const sum =
    'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c WHERE x < ?) SELECT sum(x) FROM c';
  await Promise.all(
    Array.from({ length: 16 }, async (_, i) => {
      const n = 6000 + i;
      do expect((await node.client.queryRaw(sum, [n], STALE)).rows).toEqual([[(n * (n + 1)) / 2]]);
      while (!isEnough());
    }),
  );
}

test('costly reads that queue for the event loop are offloaded to threads', async () => {
  await start();
  let [answers, besideThreads] = [0, 0];
  await crowd(() => {
    besideThreads += Number(inThreads() > 0);
    return ++answers > 3000 || besideThreads > 200;
  });
  expect(besideThreads).toBeGreaterThan(200);
  expect(inThreads()).toBe(0);
});
