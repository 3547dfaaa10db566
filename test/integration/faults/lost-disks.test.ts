/** Data directories that are lost, or restored from an old copy (rules M6, D13). */
import { cpSync } from 'node:fs';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';

let cluster: ProcessCluster;
let client: Client;

beforeAll(async () => {
  cluster = await ProcessCluster.create(3);
  await cluster.start();
  client = patientClient(cluster.urls);
  await client.execute('CREATE TABLE t (n INTEGER)');
});
// Each test leaves the cluster with three voters.
beforeEach(async () => {
  cluster.printOutputOnFailure();
  await client.execute('DELETE FROM t');
});
afterAll(async () => {
  await client?.close();
  await cluster?.dispose();
});

async function write(n: number): Promise<void> {
  await client.execute('INSERT INTO t VALUES (?)', [n]);
}

async function rowsAt(node: NodeProcess): Promise<number[]> {
  const one = patientClient(node.url, { followLeader: false });
  try {
    const rows = await one.query<{ n: number }>('SELECT n FROM t ORDER BY n');
    return rows.map(({ n }) => n);
  } finally {
    await one.close();
  }
}

async function replicaOf(node: NodeProcess): Promise<string> {
  return (await eventually(() => node.status())).replica;
}

/** Waits until the cluster has three members, and the current replica of `node` is a voter. */
async function untilVoter(node: NodeProcess): Promise<void> {
  const replica = await replicaOf(node);
  await eventually(async () => {
    const { members } = (await (await cluster.leader()).status())!;
    return (
      members.length === 3 && members.some((member) => member.replica === replica && member.voter)
    );
  });
}

test('wiped nodes come back as new replicas: a follower, the leader, node 1', async () => {
  await write(0);
  const first = cluster.nodes[0]!;
  const [follower] = await cluster.followers();
  const { clusterId } = (await first.status())!;
  let n = 0;
  for (const node of [follower!, await cluster.leader(), first]) {
    const before = await replicaOf(node);
    await node.stop('SIGKILL');
    node.wipe();
    await write(++n);
    await node.start();
    expect(await replicaOf(node)).not.toBe(before);
    await untilVoter(node);
    await write(++n);
    expect(await rowsAt(node)).toEqual(Array.from({ length: n + 1 }, (_, i) => i));
  }
  for (const node of cluster.nodes) expect((await node.status())!.clusterId).toBe(clusterId);
}, 120_000);

test('a data directory restored from an old copy is rejected by a leader that knows its later state, and rejoins once wiped', async () => {
  await write(1);
  const leader = await cluster.leader();
  const [node] = await cluster.followers();
  // Copy while the node runs, as a disk backup would.
  cpSync(node!.dataDir, `${node!.dataDir}-copy`, { recursive: true });
  for (let n = 2; n <= 50; n++) await write(n);
  // The leader records a follower's acknowledged index at its next check of its peers.
  await eventually(async () => {
    const status = (await leader.status())!;
    // Only the leader has match indexes, and on a busy machine another node may have been elected.
    if (status.role !== 'leader') await client.cluster.transfer(leader.id);
    const { matchIndex } = status.members.find(({ id }) => id === node!.id)!;
    return matchIndex === status.index;
  });
  await node!.stop('SIGKILL');
  await write(51);
  node!.wipe();
  cpSync(`${node!.dataDir}-copy`, node!.dataDir, { recursive: true });

  node!.launch();
  const [said] = await node!.says(/its disk was restored from an old copy[^"]*/);
  expect(said).toContain('empty its data directory');
  // The leader logs its own line after it has notified the node.
  await leader.says(/its disk was restored from an old copy/);
  // The rejected node serves nothing meanwhile, and the others continue.
  await write(52);
  expect(node!.output).not.toMatch(/"role":"leader"/);
  await node!.stop('SIGKILL');

  node!.wipe();
  await node!.start();
  await untilVoter(node!);
  expect(await rowsAt(node!)).toEqual(Array.from({ length: 52 }, (_, i) => i + 1));
}, 120_000);

test('a removed node with an empty data directory stays out until it is added', async () => {
  const [node] = await cluster.followers();
  await client.cluster.remove(node!.id);
  await node!.stop('SIGKILL');
  node!.wipe();
  node!.launch();
  await node!.says(/was removed from the cluster: run quorlite cluster add \d=http:\S+ /);
  await write(1);
  const { members } = (await (await cluster.leader(node)).status())!;
  expect(members.map(({ id }) => id)).not.toContain(node!.id);
  await client.cluster.add({ id: node!.id, url: node!.url }, { timeoutMs: 60_000 });
  await node!.says(/^ready /m);
  expect(await rowsAt(node!)).toEqual([1]);
}, 120_000);
