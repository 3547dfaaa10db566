/**
 * A node is suspended with SIGSTOP while clients write, so no connection closes and no peer is
 * notified. Then it resumes (rules T1, T2).
 */
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;

beforeAll(async () => {
  cluster = await ProcessCluster.create(3);
  await cluster.start();
});
beforeEach(async () => {
  cluster.printOutputOnFailure();
  client = patientClient(cluster.urls);
  await client.batch('DROP TABLE IF EXISTS t; CREATE TABLE t (n INTEGER)');
});
afterEach(async () => {
  for (const node of cluster.nodes) node.signal('SIGCONT');
  await client.close();
});
afterAll(() => cluster?.dispose());

/** A linearizable read over HTTP: the value, or the code of the error. */
async function read(url: string): Promise<number | string> {
  const response = await fetch(`${url}/v1/query`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ sql: 'SELECT max(n) FROM t', timeoutMs: 5000 }),
  });
  const body = (await response.json()) as { rows?: [[number]]; code?: string };
  return body.rows?.[0][0] ?? body.code!;
}

test('a paused follower does not disturb the cluster, and catches up', async () => {
  const [sleeper] = await cluster.followers();

  sleeper!.signal('SIGSTOP');
  for (let n = 1; n <= 20; n++) await client.execute('INSERT INTO t VALUES (?)', [n]);
  const { index } = await client.queryRaw('SELECT 1');
  sleeper!.signal('SIGCONT');

  await eventually(async () => {
    const status = await sleeper!.status();
    return status !== null && status.index >= index && status.leader !== null;
  });
  expect(await read(sleeper!.url)).toBe(20);
}, 120_000);

test('a paused leader is replaced, and serves no stale read when it resumes', async () => {
  const leader = await cluster.leader();
  await client.execute('INSERT INTO t VALUES (1)');
  const before = (await leader.status())!.term;

  leader.signal('SIGSTOP');
  // This client follows the leader, so it is connected to the unresponsive node.
  await client.execute('INSERT INTO t VALUES (2)');
  const successor = await cluster.leader(leader);
  expect(successor).not.toBe(leader);

  // These reads wait in the paused node's sockets, and are the first thing that it sees.
  const buffered = [read(leader.url), read(leader.url)];
  await client.execute('INSERT INTO t VALUES (3)');
  leader.signal('SIGCONT');
  for (const answer of await Promise.all(buffered)) {
    // An error is acceptable; the old value is not.
    if (typeof answer === 'number') expect(answer).toBe(3);
    else expect(['NOT_LEADER', 'NO_QUORUM', 'LEADER_CHANGED', 'TIMEOUT']).toContain(answer);
  }

  // It follows the current leader. On a busy machine the successor may have been replaced too.
  const status = await eventually(async () => {
    const [seen, other] = await Promise.all([leader.status(), successor.status()]);
    return seen?.leader && seen.leader === other?.leader ? seen : null;
  });
  expect(status.term).toBeGreaterThan(before);
  expect(await read(leader.url)).toBe(3);
}, 120_000);

// Last, because it turns read leases on.
test('a paused holder of a read lease serves no stale read when it resumes', async () => {
  await client.execute('INSERT INTO t VALUES (0)');
  await client.settings.set({ readLeaseMs: 1000 });
  for (const [n, holder] of [(await cluster.followers())[0]!, await cluster.leader()].entries()) {
    await eventually(async () => {
      await read(holder.url);
      const metrics = await (await fetch(`${holder.url}/metrics`)).text();
      return /^quorlite_read_lease_held\S* 1$/m.test(metrics);
    });
    holder.signal('SIGSTOP');
    await client.execute('INSERT INTO t VALUES (?)', [n + 1]);
    const buffered = read(holder.url);
    holder.signal('SIGCONT');
    expect([n + 1, 'NOT_LEADER', 'NO_QUORUM', 'LEADER_CHANGED', 'TIMEOUT']).toContain(
      await buffered,
    );
  }
}, 120_000);
