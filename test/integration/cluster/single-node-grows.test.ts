/** A single embedded node starts without the network stack, and loads it when it first dials a peer. */
import { expect, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { freePorts } from '../../support/process-cluster.ts';

test('a node without a port or peers replicates to a member that is added later', async () => {
  const [ownPort, peerPort] = await freePorts(2);
  const nodes = { 1: `http://127.0.0.1:${ownPort}`, 2: `http://127.0.0.1:${peerPort}` };
  const common = { storage: 'memory', log: 'silent' } as const;
  const first = await startNode({ ...common, id: 1, nodes: { 1: nodes[1] }, listen: false });
  const second = await startNode({ ...common, id: 2, nodes, expectExisting: true });
  try {
    await first.client.execute('CREATE TABLE t AS SELECT 1 AS n');
    await first.client.cluster.add({ id: 2, url: nodes[2], voter: false });
    expect(await second.client.query('SELECT n FROM t')).toEqual([{ n: 1 }]);
  } finally {
    await Promise.all([first.shutdown(), second.shutdown()]);
  }
}, 30_000);
