/** The devices of every release open without a connection, accept further writes, and then upload each write once. */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import {
  type NodeConfig,
  type OfflineNode,
  type RunningNode,
  type StartOptions,
  startNode,
} from '../../../src/exports/index.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { forgetLog } from '../../support/compact-log.ts';
import { CURRENT_VERSION } from '../../support/engine-builds.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { freePorts } from '../../support/process-cluster.ts';
import {
  NEWEST_RELEASE,
  RELEASED_LEVELS,
  RELEASES,
  releasedPackage,
} from '../../support/released.ts';
import { groupKey } from '../../support/sharing.ts';
import { SlowLink } from '../../support/slow-link.mjs';
import { unpackForTest } from '../../support/stored-archives.ts';
import { OPENED_AT, shiftClock } from './clock.ts';
import { NEXT_TICKET, SHARED_ITEMS, TASKS, tokenOf } from './device-data.ts';
import { SECRET_API } from './stored-data.ts';

const STEPS = 'SELECT title FROM steps ORDER BY rowid';
const RECORDED_STEPS = ['confirmed', 'sent', 'unsent'];

interface Expected {
  /** The token of the plain device. */
  readonly token: string;
  /** The rows that it showed, with generated keys. */
  readonly tasks: readonly { readonly id: string }[];
  /** The token of the device with provisional ids. */
  readonly idsToken: string;
}

vi.setConfig({ testTimeout: 120_000 });

function releasesFrom(level: number): string[] {
  return RELEASES.filter((release) => RELEASED_LEVELS[release]! >= level);
}

function closing<T extends { shutdown(): Promise<void> }>(node: T): T {
  onTestFinished(() => node.shutdown());
  return node;
}

function newProvider(): Provider {
  const provider = new Provider();
  onTestFinished(() => provider.close());
  return provider;
}

/** A recorded device and its server. The device is offline until the server is started. */
async function openPair(release: string, name: string) {
  const [folder, expected] = unpackForTest<Expected>(`${release}-devices`);
  onTestFinished(shiftClock(OPENED_AT));
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const log = 'silent';

  async function startServer(more: NodeConfig = {}): Promise<RunningNode> {
    const dataDir = join(folder, name, 'server');
    return closing(await startNode({ dataDir, listen, secretApi: SECRET_API, log, ...more }));
  }

  async function startDevice(more: StartOptions, start = startNode) {
    const dataDir = join(folder, name, 'device');
    return closing(
      await start({ dataDir, observe: [`http://${listen}`], log, ...more, offline: true }),
    );
  }

  return { ...expected, startServer, startDevice };
}

async function whenUpgraded({ client }: RunningNode): Promise<void> {
  await expect.poll(async () => (await client.status()).features?.level).toBe(FEATURE_LEVELS[1]);
  await expect.poll(() => client.queryValue('SELECT sqlite_version()')).toBe(CURRENT_VERSION);
}

/** The write that the server had rejected stays rejected, and is the only one. */
async function expectUploaded({ sync }: OfflineNode): Promise<void> {
  await expect
    .poll(() => sync.status())
    .toMatchObject({ online: true, pending: 0, rejected: 1, held: null });
  const error = { code: 'SQL_CONSTRAINT', outcome: 'not-applied' };
  expect(await sync.rejected()).toMatchObject([{ error }]);
}

describe.each(releasesFrom(3))('a device of %s', (release) => {
  test.each([false, true])(
    'uploads each write once, with its keys (log compacted: %s)',
    async (isCompacted) => {
      const { token, tasks, startServer, startDevice } = await openPair(release, 'plain');
      const offline = await startDevice({ token, user: 'phone' });
      expect(await offline.client.query(TASKS)).toEqual(tasks);
      expect(await offline.client.queryColumn(STEPS)).toEqual(RECORDED_STEPS);
      await offline.client.batch(`INSERT INTO steps VALUES ('upgraded');
      INSERT INTO tasks VALUES (uuid7(), 'z1'); INSERT INTO tasks VALUES (uuid4(), 'z2')`);
      expect(offline.sync.status()).toMatchObject({ online: false, pending: 4 });
      const shown = await offline.client.query(TASKS);
      await offline.shutdown();

      const server = await startServer();
      const db = server.client;
      await whenUpgraded(server);
      await db.databases.fork('main', 'other');
      await db.database('other').execute("INSERT INTO steps VALUES ('forked')");
      if (isCompacted) await forgetLog([db]);
      const device = await startDevice({ token });
      await expectUploaded(device);
      await db.execute("INSERT INTO steps VALUES ('last')");
      const rows = shown.map((row) => (row['id'] === 'taken' ? { ...row, title: 'theirs' } : row));
      for (const client of [db, device.client]) {
        await expect
          .poll(() => client.queryColumn(STEPS))
          .toEqual([...RECORDED_STEPS, 'upgraded', 'last']);
        expect(await client.query(TASKS)).toEqual(rows);
      }
      expect(await db.database('other').queryColumn(STEPS)).toEqual([
        'confirmed',
        'sent',
        'forked',
      ]);
    },
  );

  if (ciOrCampaign(RELEASED_LEVELS[release] === 4, true))
    test('applies no write twice after its stored results have expired', async () => {
      const { token, tasks, startServer, startDevice } = await openPair(release, 'plain');
      const erasing = { limits: { eraseMs: 200 } };
      let server = await startServer(erasing);
      await whenUpgraded(server);
      // A second attempt of the rejected write would now succeed.
      await server.client.execute('DELETE FROM tasks');
      await server.client.settings.set({ keyMs: 60_000 });
      const stored = `SELECT count(*) FROM quorlite_uploads
        WHERE results IS NOT NULL OR instr(rejection, CAST('UNIQUE constraint' AS BLOB))`;
      expect(await server.client.queryValue(stored)).toBeGreaterThan(0);
      const { now } = Date;
      let skippedMs = 0;
      // `openPair` restores the clock. With a spy, a later `vi.restoreAllMocks()` would bring the shifted one back.
      Date.now = () => now() + skippedMs;
      // The date alone expires nothing, but a sole voter counts its downtime.
      for (let round = 1; (await server.client.queryValue(stored)) !== 0; round++) {
        expect(round).toBeLessThan(10);
        await server.shutdown();
        skippedMs += 60_000;
        server = await startServer(erasing);
        await sleep(round * 700);
      }

      const device = await startDevice({ token });
      await expectUploaded(device);
      for (const db of [server.client, device.client]) {
        expect(await db.queryColumn(STEPS)).toEqual(RECORDED_STEPS);
        expect(await db.query(TASKS)).toEqual(tasks.filter(({ id }) => id !== 'taken'));
      }
    });
});

