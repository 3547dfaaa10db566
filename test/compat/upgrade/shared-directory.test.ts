/** Processes of the newest release and of this one on one data directory, as during a rolling reload. */
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { scratchDirectory } from '../../support/driver-process.ts';
import { NEWEST_RELEASE, releasedPackage } from '../../support/released.ts';

test('a new process waits for an old owner to exit, and an old process joins a new owner', async () => {
  const released = await releasedPackage(NEWEST_RELEASE);
  const options = {
    dataDir: scratchDirectory(),
    multiProcess: true,
    reuse: false,
    log: 'silent',
  } as const;
  const oldOwner = await released.startNode(options);
  await oldOwner.client.execute('CREATE TABLE t (a)');
  const starting = startNode(options);
  await oldOwner.client.execute('INSERT INTO t VALUES (1)');
  await oldOwner.shutdown();
  const owner = await starting;
  onTestFinished(() => owner.shutdown());
  const oldGuest = await released.startNode(options);
  onTestFinished(() => oldGuest.shutdown());
  await oldGuest.client.execute('INSERT INTO t VALUES (2)');
  expect(await owner.client.queryColumn('SELECT a FROM t')).toEqual([1, 2]);
});
