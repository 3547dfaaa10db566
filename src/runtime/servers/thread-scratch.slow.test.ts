/** Statements that exceed the engine's memory, in real threads with files in the data directory. */
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { testThreads } from '../../../test/support/reader-threads.ts';
import type { Client } from '../../client/contract.ts';
import { createUpgradeHandler } from '../node/upgrade.ts';
import { createNodePlatform } from './platform.ts';
import { runNode } from './run-node.ts';
import type { RunningNode } from './running-node.ts';

const MIB = 1024 * 1024;
/** 48 MB: more than `hardMemoryBytes`, a read's memory, and the cache of a thread's scratch space. */
const ROWS = 12_000;
const SUMS = 'SELECT count(*) AS rows, sum(n) AS n FROM t';

const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-scratch-'));
let node: RunningNode;
let db: Client;

const threadFiles = (): string[] => readdirSync(dataDir).filter((it) => it.startsWith('thread-'));
const unused = (): never => {
  throw new Error('the node has no network');
};

beforeAll(async () => {
  writeFileSync(join(dataDir, 'thread-77-1.scratch'), 'left by a killed process');
  const limits = {
    pageCacheBytes: MIB,
    maxReadMemoryBytes: 36 * MIB,
    readerThreads: 1,
    readDeadlineMs: 60_000,
  };
  node = await runNode(
    { dataDir, log: 'error', listen: false, limits },
    {
      platform: createNodePlatform(),
      threads: await testThreads(),
      loadApiServers: unused,
      createDialer: unused,
      listen: unused,
      mount: createUpgradeHandler,
    },
  );
  db = node.client;
  await db.settings.set({ softMemoryBytes: 8 * MIB, hardMemoryBytes: 32 * MIB });
  await db.batch(`CREATE TABLE t (id INTEGER PRIMARY KEY, n, v);
    WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT ${ROWS})
    INSERT INTO t SELECT i, 0, printf('%04000d', i * 7919 % ${ROWS}) FROM s`);
});

afterAll(async () => {
  await node.shutdown();
  rmSync(dataDir, { recursive: true });
});

test('a start removes the files that a killed process left', () => {
  expect(threadFiles()).toEqual([]);
});

test('a long read spills its sort', { timeout: 120_000 }, async () => {
  const sql = 'SELECT count(*) AS groups FROM (SELECT v FROM t GROUP BY v)';
  expect(await db.query(sql)).toEqual([{ groups: ROWS }]);
  expect(threadFiles()).toEqual([]);
});

test('a long write rolls back part of its work from the committed pages', {
  timeout: 120_000,
}, async () => {
  const { results } = await db.batch(
    [
      `UPDATE t SET n = 1, id = iif(id = ${ROWS}, 1, id)`,
      'UPDATE t SET n = n + 2 WHERE id <= 10',
    ].join(';'),
    { atomic: false },
  );
  expect(results).toMatchObject([{ error: { code: 'SQL_CONSTRAINT' } }, { rowsAffected: 10 }]);
  expect(await db.query(SUMS)).toEqual([{ rows: ROWS, n: 20 }]);
});

test('an interactive transaction spills its pages, and commits', { timeout: 120_000 }, async () => {
  const tx = await db.begin();
  await tx.execute('UPDATE t SET n = random() % 1000');
  expect(threadFiles()).not.toEqual([]);
  const sums = await tx.query(SUMS);
  await tx.commit();
  expect(await db.query(SUMS)).toEqual(sums);
});

test('the files of a terminated thread are removed', { timeout: 120_000 }, async () => {
  const tx = await db.begin();
  await tx.execute('UPDATE t SET n = 7');
  expect(threadFiles()).not.toEqual([]);
  await node.shutdown();
  await vi.waitFor(() => expect(threadFiles()).toEqual([]), { timeout: 60_000 });
});
