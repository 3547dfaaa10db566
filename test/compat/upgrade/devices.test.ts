/** Tests devices in offline mode against releases 0.3 and 0.4, in both directions. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import { beforeAll, expect, onTestFinished, test, vi } from 'vitest';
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

test('a 0.4 device whose results have expired keeps its writes, and none is applied twice after its upgrade', async () => {
  const entry = join(releasedBuild('d56d9884'), 'dist', 'node', 'index.js');
  const startOld: typeof startNode = (await import(pathToFileURL(entry).href)).startNode;
  const { device, ofServer, ofDevice } = await disconnected(startOld);
  await device.client.execute("INSERT INTO steps VALUES ('once') RETURNING title");
  await device.client.execute("INSERT INTO tasks VALUES ('taken', 'mine')");
  await device.shutdown();
  // The copy is a device that has sent its writes, and has missed the response.
  const ofUnaware = { ...ofDevice, dataDir: `${ofDevice.dataDir}-unaware` };
  cpSync(ofDevice.dataDir, ofUnaware.dataDir, { recursive: true });
  const hidden = await startReleased({ ...ofServer, listen: false });
  await hidden.client.execute("INSERT INTO tasks VALUES ('taken', 'theirs')");
  await hidden.shutdown();
  const released = closing(await startOld(ofServer));
  const sender = closing(await startOld(ofDevice));
  await expect.poll(() => sender.sync.status()).toMatchObject({ pending: 0, rejected: 1 });
  await sender.shutdown();
  await released.shutdown();

  const ofErasing = { ...ofServer, limits: { eraseMs: 200 } };
  let server = closing(await startNode(ofErasing));
  // A second attempt of the rejected write would now succeed.
  await server.client.execute('DELETE FROM tasks');
  await server.client.settings.set({ keyMs: 60_000 });
  const STORED = `SELECT count(*) FROM quorlite_uploads
      WHERE results IS NOT NULL OR instr(rejection, CAST('UNIQUE constraint' AS BLOB))`;
  expect(await server.client.queryValue(STORED)).toBeGreaterThan(0);
  const { now } = Date;
  let skippedMs = 0;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + skippedMs);
  onTestFinished(() => clock.mockRestore());
  // The date alone expires nothing, but a sole voter counts its downtime.
  for (let round = 1; (await server.client.queryValue(STORED)) !== 0; round++) {
    expect(round).toBeLessThan(10);
    await server.shutdown();
    skippedMs += 60_000;
    server = closing(await startNode(ofErasing));
    await sleep(round * 700);
  }

  const old = closing(await startOld(ofUnaware));
  await old.client.execute("INSERT INTO steps VALUES ('later')");
  await expect.poll(() => old.sync.status().lastError?.message).toMatch(/level|release/);
  // It may have sent one upload before its feed was refused, so its counts vary.
  await old.shutdown();
  const { client, sync } = closing(await startNode(ofUnaware));
  await expect.poll(() => sync.status()).toMatchObject({ pending: 0, rejected: 1 });
  const error = { code: 'SQL_CONSTRAINT', outcome: 'not-applied' };
  expect(await sync.rejected()).toMatchObject([{ error }]);
  for (const db of [server.client, client]) {
    expect(await db.queryColumn('SELECT title FROM steps')).toEqual(['b', 'c', 'once', 'later']);
    expect(await db.query(TASKS)).toEqual([]);
  }
}, 120_000);
