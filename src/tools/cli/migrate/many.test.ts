import { expect, test } from 'vitest';
import { QuorliteError } from '../../../util/error.ts';
import { comparerOf } from './compare.ts';
import { migrateMany } from './many.ts';
import type { Cluster } from './rehearse.ts';

test('a database is tried again if the read of its history outlasts a short attempt', async () => {
  let reads = 0;
  const database = {
    async queryRaw() {
      if (++reads === 1) throw new QuorliteError('SQL_TIMEOUT', 'the statement did not finish');
      return { rows: [], columns: [] };
    },
    async close() {},
  };
  let summary: unknown;
  const cluster = {
    client: { databases: { list: async () => [{ name: 'u-1' }] }, database: () => database },
    output: { json: true, result: (result: unknown) => (summary = result) },
    calls: {},
  } as unknown as Cluster;
  const options = { timeoutMs: 60_000, signal: new AbortController().signal };
  await migrateMany(cluster, {
    prefix: 'u-',
    compare: comparerOf({ own: [], ledger: null }, {}),
    concurrency: 1,
    isRehearsal: false,
    options,
  });
  expect(summary).toMatchObject({ upToDate: 1, failed: [] });
  expect(reads).toBe(2);
});
