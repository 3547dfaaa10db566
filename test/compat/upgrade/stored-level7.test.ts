/** What only release 0.7 and later store: D1's dialect, search in views, table rebuilds, and every form of transaction. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { ensureBuilt } from '../../support/build.ts';
import { unpack } from '../../support/stored-archives.ts';
import { expectRows, restoreBackup, startOn, startProcessesOn } from './stored-data.ts';

let unpacked: string;
let folder: string;

vi.setConfig({ testTimeout: 180_000 });

beforeAll(() => {
  ensureBuilt();
  unpacked = unpack('7ba2ab57');
  folder = join(unpacked, 'level7');
});

afterAll(() => rmSync(unpacked, { recursive: true, force: true }));

async function expectData(client: Client): Promise<void> {
  const { queries, results } = JSON.parse(readFileSync(join(folder, 'expected.json'), 'utf8'));
  for (const [at, sql] of queries.entries()) await expectRows(client, { [sql]: results[at] });
  // The unfinished rebuild still protects the row that was written after its copy.
  await expect(client.execute('DROP TABLE half')).rejects.toMatchObject({ outcome: 'not-applied' });
}

test('three killed nodes replay their logs', async () => {
  const [client] = await startProcessesOn(['1', '2', '3'].map((id) => join(folder, 'cluster', id)));
  await expectData(client);
});

test('their backup replays to the hash that the release recorded', async () => {
  const [client] = await startOn(restoreBackup(folder, 20));
  await expectData(client);
});
