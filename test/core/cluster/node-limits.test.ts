/** Tests that configured connection limits take effect. */
import { afterEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { NODE_LIMITS } from '../../../src/config/limits.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { SETTINGS } from '../../../src/state-machine/settings/settings.ts';
import { expectCode, failure } from '../../support/conformance/client-support.ts';

let node: RunningNode | null = null;
let db: Client | null = null;

async function start(limits: { readonly [name: string]: number }): Promise<Client> {
  node = await startNode({ listen: '127.0.0.1:0', storage: 'memory', log: 'silent', limits });
  db = connect(node.url);
  await db.ready();
  return db;
}

afterEach(async () => {
  await db?.close();
  await node?.shutdown();
});

const NUMBERS = 'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c) SELECT x FROM c';

test('maxClientStreams limits the row streams of a connection', async () => {
  const client = await start({ maxClientStreams: 1 });
  const first = client.stream(NUMBERS)[Symbol.asyncIterator]();
  await first.next();
  const second = client.stream(NUMBERS, [], { timeoutMs: 300 })[Symbol.asyncIterator]();
  await expectCode(second.next(), 'OVERLOADED');
  await first.return?.();
  const third = client.stream(NUMBERS)[Symbol.asyncIterator]();
  expect(await third.next()).toMatchObject({ done: false });
  await third.return?.();
});

test('maxBodyBytes also limits client messages', async () => {
  const client = await start({ maxBodyBytes: 4096 });
  const sql = 'SELECT length(?) AS n';
  expect(await client.queryOne(sql, ['x'.repeat(2000)])).toEqual({ n: 2000 });
  expect((await failure(client.query(sql, ['x'.repeat(8000)]))).code).toBe('ENTRY_TOO_LARGE');
});

test('any entry fits into a frame', () => {
  const { maxFrameBytes, maxAppendBytes, maxSnapshotQueueBytes } = NODE_LIMITS;
  expect(maxFrameBytes.min).toBeGreaterThan(SETTINGS.entryBytes.max);
  expect(maxFrameBytes.min).toBeGreaterThan(maxAppendBytes.max);
  expect(maxSnapshotQueueBytes.min).toBeGreaterThan(0);
});
