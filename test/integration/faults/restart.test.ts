/**
 * Graceful shutdown: SIGTERM transfers leadership and exits with code 0, and a rolling restart
 * fails no write.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

let cluster: ProcessCluster;
const clients: Client[] = [];

beforeAll(async () => {
  // The timeout is so long that no node campaigns by itself, so a new leader proves a transfer.
  cluster = await ProcessCluster.create(3, ['--election-ms', '10000']);
  await cluster.start();
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.close())));
afterAll(() => cluster?.dispose());

/** Waits until every node is a voter that the leader reaches, so that any of them may stop. */
async function untilAllVote(): Promise<void> {
  await eventually(async () => {
    const status = await (await cluster.leader()).status();
    const voters = status?.members.filter((one) => one.voter && one.reachable && one.matchIndex);
    return voters?.length === cluster.nodes.length;
  });
}

/**
 * Starts clients that write rows sequentially. `stop` stops them, or throws the error that one of
 * them got.
 */
function startWriters(urls: readonly string[], count: number) {
  let stopped = false;
  const acknowledged = new Set<string>();
  async function write(client: Client, name: number): Promise<void> {
    for (let n = 0; !stopped; n++) {
      await client.execute('INSERT INTO t VALUES (?)', [`${name}/${n}`]);
      acknowledged.add(`${name}/${n}`);
      // One writer never pauses, so that a write is in flight at every stage of a shutdown.
      if (name > 0) await sleep(LOAD_PAUSE_MS);
    }
  }
  const all = Array.from({ length: count }, (_, name) => {
    const client = patientClient(urls);
    clients.push(client);
    return write(client, name);
  });
  const done = Promise.all(all);
  done.catch(() => {});
  return {
    acknowledged,
    async stop(): Promise<void> {
      stopped = true;
      await done;
    },
  };
}

test('a leader transfers leadership on SIGTERM', async () => {
  const { nodes } = cluster;
  await untilAllVote();
  const leader = await cluster.leader();
  const others = nodes.filter((node) => node !== leader);
  const { term } = (await leader.status())!;
  expect(await leader.stop('SIGTERM')).toBe(0);
  expect(leader.output).toMatch(/transferring leadership/);
  const seen = await eventually(async () => {
    const status = await others[0]!.status();
    return status?.leader !== null && status?.leader !== leader.id ? status : null;
  });
  // Exactly one term later: the successor received TimeoutNow, and no election timeout elapsed.
  expect(seen.term).toBe(term + 1);
  await leader.start();
}, 300_000);

test('a rolling restart fails no write and loses none', async () => {
  const { nodes, urls } = cluster;
  const reader = patientClient(urls);
  clients.push(reader);
  await reader.execute('CREATE TABLE t (name TEXT)');
  const writers = startWriters(urls, 3);
  async function untilMoreAcknowledged(): Promise<void> {
    const before = writers.acknowledged.size;
    await eventually(() => writers.acknowledged.size >= before + 20);
  }
  for (const node of nodes) {
    await untilAllVote();
    await untilMoreAcknowledged();
    expect(await node.stop('SIGTERM'), node.output).toBe(0);
    await untilMoreAcknowledged();
    await node.start();
  }
  await writers.stop();
  const rows = await reader.query<{ name: string }>('SELECT name FROM t');
  expect(rows.map(({ name }) => name).sort()).toEqual([...writers.acknowledged].sort());
}, 300_000);