describe.each(releasesFrom(6))('a device of %s', (release) => {
  test('that is shared uploads each action once, and catches up without downloading its rows', async () => {
    const { startServer, startDevice } = await openPair(release, 'shared');
    const provider = newProvider();
    const ada = { shared: true, token: tokenOf(provider, 'ada', 'sync') };
    const state = `SELECT count(*) AS items, sum(done) AS done, (SELECT count(*) FROM lists) AS lists,
      (SELECT count(*) FROM sqlite_schema WHERE name = 'by_done') AS indexes FROM items`;
    const offline = await startDevice(ada);
    await offline.client.act('add', { group: groupKey('ada'), id: 'upgraded', text: 'stove' });
    const counts = { items: SHARED_ITEMS + 2, lists: 101 };
    expect(await offline.client.query(state)).toEqual([{ ...counts, done: 0, indexes: 0 }]);
    expect(offline.sync.status()).toMatchObject({ online: false, pending: 3 });
    await offline.shutdown();

    const server = await startServer({ jwt: await provider.listen() });
    await whenUpgraded(server);
    // A change of a table's schema makes devices compare it.
    await server.client.batch(`UPDATE items SET done = 1 WHERE id = '1'; ALTER TABLE items ADD hidden;
      CREATE INDEX by_done ON items (done)`);
    const link = new SlowLink();
    onTestFinished(() => link.close());
    const device = await startDevice({ ...ada, observe: [await link.relay(server.url)] });
    await expect.poll(() => device.sync.status()).toMatchObject({ pending: 0, rejected: 0 });
    for (const db of [server.client, device.client])
      await expect.poll(() => db.query(state)).toEqual([{ ...counts, done: 1, indexes: 1 }]);
    expect(link.bytesUp + link.bytesDown).toBeLessThan(SHARED_ITEMS * 8);
  });

  test('protects its provisional ids, and uploads its writes', async () => {
    const { idsToken, startServer, startDevice } = await openPair(release, 'ids');
    const login = { token: idsToken };
    const titles = 'SELECT title FROM tickets ORDER BY id';
    // Only `user` can show that a stored token is that of the outbox.
    for (const other of [login, { token: 'any string' }, {}, { ...login, user: 'bob' }]) {
      const hidden = await startDevice(other);
      await expect(hidden.client.query(titles, [], { timeoutMs: 300 })).rejects.toMatchObject({
        code: 'NOT_READY',
      });
      await hidden.shutdown();
    }
    const offline = await startDevice({ ...login, user: 'ann' });
    expect(await offline.client.queryColumn(titles)).toEqual(['mine']);
    await expect(offline.client.execute('DELETE FROM tickets WHERE id = 1')).rejects.toMatchObject({
      code: 'NOT_SUPPORTED',
    });
    await offline.client.execute("INSERT INTO notes VALUES ('new')");
    await offline.shutdown();
    if (release === NEWEST_RELEASE) {
      const rolledBack = await startDevice(login, (await releasedPackage(release)).startNode);
      expect(await rolledBack.client.queryColumn('SELECT about FROM notes')).toEqual([1, 'new']);
      await rolledBack.shutdown();
    }

    const server = await startServer();
    await server.client.execute(NEXT_TICKET, ['theirs']);
    const { client, sync } = await startDevice(login);
    await expect.poll(() => sync.status()).toMatchObject({ pending: 0, rejected: 1 });
    expect(await sync.rejected()).toMatchObject([{ error: { code: 'CONFLICT' } }]);
    expect(await server.client.queryColumn('SELECT about FROM notes')).toEqual(['new']);
    await expect.poll(() => client.queryColumn(titles)).toEqual(['theirs', 'mine']);
    await expect
      .poll(() => client.execute('DELETE FROM tickets WHERE id = 2'))
      .toMatchObject({ rowsAffected: 1 });
  });
});

test.each(releasesFrom(7))(
  "a device of %s does not open offline for another subject than its outbox's",
  async (release) => {
    const { startDevice } = await openPair(release, 'login');
    const provider = newProvider();
    const startAs = (sub: string) =>
      startDevice({ token: tokenOf(provider, sub, 'write', 'observe') });
    const notes = 'SELECT about FROM notes';
    const bob = await startAs('bob');
    await expect(bob.client.query(notes, [], { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'NOT_READY',
    });
    await bob.shutdown();
    expect(await (await startAs('ann')).client.queryColumn(notes)).toEqual(['of ann']);
  },
);
