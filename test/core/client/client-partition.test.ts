/** Tests a client that still reaches its node after that node has lost its peers. */
import { expect, test } from 'vitest';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';

test('a write at a partitioned leader reaches the majority once, within its timeout', async () => {
  const nodes = new ServedCluster('partitioned leader');
  const { world } = nodes;
  const leader = nodes.elect().id;
  const others = [1, 2, 3].filter((id) => id !== leader);
  const client = nodes.connect([leader, ...others]);
  await drive(world, client.execute('CREATE TABLE t (a)'));
  for (const id of others) {
    world.network.cut(`n${id}`, `n${leader}`);
    world.network.cut(`n${leader}`, `n${id}`);
  }
  await drive(world, client.execute('INSERT INTO t VALUES (1)'));
  const majority = nodes.embedded(others[0]!);
  expect(await drive(world, majority.queryColumn('SELECT a FROM t'))).toEqual([1]);
});
