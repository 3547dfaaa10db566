/** Reads in a Durable Object whose temporary data exceeds their memory. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import type { Client } from '../../src/client/contract.ts';
import { patientClient } from '../support/process-cluster.ts';
import {
  MISSING_WORKERD,
  strictProfile,
  WorkerdProcess,
  type WorkerOptions,
} from '../support/workerd-kit.ts';

const ROWS = 5000;
/** A quarter of the default, so that 12 MB of keys exceed it. */
const SMALL = { QUORLITE_LIMITS: 'maxReadMemoryBytes=8388608' };
/** Three keys for each row. */
const KEYS = 'SELECT t.id * 3 + value AS id, body || value AS k FROM t, generate_series(0, 2)';
const COUNT = 3 * ROWS;
const SORTED = `SELECT id, substr(k, 1, 8) AS start FROM (${KEYS}) ORDER BY k`;
const LARGE = {
  'ORDER BY and LIMIT': `SELECT count(k) AS id FROM (${KEYS} ORDER BY k LIMIT -1)`,
  'GROUP BY': `SELECT count(*) AS id FROM (SELECT k FROM (${KEYS}) GROUP BY k)`,
  DISTINCT: `SELECT count(DISTINCT k) AS id FROM (${KEYS})`,
  UNION: `SELECT count(*) AS id FROM (${KEYS} UNION ${KEYS})`,
  'a window': `SELECT max(n) AS id FROM (SELECT row_number() OVER (ORDER BY k) AS n FROM (${KEYS}))`,
  'several b-trees': `SELECT count(DISTINCT body) + count(DISTINCT body || 1) + count(DISTINCT body || 2) AS id FROM t`,
};
const GROUPED = LARGE['GROUP BY'];
const HAS_TABLE = "SELECT 1 FROM sqlite_master WHERE name = 'quorlite_temp'";

let worker: WorkerdProcess;
let db: Client;

async function start(options: WorkerOptions): Promise<void> {
  worker = await WorkerdProcess.create({
    entry: 'test/runtimes/spill-worker.ts',
    variables: () => ({ QUORLITE_LOG: 'silent', ...SMALL }),
    ...options,
  });
  await worker.start();
  db = patientClient(worker.url, { followLeader: false });
  await db.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, body)');
  await db.execute(
    `INSERT INTO t SELECT value, format('%08d%0770d', value * 7919 % ${ROWS}, 0) FROM generate_series(1, ${ROWS})`,
  );
}

async function stop(): Promise<void> {
  await db.close();
  await worker.destroy();
}

async function storage(sql: string, freeBytes?: number): Promise<object[]> {
  return Reflect.get(await worker.post('/storage', { sql, freeBytes }), 'found');
}

async function storedRows(): Promise<number> {
  if ((await storage(HAS_TABLE)).length === 0) return 0;
  return (await storage('SELECT id FROM quorlite_temp')).length;
}

/** The result is too large for the buffers of its connection, so the read stays open. */
async function openSort(client: Client = db): Promise<AsyncIterator<object>> {
  const rows = client.stream(`${KEYS} ORDER BY k`)[Symbol.asyncIterator]();
  await rows.next();
  return rows;
}

