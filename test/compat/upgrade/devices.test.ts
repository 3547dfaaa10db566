/** Tests devices in offline mode against release 0.3, in both directions. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { releasedBuild } from '../../support/released.ts';

const SCHEMA = `CREATE TABLE steps (title); INSERT INTO steps VALUES ('b'), ('c');
  CREATE TABLE tasks (id TEXT PRIMARY KEY, title)`;
const TWO = "INSERT INTO tasks VALUES (uuid7(), 'x'); INSERT INTO tasks VALUES (uuid4(), 'y')";
const TASKS = 'SELECT * FROM tasks ORDER BY title';

let startReleased: typeof startNode;

beforeAll(async () => {
  const entry = join(releasedBuild('3518af9e'), 'dist', 'node', 'index.js');
  startReleased = (await import(pathToFileURL(entry).href)).startNode;
});

/** A device that has the data of a stopped server of release 0.3. */
async function disconnected(startDevice: typeof startNode) {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-devices-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const ofServer = { dataDir: join(folder, 'server'), listen, log: 'silent' } as const;
  const observe = [`http://${listen}`];
  const ofDevice = {
    dataDir: join(folder, 'device'),
    observe,
    offline: true,
    log: 'silent',
  } as const;
  const server = await startReleased(ofServer);
  await server.client.batch(SCHEMA);
  const device = closing(await startDevice(ofDevice));
  await device.client.ready();
  await server.shutdown();
  return { device, ofServer, ofDevice };
}

function closing<T extends { shutdown(): Promise<void> }>(node: T): T {
  onTestFinished(() => node.shutdown());
  return node;
}

test('the writes of a 0.3 device keep their keys if the cluster is upgraded before it', async () => {
  const { device, ofServer, ofDevice } = await disconnected(startReleased);
  await device.client.batch(TWO);
  const rows = await device.client.query(TASKS);
  await device.shutdown();
  const server = closing(await startNode(ofServer));
  await expect
    .poll(async () => (await server.client.cluster.status()).features?.level)
    .toBeGreaterThan(3);
  const old = closing(await startReleased(ofDevice));
  await expect.poll(() => old.sync.status().lastError?.message).toMatch(/level|release/);
  await old.shutdown();

  const { client, sync } = closing(await startNode(ofDevice));
  expect(await client.query(TASKS)).toEqual(rows);
  await expect.poll(() => sync.status()).toMatchObject({ pending: 0, rejected: 0 });
  expect(await server.client.query(TASKS)).toEqual(rows);
});

test('a 0.3 cluster applies the writes of a current device, and rejects one whose keys would move', async () => {
  const { device, ofServer } = await disconnected(startNode);
  await device.client.batch(TWO);
  const rows = await device.client.query(TASKS);
  const copy = await device.client.execute('INSERT INTO tasks SELECT uuid7(), title FROM steps');
  const hidden = await startReleased({ ...ofServer, listen: false });
  await hidden.client.execute("DELETE FROM steps WHERE title = 'b'");
  await hidden.shutdown();
  const server = closing(await startReleased(ofServer));
  await expect(copy.confirmed).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await server.client.query(TASKS)).toEqual(rows);
});

test('a 0.3 cluster does not run a write that uses the key of a rejected one', async () => {
  const { device, ofServer } = await disconnected(startNode);
  await device.client.execute("INSERT INTO tasks VALUES ('a', 'mine')");
  const removal = await device.client.execute("DELETE FROM tasks WHERE id = 'a'");
  const hidden = await startReleased({ ...ofServer, listen: false });
  await hidden.client.execute("INSERT INTO tasks VALUES ('a', 'theirs')");
  await hidden.shutdown();
  const server = closing(await startReleased(ofServer));
  await expect(removal.confirmed).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await server.client.query(TASKS)).toEqual([{ id: 'a', title: 'theirs' }]);
});
