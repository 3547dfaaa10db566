/** `connectSql` behaves like `connect` with empty writes, truncated responses and invalid targets. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startNode } from '../../runtime/node/start-node.ts';
import { connect } from '../../runtime/servers/connect.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import { connectSql } from './sql-client.ts';

let node: RunningNode;

beforeAll(async () => {
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
  await node.client.execute('CREATE TABLE t (v)');
});
afterAll(() => node.shutdown());

test('an empty transaction has no results, and still checks its lock', async () => {
  const lock = await node.client.lock('job');
  await lock.release();
  for (const db of [node.client, connectSql(node.url)]) {
    expect(await db.txn([])).toEqual([]);
    await expect(db.txn([], { lock })).rejects.toMatchObject({ code: 'LOCK_LOST' });
  }
});

test('an empty script has no results', async () => {
  for (const db of [node.client, connectSql(node.url)])
    expect((await db.batch('')).results).toEqual([]);
});

test('a truncated response is retried, and its write is applied once', async () => {
  let posts = 0;
  const db = connectSql(node.url, {
    async fetch(url, init) {
      const response = await fetch(url, init);
      if (init?.method !== 'POST' || ++posts % 2 === 0) return response;
      return new Response((await response.text()).slice(0, -3), response);
    },
  });
  await db.execute('INSERT INTO t VALUES (1)');
  expect(await db.queryColumn('SELECT v FROM t')).toEqual([1]);
  await expect(db.execute('nonsense')).rejects.toMatchObject({ code: 'SQL_ERROR' });
  expect(posts).toBe(6);
});

test('a write leaves a node that has frozen, and is applied once', async () => {
  const frozen = `${node.url}/frozen`;
  const db = connectSql([frozen, node.url], {
    async fetch(url, init) {
      const response = await fetch(String(url).replace(frozen, node.url), init);
      return String(url).startsWith(frozen) ? new Promise(() => {}) : response;
    },
  });
  await db.execute('INSERT INTO t VALUES (2)', [], { timeoutMs: 20_000 });
  expect(await db.queryColumn('SELECT v FROM t WHERE v = 2')).toEqual([2]);
}, 30_000);

test.each([
  ['an unset variable', undefined],
  ['a binding', { idFromName() {} }],
  ['a function that returns a stub', () => ({ fetch })],
])('%s in place of URLs is BAD_REQUEST', (_, target) => {
  for (const open of [connect, connectSql])
    expect(() => open(target as never)).toThrow(expect.objectContaining({ code: 'BAD_REQUEST' }));
});
