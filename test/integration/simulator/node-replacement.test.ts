/** What nodes report while one of them is replaced, in virtual time (rule M16). */
import { expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import { founded, others } from '../../support/cluster-setup.ts';
import type { VirtualCluster } from '../../support/virtual-cluster.ts';

function wipe(cluster: VirtualCluster, id: number): void {
  const { process } = cluster.member(id);
  process.kill();
  process.disk.wipe();
  process.restart();
  cluster.opened(id);
}

/** Each tells an operator that the new replica of node `id` votes. */
const SIGNALS: Record<string, (cluster: VirtualCluster, id: number) => boolean> = {
  'any status': (cluster, id) => {
    const own = cluster.status(id).replica;
    return cluster.alive.some(({ service }) =>
      service.status().members.some(({ replica, voter }) => replica === own && voter),
    );
  },
  'its readiness': (cluster, id) => cluster.opened(id).service.readiness().ok,
};

test.each(
  Object.keys(SIGNALS).flatMap((signal) => [
    [signal, 'leader'],
    [signal, 'follower'],
  ]),
)('as soon as %s shows a replacement as complete, the %s may lose its disk', (signal, next) => {
  const cluster = founded(1);
  const leader = cluster.leader()!.id;
  const [first, second] = others(cluster, leader) as [number, number];
  cluster.world.network.setAllPaths({ latencyMs: [40, 40] });
  wipe(cluster, first);
  cluster.until(() => SIGNALS[signal]!(cluster, first), 20_000, 'the node does not vote');
  const lost = next === 'leader' ? leader : second;
  // What it has sent is lost too.
  cluster.world.network.isolate(`n${lost}`);
  cluster.member(lost).process.kill();
  cluster.execute(first, 'INSERT INTO t VALUES (1, 1)');
});

test('the status and the metrics count the vote of the lost replica until the change is complete', () => {
  const cluster = founded(2);
  const leader = cluster.leader()!;
  const [first] = others(cluster, leader.id) as [number];
  const lost = cluster.status(first).replica;
  cluster.world.network.setAllPaths({ latencyMs: [40, 40] });
  wipe(cluster, first);
  const { replica } = leader.service.inside as Node;
  cluster.until(() => replica.raft.membership.outgoing.length > 0, 20_000, 'no joint membership');
  const both = leader.service.status().members.filter(({ id }) => id === first);
  expect(both.filter(({ voter }) => voter).map((one) => one.replica)).toEqual([lost]);
  const metric = (name: string) =>
    leader.service.metrics().find((one) => one.name === `quorlite_raft_${name}`)!.value;
  expect(['voters', 'voters_reachable', 'learners'].map(metric)).toEqual([3, 2, 1]);
});

test('a node that joins through a slow snapshot logs no failure', () => {
  const logged: string[] = [];
  const cluster = founded(3, { checkpoint: { bytes: 64 * 1024, ms: 60_000, backlogBytes: 1 } });
  const leader = cluster.leader()!.id;
  const [first] = others(cluster, leader) as [number];
  cluster.member(first).process.kill();
  cluster.world.run(3000);
  for (let id = 0; id < 10; id++)
    cluster.execute(leader, 'INSERT INTO t VALUES (?, randomblob(100000))', [id]);
  // The leader compacts its log at a later checkpoint.
  for (let id = 10; id < 40; id++) {
    cluster.execute(leader, 'INSERT INTO t VALUES (?, length(?))', [id, 'x'.repeat(50_000)]);
    cluster.world.run(500);
  }
  cluster.world.network.setAllPaths({ bytesPerMs: 50 });
  wipe(cluster, first);
  const { service } = cluster.opened(first);
  const { logger } = (service.inside as Node).options;
  const { info, warn } = logger;
  logger.info = (event) => void (event === 'not joined yet' && logged.push(event));
  logger.warn = (event) => void logged.push(event);
  cluster.until(() => service.readiness().ok, 60_000, 'the node does not join');
  Object.assign(logger, { info, warn });
  const received = service.metrics().find(({ name }) => /snapshot_received_bytes/.test(name));
  expect(received!.value).toBeGreaterThan(1_000_000);
  expect(logged).toEqual([]);
});
