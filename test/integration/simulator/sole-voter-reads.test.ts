/** Linearizable reads that a sole voter runs without an iteration of its loop (rule L8), in virtual time. */

import { expect, test, vi } from 'vitest';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import type { QueryRequest } from '../../../src/node/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';

const COUNT = 'SELECT count(*) FROM t';

/** Returns a leader that has just completed a read round. Its time stands still. */
async function afterRound(size: number) {
  const cluster = new ServedCluster(1, { size });
  const { world } = cluster;
  const { service, process } = cluster.opened(cluster.elect().id);
  const { replica } = service.inside as Node;
  const client = createEmbeddedClient(service, { platform: process.platform, mayReadNow: true });
  await drive(world, client.batch('CREATE TABLE t (v); INSERT INTO t VALUES (1)'));
  world.run(2000);
  const now = vi.spyOn(replica.reads.deps, 'now').mockReturnValue(0);

  /** Returns an array that receives the rows or the error code. */
  function read(options: Partial<QueryRequest> = {}): unknown[] {
    const results: unknown[] = [];
    service.query(
      { sql: COUNT, consistency: 'linearizable', timeoutMs: 1000, mayRunNow: true, ...options },
      (error, result) => results.push(error?.code ?? result!.rows[0]![0]),
    );
    return results;
  }

  await drive(world, client.query(COUNT));
  return { world, replica, client, now, read };
}

test('a loop of reads takes no round until it must yield to the event loop', async () => {
  const { world, replica, client, now, read } = await afterRound(1);
  const rounds = vi.spyOn(replica.raft, 'readIndex');
  expect(read()).toEqual([1]);
  for (let i = 0; i < 100; i++)
    expect(await client.queryRaw(COUNT)).toMatchObject({ rows: [[1]], lagMs: 0 });
  expect(rounds).toHaveBeenCalledTimes(0);

  now.mockReturnValue(1);
  const late = read();
  expect(late).toEqual([]);
  world.runUntil(() => late.length > 0, 100);
  expect(read()).toEqual([1]);
  expect(rounds).toHaveBeenCalledTimes(1);
});

test('a leader with other voters always takes a round', async () => {
  const { read } = await afterRound(3);
  expect(read()).toEqual([]);
});

test('a read does not delay a pending write, and sees it afterwards', async () => {
  const { world, client, read } = await afterRound(1);
  const write = client.execute('INSERT INTO t VALUES (2)');
  expect(read()).toEqual([]);
  await drive(world, write);
  expect(await drive(world, client.queryValue(COUNT))).toBe(2);
});

test('a read waits for a committed entry whose caller has left', async () => {
  const { world, replica, client, read } = await afterRound(1);
  replica.awaitCheckpoint();
  const abort = new AbortController();
  const write = client.execute('INSERT INTO t VALUES (2)', [], { signal: abort.signal });
  world.runUntil(() => replica.applyBacklog > 0, 1000);
  abort.abort();
  await expect(write).rejects.toMatchObject({ outcome: 'unknown' });
  const results = read();
  replica.throttleApplying(0);
  world.runUntil(() => results.length > 0, 1000);
  expect(results).toEqual([2]);
});

test('minIndex and history are still checked', async () => {
  const { read } = await afterRound(1);
  expect(read({ history: 'another' })).toEqual(['CLUSTER_MISMATCH']);
  expect(read({ minIndex: 1000 })).toEqual([]);
});

test('a read can be aborted in the tick of its call', async () => {
  const { client } = await afterRound(1);
  const abort = new AbortController();
  const rows = client.query(COUNT, [], { signal: abort.signal });
  abort.abort();
  await expect(rows).rejects.toMatchObject({ code: 'ABORTED' });
});

test('a failed node refuses reads', async () => {
  const { replica, read } = await afterRound(1);
  replica.fail(new Error('the disk is gone'));
  expect(read()).toEqual(['STORAGE_FAILED']);
});