describe.skipIf(MISSING_WORKERD !== '')(`spilling ${MISSING_WORKERD}`, { timeout: 120_000 }, () => {
  describe('with little memory', () => {
    beforeAll(() => start({}));
    afterEach(async () => {
      expect((await strictProfile(worker)).resets).toMatchObject({ cpu: 0, memory: 0 });
      await expect.poll(() => storage(HAS_TABLE)).toEqual([]);
    });
    afterAll(stop);

    test.each(Object.entries(LARGE))("D1's API: %s", async (_name, sql) => {
      expect(await worker.post('/call', { method: 'first', sql })).toMatchObject({ first: COUNT });
    });

    test('a query', async () => {
      expect(await db.queryValue(GROUPED)).toBe(COUNT);
    });

    test('a stream returns its rows in order', async () => {
      const starts: unknown[] = [];
      for await (const { start } of db.stream(SORTED)) starts.push(Number(start));
      expect(starts).toEqual(Array.from({ length: COUNT }, (_, i) => Math.floor(i / 3)));
    });

    test('a transaction', async () => {
      const counts = [780, 781, 782].map((width) => `count(DISTINCT format('%0${width}d', id))`);
      for (const sql of [GROUPED, `SELECT min(${counts}) FROM (${KEYS})`])
        expect(await db.transaction((tx) => tx.queryValue(sql))).toBe(COUNT);
    });

    test('a cancelled read frees its rows, also while another has some', async () => {
      const first = await openSort();
      const second = await openSort();
      const ofBoth = await storedRows();
      await second.return!();
      await expect.poll(storedRows).toBeLessThan(ofBoth);
      await first.return!();
    });

    test('an endless sort is refused', async () => {
      const endless = `WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c)
        SELECT i, zeroblob(2000) FROM c ORDER BY -i`;
      await expect(db.query(endless)).rejects.toMatchObject({
        code: 'RESULT_TOO_LARGE',
        message: expect.stringContaining('temporary data'),
      });
    });
  });

  test('a sort of 140 MB stays within the memory of an isolate', async ({ onTestFinished }) => {
    await start({ variables: () => ({ QUORLITE_LOG: 'silent' }) });
    onTestFinished(stop);
    await db.execute('CREATE TABLE large AS SELECT zeroblob(1e6) FROM generate_series(1, 32)');
    const sql = GROUPED.replace('(0, 2)', '(1, 18)');
    expect(await worker.post('/call', { method: 'first', sql })).toMatchObject({
      first: 18 * ROWS,
    });
    const wide = 'SELECT randomblob(1e6) AS b FROM generate_series(1, 60) ORDER BY b LIMIT 50';
    expect(await db.queryColumn(`SELECT length(b) FROM (${wide})`)).toHaveLength(50);
    expect((await strictProfile(worker)).resets).toMatchObject({ cpu: 0, memory: 0 });
  });

  describe('at the limits of its storage', () => {
    const FULL = {
      code: 'OVERLOADED',
      sqliteCode: 'SQLITE_FULL',
      message: expect.stringMatching(/temporary data.*is full/),
    };

    beforeAll(() => start({ strict: false, flags: ['experimental'] }));
    afterAll(stop);

    test('a reset leaves no rows', async () => {
      const other = patientClient(worker.url, { followLeader: false });
      await openSort(other);
      expect(await storedRows()).toBeGreaterThan(0);
      await worker.kill();
      await other.close();
      await worker.start();
      expect(await db.queryValue('SELECT count(*) FROM t')).toBe(ROWS);
      expect(await storage(HAS_TABLE)).toEqual([]);
    });

    test('damaged rows fail the read', async () => {
      const rows = await openSort();
      await storage('UPDATE quorlite_temp SET data = zeroblob(length(data))');
      async function readAll(): Promise<void> {
        while (!(await rows.next()).done);
      }
      await expect(readAll()).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
      expect(await storage(HAS_TABLE)).toEqual([]);
    });

    test('a read that does not fit is refused, and the object keeps serving', async () => {
      await db.snapshot();
      await storage('SELECT 1', 2_000_000);
      const other = db.stream(KEYS)[Symbol.asyncIterator]();
      await other.next();
      await expect(db.query(GROUPED)).rejects.toMatchObject(FULL);
      await expect(db.query(LARGE.UNION)).rejects.toMatchObject(FULL);
      await expect(db.transaction((tx) => tx.query(GROUPED))).rejects.toMatchObject(FULL);
      expect(await storage(HAS_TABLE)).toEqual([]);
      let count = 1;
      while (!(await other.next()).done) count++;
      expect(count).toBe(COUNT);
      const inMemory = 'SELECT count(*) FROM (SELECT id % 7000 AS k FROM t GROUP BY k)';
      expect(await db.queryValue(inMemory)).toBe(ROWS);
      expect((await db.execute("INSERT INTO t (body) VALUES ('x')")).rowsAffected).toBe(1);
    });
  });
});
