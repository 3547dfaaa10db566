/** Large results, batches and statements through `d1(binding)` with default options, under the strict profile. */
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { ciOrCampaign } from '../../support/campaign.ts';
import { patientClient } from '../../support/process-cluster.ts';
import { MISSING_WORKERD, strictProfile, WorkerdProcess } from '../../support/workerd-kit.ts';
import type { LargeCall } from '../d1-sizes-worker.ts';

const INSERT = 'INSERT INTO t (text) VALUES (?)';
const ALL = 'SELECT * FROM t';
/** 10.8 MB. */
const MAILS = { length: 900_000, times: 12 };

type Call = (
  method: LargeCall['method'],
  sql: string,
  rest?: Partial<LargeCall>,
) => Promise<object>;

let worker: WorkerdProcess;

async function database(name?: string): Promise<Call> {
  const call: Call = (method, sql, rest) => worker.post('/call', { name, method, sql, ...rest });
  await call('exec', 'CREATE TABLE t (id INTEGER PRIMARY KEY, n, text)');
  return call;
}

function failure(code: string): object {
  return { error: expect.stringContaining(code) };
}

function concurrently(length: number, call: () => Promise<object>): Promise<object[]> {
  return Promise.all(Array.from({ length }, call));
}

describe.skipIf(MISSING_WORKERD !== '')(
  `d1(binding) ${MISSING_WORKERD}`,
  { timeout: 180_000 },
  () => {
    beforeAll(async () => {
      worker = await WorkerdProcess.create({
        entry: 'test/runtimes/d1-sizes-worker.ts',
        variables: () => ({ QUORLITE_LOG: 'silent' }),
      });
      await worker.start();
    });
    afterEach(async () => {
      expect((await strictProfile(worker)).resets).toMatchObject({ cpu: 0, memory: 0 });
    });
    afterAll(() => worker.destroy());

    test('returns results of 10.8 MB, also concurrently, and refuses larger ones', async () => {
      const call = await database('results');
      const whole = { count: MAILS.times };
      await call('batch', INSERT, MAILS);
      for (const result of await concurrently(12, () => call('all', ALL)))
        expect(result).toMatchObject(whole);
      expect(
        await call('raw', 'SELECT CAST(text AS BLOB) FROM t', { inSession: true }),
      ).toMatchObject(whole);
      expect(await call('batch', `${ALL} LIMIT 2`, { times: 6 })).toMatchObject(whole);
      expect(await call('batch', ALL, { last: 'DELETE FROM t WHERE 0' })).toMatchObject(whole);
      expect(await call('all', 'UPDATE t SET n = 1 RETURNING *')).toMatchObject(whole);
      expect(await call('all', `${ALL}, t AS u`)).toMatchObject(failure('RESULT_TOO_LARGE'));
      expect(
        await call('first', `${ALL}, t AS u LIMIT ? OFFSET 1`, { params: [99] }),
      ).toMatchObject({ first: 2 });
    });

    test('applies batches and scripts of 10.8 MB atomically and once, also concurrently', async () => {
      const call = await database('batches');
      const last = 'INSERT INTO t (id) VALUES (1)';
      expect(await call('batch', INSERT, { ...MAILS, last })).toMatchObject(
        failure('SQLITE_CONSTRAINT'),
      );
      expect(await call('batch', INSERT, { ...MAILS, times: 15 })).toMatchObject(
        failure('ENTRY_TOO_LARGE'),
      );
      for (const result of await concurrently(4, () => call('batch', INSERT, MAILS)))
        expect(result).toMatchObject({ changes: MAILS.times });
      const small = ciOrCampaign({ length: 1050, times: 10_000 }, { length: 74, times: 100_000 });
      expect(await call('batch', INSERT, small)).toMatchObject({ changes: small.times });
      expect(await call('exec', INSERT, small)).toMatchObject({ count: small.times });
      expect(await call('first', 'SELECT count(*) AS id FROM t')).toMatchObject({
        first: 4 * MAILS.times + 2 * small.times,
      });
    });

    test('sends a batch of 50 reads in few requests', async () => {
      const call = await database('reads');
      expect(await call('batch', 'SELECT ?', { params: [1], times: 50 })).toMatchObject({
        count: 50,
        subrequests: expect.toSatisfy((count: number) => count <= 4),
      });
    });

    test('sorts, updates, indexes and deletes 500,000 rows', async ({ onTestFinished }) => {
      const call = await database();
      const rows = 500_000;
      const fill = `WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c LIMIT ${rows})
      INSERT INTO t SELECT i, i, format('%036d', i) FROM c`;
      expect(await call('exec', fill)).toMatchObject({ count: 1 });
      expect(await call('first', 'SELECT count(DISTINCT text) AS id FROM t')).toMatchObject({
        first: rows,
      });
      expect(await call('first', `${ALL} ORDER BY text DESC`)).toMatchObject({ first: rows });
      expect(await call('raw', `${ALL} LIMIT 200000`)).toMatchObject({ count: 200_000 });
      expect(await call('all', 'UPDATE t SET n = n + 1')).toMatchObject({ changes: rows });
      const client = patientClient(worker.url, { followLeader: false });
      onTestFinished(() => client.close());
      await client.migrate([{ id: 1, name: 'index', sql: 'CREATE INDEX by_n ON t (n)' }]);
      expect(await call('all', "DELETE FROM t WHERE text LIKE '%7'")).toMatchObject({
        changes: rows / 10,
      });
    });
  },
);
