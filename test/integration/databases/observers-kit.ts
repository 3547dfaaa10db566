/** A virtual cluster with the databases `alice` and `bobby`, and devices that follow one of them. */
import { expect, onTestFinished } from 'vitest';
import { keepDriving, type ServedClusterOptions } from '../../support/virtual-clients.ts';
import { urlOf } from '../../support/virtual-cluster.ts';
import { VirtualDevice } from '../../support/virtual-devices.ts';
import { RestoringCluster } from '../../support/virtual-restores.ts';

export const SCHEMA = 'CREATE TABLE notes (text)';
export const ADD = 'INSERT INTO notes VALUES (?)';
export const NOTES = 'SELECT text FROM notes';

export function urlsOf(name: string): string[] {
  return [1, 2, 3].map((id) => urlOf(id) + (name === 'main' ? '' : `/databases/${name}`));
}

export async function withTenants(options: ServedClusterOptions = {}) {
  const cluster = new RestoringCluster(1, { ...options, databases: ['alice', 'bobby', 'carol'] });
  onTestFinished(keepDriving(cluster.world));
  const db = cluster.connect([1, 2, 3]);
  await db.batch(SCHEMA);
  for (const name of ['alice', 'bobby']) {
    await db.databases.create(name);
    await db.database(name).batch(SCHEMA);
  }
  async function deviceOf(
    name: string,
    given: VirtualDevice['options'] = {},
  ): Promise<VirtualDevice> {
    const device = new VirtualDevice(cluster, { urls: urlsOf(name), ...given });
    await device.ready();
    return device;
  }
  const pass = (ms: number) => new Promise<void>((resolve) => cluster.world.after(ms, resolve));
  /** The replica equals the database, and has never needed a repair. */
  async function expectEqual(device: VirtualDevice, name: string): Promise<void> {
    await device.synced();
    const { id } = (await db.databases.list({ prefix: name }))[0]!;
    expect(device.observer.databaseHash().hash).toBe(cluster.elect().service.databaseHash(id).hash);
    expect(device.observer.observing().counters.repairs).toBe(0);
  }
  const [alice, bobby] = [db.database('alice'), db.database('bobby')];
  return { cluster, db, alice, bobby, deviceOf, pass, expectEqual };
}
