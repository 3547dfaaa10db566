/** Devices during a point-in-time restore of one database. */
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { Site } from '../../support/restores.ts';
import { ADD, NOTES, SCHEMA } from './observers-kit.ts';

test('a restore reaches the devices of its database, and no others', async () => {
  const { client: db, url } = await new Site().begin({}, { listen: '127.0.0.1:0' });
  async function deviceOf(name: string) {
    await db.databases.create(name);
    await db.database(name).batch(SCHEMA);
    const observe = [`${url}/databases/${name}`];
    const device = await startNode({
      observe,
      offline: true,
      storage: 'memory',
      engine: engineUnderTest(),
      log: 'silent',
    });
    onTestFinished(() => device.shutdown());
    await (await device.client.execute(ADD, ['early'])).confirmed;
    return device;
  }
  const devices = [await deviceOf('alice'), await deviceOf('bobby')];
  const { index } = await db.backups.flush();
  for (const { client } of devices) await (await client.execute(ADD, ['late'])).confirmed;
  await db.database('alice').backups.restore({ index });
  for (const name of ['alice', 'bobby']) await db.database(name).execute(ADD, ['after']);

  await expect
    .poll(() => Promise.all(devices.map(({ client }) => client.queryColumn(NOTES))))
    .toEqual([
      ['early', 'after'],
      ['early', 'late', 'after'],
    ]);
  await expect
    .poll(() => devices.map(({ sync }) => sync.status().lastError?.code))
    .toEqual(['VERSION_MISMATCH', undefined]);
  for (const { observing } of devices) expect(observing!.state().counters.repairs).toBe(0);
});
