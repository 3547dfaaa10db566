/** A client of the newest release in a named database of a current cluster. */
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { followerOf, serveDatabase } from '../../support/database-clients.ts';
import { NEWEST_RELEASE, releasedClient, releasedPackage } from '../../support/released.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import { clientRuntime } from '../../support/virtual-clients.ts';
import { urlOf } from '../../support/virtual-cluster.ts';

const CONFIG = { storage: 'memory', listen: '127.0.0.1:0', log: 'error' } as const;
const INSERT = 'INSERT INTO t VALUES (?)';
const ALL = 'SELECT v FROM t';

test("it stays in the database of a follower's URL", { timeout: 600_000 }, async () => {
  await releasedPackage(NEWEST_RELEASE);
  const { cluster, pass } = runningCluster('released client');
  const main = cluster.embedded(1);
  await main.execute('CREATE TABLE t (v)');
  await main.databases.fork('main', 'acme');
  serveDatabase(cluster, 'acme');
  const runtime = clientRuntime(cluster.world.createProcess('old'));
  const old = await releasedClient(
    NEWEST_RELEASE,
    [`${urlOf(followerOf(cluster))}/databases/acme`],
    {
      runtime,
    },
  );
  await old.execute(INSERT, [1]);
  await pass(2000);
  await old.execute(INSERT, [2]);
  await old.close();
  expect(await main.database('acme').queryColumn(ALL)).toEqual([1, 2]);
  expect(await main.query(ALL)).toEqual([]);
});

test('it writes to a protected database, but cannot delete or replace it', {
  timeout: 600_000,
}, async () => {
  const { connect } = await releasedPackage(NEWEST_RELEASE);
  const node = await startNode(CONFIG);
  onTestFinished(() => node.shutdown());
  await node.client.execute('CREATE TABLE t (v)');
  await node.client.databases.fork('main', 'acme');
  await node.client.databases.protect('acme');
  const old = connect(`${node.url}/databases/acme`);
  onTestFinished(() => old.close());
  const seed: Uint8Array[] = [];
  for await (const chunk of old.export()) seed.push(new Uint8Array(chunk));
  await old.execute(INSERT, [1]);
  const replacing = old.import(Buffer.concat(seed), { pages: true, existing: 'replace' });
  await expect(replacing).rejects.toMatchObject({ code: 'FORBIDDEN' });
  await expect(old.databases.delete('acme')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  expect(await old.queryColumn(ALL)).toEqual([1]);
});
