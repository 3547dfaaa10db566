/** Checks that a cluster of an earlier release holds many databases once it is upgraded. */
import { expect } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { ProcessCluster } from '../../support/process-cluster.ts';

/**
 * Creates `created`, forks `main` to `forked`, and kills and restarts all nodes. The checkpoint between the two follows one
 * without page tables, and the fork is replayed from the log.
 */
export async function expectDatabasesKept(cluster: ProcessCluster, client: Client): Promise<void> {
  const names = ['created', 'forked', 'main'];
  await client.databases.create('created');
  await client.snapshot();
  await client.databases.fork('main', 'forked');
  for (const name of names)
    await client.database(name).execute(`CREATE TABLE own AS SELECT '${name}' AS name`);
  await cluster.stop('SIGKILL');
  await cluster.start();
  expect((await client.databases.list()).map(({ name }) => name)).toEqual(names);
  for (const name of names)
    expect(await client.database(name).query('SELECT * FROM own')).toEqual([{ name }]);
  const tables = await client.database('created').queryColumn('SELECT name FROM sqlite_schema');
  expect(tables).toEqual(['own']);
}
