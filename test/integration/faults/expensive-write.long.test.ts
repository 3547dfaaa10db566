/** Statements with few steps and minutes of work, on real processes. */

import { expect, onTestFinished, test } from 'vitest';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { runHere } from '../../support/cli.ts';
import { execute } from '../../support/entries.ts';
import { EXPENSIVE } from '../../support/expensive-sql.ts';
import { writeOldDirectory } from '../../support/old-log.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

const QUERY = EXPENSIVE['one quadratic call'];
const INSERT = `INSERT INTO t ${EXPENSIVE.comparisons}`;
const REFUSED = { code: 'SQL_TIMEOUT', outcome: 'not-applied' };
const SMALL_BUDGET = { softSteps: 100, hardSteps: hardStepLimit(100) };
const SECRET = 'api-0123456789abcdef0123456789abcdef';

async function started(size: number, args: string[]): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.create(size, args);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  return cluster;
}

function clientOf(cluster: ProcessCluster, token?: string) {
  const client = patientClient(cluster.urls, { token });
  onTestFinished(() => client.close());
  return client;
}

test("a restricted token's statements time out, and the cluster restarts", async () => {
  const cluster = await started(3, ['--secret-api', SECRET, '--secret-raft', `raft-${SECRET}`]);
  const admin = clientOf(cluster, SECRET);
  await admin.execute('CREATE TABLE t (a)');
  // Every replica spends the budget of each attempt, and again when it restarts.
  if (ciOrCampaign(true, false)) await admin.settings.set(SMALL_BUDGET);
  const { token } = await admin.tokens.create('phone', {
    rights: ['edit'],
    limits: { timeMs: 500 },
  });
  const phone = clientOf(cluster, token);
  await expect(phone.execute(INSERT)).rejects.toMatchObject(REFUSED);
  for (const mode of ['concurrent', 'immediate'] as const)
    await expect(phone.transaction((tx) => tx.execute(INSERT), { mode })).rejects.toMatchObject(
      REFUSED,
    );
  await expect(phone.query(QUERY)).rejects.toMatchObject(REFUSED);
  await phone.execute('INSERT INTO t VALUES (1)');
  await cluster.stop('SIGKILL');
  await cluster.start();
  expect(await admin.query('SELECT a FROM t')).toEqual([{ a: 1 }]);
}, 240_000);

test('an operator discards such a write from a log of feature level 3', async () => {
  const cluster = await ProcessCluster.create(1, []);
  onTestFinished(() => cluster.dispose());
  const node = cluster.nodes[0]!;
  const commands = ['CREATE TABLE t (a)', 'INSERT INTO t VALUES (1)', INSERT].map((sql) =>
    execute(sql),
  );
  await writeOldDirectory(node.dataDir, { level: 3, commands }, node.url);
  node.launch();
  await eventually(async () =>
    /committed.*INSERT INTO t WITH/.test((await runHere(['statements', node.url])).stdout),
  );
  const applied = Number(
    / index (\d+)/.exec((await runHere(['cluster', 'status', node.url])).stdout)![1],
  );
  await cluster.stop('SIGKILL');

  const flags = ['--id', '1', '--nodes', cluster.nodesFlag, '--data-dir', node.dataDir];
  const recovered = await runHere([
    'cluster',
    'recover',
    ...flags,
    '--before',
    `${applied + 1}`,
    '--yes',
  ]);
  expect(recovered).toMatchObject({ code: 0 });
  await node.start();
  await eventually(async () => (await node.status())!.features!.level > 3);
  const after = clientOf(cluster);
  await after.settings.set({ slowSteps: 4000 });
  await expect(after.execute(INSERT)).rejects.toMatchObject(REFUSED);
  expect(await after.query('SELECT a FROM t')).toEqual([{ a: 1 }]);
}, 240_000);
