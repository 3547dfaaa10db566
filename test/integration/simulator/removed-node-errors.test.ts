/** The errors of a client whose URLs include a node that was removed from the cluster. */
import { expect, test } from 'vitest';
import { others } from '../../support/cluster-setup.ts';
import { failure } from '../../support/conformance/client-support.ts';
import { runningCluster } from '../../support/running-cluster.ts';

test('a client that still lists a removed node reports a missing majority', async () => {
  const { cluster, pass } = runningCluster('removed');
  const leader = cluster.leader()!.id;
  const [removed, lost] = others(cluster, leader) as [number, number];
  const db = cluster.connect([removed, leader]);
  await db.execute('CREATE TABLE t (v)');
  await cluster.embedded(leader).cluster.remove(removed);
  await pass(1000);
  cluster.member(lost).process.kill();
  await pass(5000);
  const errors = [];
  for (const timeoutMs of [500, 10_000]) {
    errors.push(await failure(db.query('SELECT 1', [], { timeoutMs })));
    errors.push(await failure(db.execute('DELETE FROM t', [], { timeoutMs })));
    errors.push(
      await failure(cluster.connect([removed, leader]).execute('DELETE FROM t', [], { timeoutMs })),
    );
  }
  expect(errors.map(({ code }) => code)).toEqual(errors.map(() => 'NO_QUORUM'));
  const ofRemoved = await failure(
    cluster.connect([removed], { followLeader: false }).query('SELECT 1'),
  );
  expect(ofRemoved.message).toContain('removed from the cluster');
});
