/** A virtual cluster with a to-do schema, and a device that has its data. */
import { onTestFinished } from 'vitest';
import type { ObserverOptions } from '../../src/observer/contract.ts';
import { ciOrCampaign } from './campaign.ts';
import { keepDriving, type ServedCluster, type ServedClusterOptions } from './virtual-clients.ts';
import { VirtualDevice } from './virtual-devices.ts';
import { RestoringCluster } from './virtual-restores.ts';

export const ADD = 'INSERT INTO todos (id, title) VALUES (?, ?)';
export const IDS = 'SELECT id FROM todos ORDER BY rowid';
export const INCREMENT = 'UPDATE tally SET n = n + 1';
export const TALLY = 'SELECT n FROM tally';

/** For tests of a device that do not depend on the number of nodes. */
export const ANY_SIZE: ServedClusterOptions = { size: ciOrCampaign(1, 3) };

const SCHEMA = `CREATE TABLE todos (id TEXT PRIMARY KEY, title TEXT NOT NULL, done INTEGER NOT NULL DEFAULT 0);
  CREATE TABLE tally (n); INSERT INTO tally VALUES (0)`;

export async function withCluster(options: ServedClusterOptions = {}) {
  const cluster = new RestoringCluster(1, options);
  onTestFinished(keepDriving(cluster.world));
  const ids = cluster.members.map(({ id }) => id);
  const server = cluster.connect(ids, options.token ? { token: options.token } : {});
  await server.batch(SCHEMA);
  async function addDevice(given: Partial<ObserverOptions> = {}): Promise<VirtualDevice> {
    const device = new VirtualDevice(cluster, given);
    await device.ready();
    return device;
  }
  const pass = (ms: number) => new Promise<void>((resolve) => cluster.world.after(ms, resolve));
  return { cluster, server, addDevice, pass };
}

export async function withDevice(
  options: ServedClusterOptions = {},
  given: Partial<ObserverOptions> = {},
) {
  const parts = await withCluster(options);
  const device = await parts.addDevice(given);
  return { ...parts, device, db: device.node.client, sync: device.node.sync };
}

export async function offlineWith(schema: string) {
  const parts = await withDevice(ANY_SIZE);
  const { device } = parts;
  await device.node.online.batch(schema);
  await device.disconnect();
  async function upload(): Promise<unknown[]> {
    device.reconnect();
    await device.synced();
    return (await device.node.sync.rejected()).map(({ error }) => error);
  }
  return { ...parts, upload };
}

export function errorOf(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => null,
    (error) => error,
  );
}

/** Holds back everything that the cluster sends to the device. Returns a function that lets it through. */
export function deafen({ world }: ServedCluster, { process }: VirtualDevice): () => void {
  for (const id of [1, 2, 3]) world.network.clog(`n${id}`, process.name);
  return () => {
    for (const id of [1, 2, 3]) world.network.unclog(`n${id}`, process.name);
  };
}
