/** The soak's record of client calls, which is all that explains a failed round. */
import { expect, test } from 'vitest';
import { CallRecord } from '../../support/call-record.ts';
import { runningCluster } from '../../support/running-cluster.ts';

test('it records the calls to the catalog and to other databases, with their names', async () => {
  const { cluster } = runningCluster('call record');
  const record = new CallRecord();
  const db = record.watch(cluster.embedded(cluster.leader()!.id), 'operator');

  await db.databases.create('acme');
  await db.database('acme').counter('visits').add(2);
  await expect(db.database('gone').query('SELECT 1')).rejects.toMatchObject({ code: 'NOT_FOUND' });

  expect(record.text().trimEnd().split('\n')).toEqual([
    expect.stringContaining("operator databases: create [ 'acme' ] -> {"),
    expect.stringContaining('operator database(acme) counter(visits): add [ 2 ] -> { value: 2'),
    expect.stringContaining("operator database(gone): query [ 'SELECT 1' ] -> { code: 'NOT_FOUND'"),
  ]);
});
