/** New clusters bind whole numbers as REAL, and existing ones as INTEGER until the setting is changed. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { writeOldDirectory } from '../../../../test/support/old-log.ts';
import { connectSql } from '../../../client/remote/sql-client.ts';
import type { ClusterStatus } from '../../../node/contract.ts';
import { startNode } from '../../../runtime/node/start-node.ts';
import { connect } from '../../../runtime/servers/connect.ts';
import type { RunningNode } from '../../../runtime/servers/running-node.ts';
import type { AnyClient } from './connection.ts';
import { d1 } from './d1/d1.ts';
import { PrismaQuorlite } from './prisma/adapter.ts';

const DIVIDE = 'SELECT 1999 / ? AS n';

async function start(config: Parameters<typeof startNode>[0]): Promise<RunningNode> {
  const node = await startNode({ listen: '127.0.0.1:0', log: 'silent', ...config });
  onTestFinished(() => node.shutdown());
  return node;
}

/** The distinct results of 1999 / 100 through both adapters. */
async function quotients(client: AnyClient): Promise<unknown[]> {
  const DB = d1(client);
  const prisma = await new PrismaQuorlite(client).connect();
  const query = { sql: DIVIDE, args: [100], argTypes: [{ scalarType: 'float' }] };
  const results = [
    await DB.prepare(DIVIDE).bind(100).first('n'),
    await DB.withSession().prepare(DIVIDE).bind(100).first('n'),
    (await DB.batch<{ n: number }>([DB.prepare('SELECT 1'), DB.prepare(DIVIDE).bind(100)]))[1]!
      .results[0]!.n,
    (await prisma.queryRaw(query)).rows[0]![0],
  ];
  if (client.begin) {
    const tx = await prisma.startTransaction();
    results.push((await tx.queryRaw(query)).rows[0]![0]);
    await tx.rollback();
  }
  return [...new Set(results)];
}

test('a new cluster binds REAL, and each client reads the setting once', async () => {
  const node = await start({ storage: 'memory' });
  expect(await quotients(node.client)).toEqual([19.99]);
  const client = connectSql(node.url);
  const status = vi.spyOn(client, 'status');
  expect(await quotients(client)).toEqual([19.99]);
  expect(status).toHaveBeenCalledOnce();
  const remote = connect(node.url);
  onTestFinished(() => remote.close());
  expect(await remote.settings.get()).toMatchObject({ numberBinding: 1 });
});

test('an upgraded cluster binds INTEGER until the setting is changed', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'quorlite-binding-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
  await writeOldDirectory(dataDir, { level: 2 });
  const node = await start({ dataDir });
  await expect
    .poll(() => node.service.status().features?.level, { timeout: 20_000 })
    .toBeGreaterThan(2);
  expect(await quotients(node.client)).toEqual([19]);
  expect(await node.client.settings.set({ numberBinding: 1 })).toMatchObject({ numberBinding: 1 });
  expect(await quotients(connectSql(node.url))).toEqual([19.99]);
});

test.each<[string, Partial<ClusterStatus>, number]>([
  ['has not bootstrapped', { numbers: null }, 19.99],
  ['is still catching up', { numbers: 'integer', waiting: 'catching up' }, 19.99],
])('binding is correct with a node that %s', async (_, first, expected) => {
  const { client } = await start({ storage: 'memory' });
  await client.ready();
  const status = vi
    .fn(client.status)
    .mockResolvedValueOnce({ ...(await client.status()), ...first });
  expect(await quotients({ ...client, status })).toEqual([expected]);
});
