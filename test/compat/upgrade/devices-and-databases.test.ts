/** A device of release 0.3 returns with unsent writes to a cluster that has since got other databases. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { forgetLog } from '../../support/compact-log.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { releasedPackage } from '../../support/released.ts';

const ADD = 'INSERT INTO tasks VALUES (uuid7(), ?)';
const TASKS = 'SELECT * FROM tasks ORDER BY title';

let startReleased: typeof startNode;

beforeAll(async () => {
  startReleased = (await releasedPackage('3518af9e')).startNode as typeof startNode;
});

function closing<T extends { shutdown(): Promise<void> }>(node: T): T {
  onTestFinished(() => node.shutdown());
  return node;
}

test.each([false, true])('it loses no write (log compacted: %s)', async (isCompacted) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-devices-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const secretApi = 'the API secret of this suite';
  const ofServer = { dataDir: join(folder, 'server'), listen, secretApi, log: 'silent' } as const;
  const released = closing(await startReleased(ofServer));
  await released.client.execute('CREATE TABLE tasks (id TEXT PRIMARY KEY, title)');
  const { token } = await released.client.tokens.create('phone', {
    rights: ['observe', 'edit'],
  });
  const observe = [`http://${listen}`];
  const ofDevice = {
    dataDir: join(folder, 'device'),
    observe,
    token,
    offline: true,
    log: 'silent',
  } as const;
  const device = closing(await startReleased(ofDevice));
  await (await device.client.execute(ADD, ['confirmed'])).confirmed;
  await released.shutdown();
  await device.client.execute(ADD, ['unsent']);
  await device.shutdown();

  const db = closing(await startNode(ofServer)).client;
  await expect.poll(async () => (await db.cluster.status()).features?.level).toBeGreaterThan(3);
  await db.databases.fork('main', 'other');
  await db.database('other').execute(ADD, ['theirs']);
  if (isCompacted) await forgetLog([db]);

  // Release 0.3 cannot follow feature level 4, but it keeps working locally.
  const old = closing(await startReleased(ofDevice));
  await expect.poll(() => old.sync.status().lastError?.code).toBe('NOT_SUPPORTED');
  await old.client.execute(ADD, ['while refused']);
  const rows = await old.client.query(TASKS);
  expect(rows.map(({ title }) => title)).toEqual(['confirmed', 'unsent', 'while refused']);
  expect(old.sync.status()).toMatchObject({ rejected: 0, held: null });
  await old.shutdown();

  const { client, sync } = closing(await startNode(ofDevice));
  expect(await client.query(TASKS)).toEqual(rows);
  await expect.poll(() => sync.status()).toMatchObject({ online: true, pending: 0, rejected: 0 });
  expect(await db.query(TASKS)).toEqual(rows);
  await db.execute(ADD, ['zero loss']);
  await expect.poll(() => client.query(TASKS)).toEqual(await db.query(TASKS));
  expect(await db.database('other').queryColumn('SELECT title FROM tasks')).toEqual([
    'confirmed',
    'theirs',
  ]);
});
