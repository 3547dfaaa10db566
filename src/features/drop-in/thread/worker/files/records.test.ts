import { expect, onTestFinished, test, vi } from 'vitest';
import { freePorts } from '../../../../../../test/support/process-cluster.ts';
import { type InternalDatabases, UPDATE_FILE } from '../../../../../client/modules/databases.ts';
import { startNode } from '../../../../../runtime/node/start-node.ts';
import { DeclaredFiles } from '../../../declared-files.ts';
import { DatabaseNames } from '../../../names.ts';
import type { Host } from '../host.ts';
import { Provisioner } from '../provision.ts';
import { Application } from './application.ts';
import { Locator, mirroredFileOf } from './locator.ts';
import { FileRecords } from './records.ts';

test('only a first open and a batch of commits change the catalog', async () => {
  const [port] = await freePorts(1);
  const node = await startNode({ storage: 'memory', listen: `127.0.0.1:${port}`, log: 'silent' });
  onTestFinished(() => node.shutdown());
  const { client } = node;
  await client.ready();
  await client.databases.create('a.db');
  const update = vi.spyOn(client.databases as InternalDatabases, UPDATE_FILE);
  async function open(root: string) {
    const names = new DatabaseNames({ QUORLITE_ROOT: root });
    const declared = new DeclaredFiles({ QUORLITE_REPLICATED_FILES: 'a.db' }, root);
    const application = new Application(names, { env: {} });
    const records = new FileRecords({ names, declared, application, noticeOnce: expect.fail });
    const host = { client } as Host;
    const locator = new Locator(
      host,
      names,
      application,
      30_000,
      'unset',
      new Provisioner(host, 30_000, []),
      [],
    );
    const location = await locator.locate(`${root}/a.db`);
    await records.add(locator, location);
    return { records, locator, location };
  }
  await open('/no/1');
  expect((await open('/no/2')).location.info?.protected).toBe(true);
  await client.databases.unprotect('a.db');
  const { records, locator, location } = await open('/no/1');
  expect(update).toHaveBeenCalledTimes(1);

  for (const time of [1000, 2000]) {
    const now = vi.spyOn(Date, 'now').mockReturnValue(time);
    records.written(mirroredFileOf(location));
    now.mockRestore();
    records.tick(locator);
  }
  await records.flush(locator);
  await expect
    .poll(() => locator.infoOf('a.db'))
    .toMatchObject({ protected: false, file: { modifiedAt: 2000 } });
  expect(update).toHaveBeenCalledTimes(2);
});
