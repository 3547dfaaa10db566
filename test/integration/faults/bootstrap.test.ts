/**
 * Bootstrap of a cluster of real processes: in any start order, with crashes, and never twice (rule
 * M14).
 */
import { afterEach, expect, test } from 'vitest';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';

let cluster: ProcessCluster;

afterEach(() => cluster?.dispose());

/** Waits until a node that cannot serve yet gives a reason like `pattern`, and returns it. */
function waits(node: NodeProcess, pattern: RegExp): Promise<string> {
  return eventually(async () => {
    try {
      const response = await fetch(`${node.url}/readyz`);
      const { reasons } = (await response.json()) as { reasons?: readonly string[] };
      return reasons?.find((reason) => pattern.test(reason));
    } catch {
      return null;
    }
  });
}

/** Expects all nodes to be voters of one cluster that accepts writes. */
async function expectOneCluster(): Promise<string> {
  const client = patientClient(cluster.urls);
  await client.execute('CREATE TABLE IF NOT EXISTS t (n)');
  await client.close();
  const ids = new Set<string>();
  for (const node of cluster.nodes) {
    const status = await eventually(async () => {
      const seen = await node.status();
      return seen?.members.length === cluster.nodes.length ? seen : null;
    });
    expect(status.members.every(({ voter }) => voter)).toBe(true);
    ids.add(status.clusterId);
  }
  expect(ids.size).toBe(1);
  return [...ids][0]!;
}

test('node 1 reports which nodes it waits for, and completes the bootstrap after a crash', async () => {
  cluster = await ProcessCluster.create(3);
  const [one, two, three] = cluster.nodes;
  one!.launch();
  const reason = await waits(one!, /^waiting for node 2, 3 to bootstrap the cluster/);
  expect(reason).not.toContain('--bootstrap-with');
  two!.launch();
  await waits(one!, /^waiting for node 3 to bootstrap the cluster/);
  await one!.stop('SIGKILL');
  three!.launch();
  one!.launch();
  // Kill it as soon as it has decided, ideally before any peer knows.
  await one!.says(/bootstrapping cluster/);
  await one!.stop('SIGKILL');
  one!.launch();
  const id = await expectOneCluster();

  // Bootstrap happens once: a node that starts later joins, even node 1 with an empty data
  // directory.
  await one!.stop('SIGKILL');
  one!.wipe();
  one!.launch();
  await eventually(async () => {
    const status = await one!.status();
    return status?.clusterId === id && status.members.length === 3;
  });
  expect(await expectOneCluster()).toBe(id);
}, 120_000);

test('a node with --expect-existing never bootstraps', async () => {
  cluster = await ProcessCluster.create(1);
  const [node] = cluster.nodes;
  node!.launch({ args: ['--expect-existing'] });
  await waits(node!, /^waiting for a member of an existing cluster to respond$/);
  expect(node!.output).not.toMatch(/bootstrapping/);
}, 120_000);
