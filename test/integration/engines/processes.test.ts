/** Runs the process suites on the sql.js engine, and checks that engines cannot be mixed. */
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { sqljs } from '../../../src/exports/sqljs.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { suitesOn } from '../../support/engine.ts';
import { ProcessCluster } from '../../support/process-cluster.ts';
import { proves } from '../../support/proves.ts';

// In CI, cluster.test.ts runs the client suite on this engine, in virtual time.
await suitesOn(
  'sqljs',
  loadSqljsEngine,
  ciOrCampaign(
    [],
    ['test/integration/cluster/client.test.ts', 'test/integration/faults/kill.test.ts'],
  ),
);

describe('a cluster on sqljs', proves('The sql.js engine', 'Node.js'), () => {
  let cluster: ProcessCluster | null = null;
  afterEach(async () => {
    await cluster?.dispose();
    cluster = null;
  });

  test('reports its engine, and rejects a node on the default engine', async () => {
    cluster = await ProcessCluster.create(1);
    await cluster.start();
    const [one] = cluster.nodes;
    const version = await (await fetch(`${one!.url}/v1/version`)).json();
    expect(version).toMatchObject({ engine: expect.stringMatching(/^sqljs\/3\.54\.1\/43bbcdd4/) });
    const folder = join(cluster.directory, 'other');
    const nodes = `1=${one!.url},2=http://127.0.0.1:1`;
    const args = ['--id', '2', '--nodes', nodes, '--data-dir', folder, '--listen', '127.0.0.1:0'];
    const other = cluster.guest(2, '', folder, args);
    other.launch({ args: ['--engine', 'sqlite'] });
    const refusal =
      /ENGINE_MISMATCH: node (1|2) runs sqlite\/[\w.]+\/\w+ and sqlite\/3\.54\.1\/\w+, but this node runs \w+\/[\w.]+\/\w+: use the same engine on all nodes/;
    await Promise.race([other.says(refusal), one!.says(refusal)]);
    await other.stop();
  });

  test('a data directory written by another engine is rejected at startup', async () => {
    cluster = await ProcessCluster.create(1);
    const dataDir = cluster.nodes[0]!.dataDir;
    const node = await startNode({ dataDir, engine: sqljs, log: 'silent' });
    await node.client.execute('CREATE TABLE t (a)');
    await node.shutdown();
    const again = await startNode({ dataDir, engine: 'sqljs', log: 'silent' });
    expect(await again.client.query('SELECT count(*) AS n FROM t')).toEqual([{ n: 0 }]);
    await again.shutdown();
    await expect(startNode({ dataDir, log: 'silent' })).rejects.toMatchObject({
      code: 'ENGINE_MISMATCH',
    });
  });
});
