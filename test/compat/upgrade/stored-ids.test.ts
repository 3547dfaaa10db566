/** Tests the outboxes of formats 2 and 3, whose writes compute ids, and the storages that record no login. */
import { cpSync, lstatSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { SECRET } from '../../support/access.ts';
import { scratchDirectory } from '../../support/driver-process.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { releasedPackage } from '../../support/released.ts';
import { startSharingServer } from '../../support/shared-device-server.ts';
import { groupKey } from '../../support/sharing.ts';

const SCHEMA = 'CREATE TABLE tickets (id INTEGER PRIMARY KEY, title); CREATE TABLE notes (about)';
const INSERT = `INSERT INTO tickets (id, title) VALUES ((SELECT coalesce(max(id), 0) + 1 FROM tickets), ?)
  RETURNING id`;
const REMOVE = 'DELETE FROM tickets WHERE id = 1';
const TITLES = 'SELECT title FROM tickets ORDER BY id';

function closing<T extends { shutdown(): Promise<void> }>(node: T): T {
  onTestFinished(() => node.shutdown());
  return node;
}

test.each(['8a7f93b5', '7ba2ab57'])(
  'a device of %s opens offline, protects its provisional ids, and uploads its writes',
  { timeout: 300_000 },
  async (commit) => {
    const { startNode: startReleased } = await releasedPackage(commit);
    const folder = mkdtempSync(join(tmpdir(), 'quorlite-stored-ids-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
    const ofServer = { dataDir: join(folder, 'server'), listen, log: 'silent' } as const;
    const observe = [`http://${listen}`];
    const dataDir = join(folder, 'device');
    const ofDevice = { dataDir, observe, offline: true, log: 'silent' } as const;

    const oldServer = closing(await startReleased(ofServer));
    await oldServer.client.batch(SCHEMA);
    const first = closing(await startReleased(ofDevice));
    await first.client.ready();
    await oldServer.shutdown();
    expect((await first.client.execute(INSERT, ['mine'])).rows).toEqual([{ id: 1 }]);
    await first.client.execute('INSERT INTO notes VALUES (?)', [1]);
    await first.shutdown();

    const upgraded = closing(await startNode(ofDevice));
    expect(await upgraded.client.queryColumn(TITLES)).toEqual(['mine']);
    await expect(upgraded.client.execute(REMOVE)).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
    await upgraded.client.execute("INSERT INTO notes VALUES ('new')");
    await upgraded.shutdown();
    const rolledBack = closing(await startReleased(ofDevice));
    expect(await rolledBack.client.queryColumn('SELECT about FROM notes')).toEqual([1, 'new']);
    await rolledBack.shutdown();

    const server = closing(await startNode(ofServer));
    await server.client.execute(INSERT, ['theirs']);
    const { client, sync } = closing(await startNode(ofDevice));
    await expect.poll(() => sync.status()).toMatchObject({ pending: 0, rejected: 1 });
    expect(await sync.rejected()).toMatchObject([{ error: { code: 'CONFLICT' } }]);
    expect(await server.client.queryColumn('SELECT about FROM notes')).toEqual(['new']);
    await expect.poll(() => client.queryColumn(TITLES)).toEqual(['theirs', 'mine']);
    await expect
      .poll(() => client.execute('DELETE FROM tickets WHERE id = 2'))
      .toMatchObject({
        rowsAffected: 1,
      });
  },
);

test("a storage of 0.7 does not open offline for another subject than its outbox's", {
  timeout: 300_000,
}, async () => {
  const { startNode: startReleased } = await releasedPackage('7ba2ab57');
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-stored-ids-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const jwt = { ...(await provider.listen()), rights: ['write', 'observe'] as const };
  const server = closing(
    await startReleased({
      storage: 'memory',
      listen: '127.0.0.1:0',
      log: 'silent',
      secretApi: SECRET,
      jwt,
    }),
  );
  await server.client.batch(`${SCHEMA}; INSERT INTO tickets VALUES (1, 'old')`);
  const of = (sub: string) => {
    const token = provider.issue({ sub, scope: 'quorlite:write quorlite:observe' });
    return { dataDir: folder, observe: [server.url], token, offline: true, log: 'silent' } as const;
  };
  const first = closing(await startReleased(of('ann')));
  await (await first.client.execute('INSERT INTO notes VALUES (1)')).confirmed;
  await first.shutdown();
  await server.shutdown();

  const bob = closing(await startNode(of('bob')));
  await expect(bob.client.query(TITLES, [], { timeoutMs: 300 })).rejects.toMatchObject({
    code: 'NOT_READY',
  });
  await bob.shutdown();
  expect(await closing(await startNode(of('ann'))).client.queryColumn(TITLES)).toEqual(['old']);
});

test("after a rollback to 0.7, an adopted login does not get the next user's outbox", {
  timeout: 300_000,
}, async () => {
  const { startNode: startReleased } = await releasedPackage('7ba2ab57');
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const log = 'silent';
  const server = closing(
    await startReleased({ storage: 'memory', listen, log, secretApi: SECRET }),
  );
  await server.client.batch(SCHEMA);
  const device = {
    dataDir: scratchDirectory(),
    observe: [server.url],
    offline: true,
    log,
  } as const;
  const tokenOf = async (name: string): Promise<string> =>
    (await server.client.tokens.create(name, { rights: ['observe', 'edit'] })).token;
  const [ann, bob] = [await tokenOf('ann'), await tokenOf('bob')];
  const first = closing(await startReleased({ ...device, token: ann }));
  await first.client.ready();
  await first.shutdown();
  const offlineAnn = { ...device, user: 'ann', token: () => Promise.reject(new Error('offline')) };
  const upgraded = closing(await startNode(offlineAnn));
  await upgraded.client.ready();
  await upgraded.shutdown();

  // 0.7 keeps the record of the login until it stores a checkpoint, so the copy is what a crash leaves.
  const rolledBack = closing(await startReleased({ ...device, token: bob }));
  await expect.poll(() => rolledBack.sync.status().online).toBe(true);
  await server.shutdown();
  await rolledBack.client.execute("INSERT INTO notes VALUES ('of bob')");
  const crashed = scratchDirectory();
  const filter = (path: string): boolean =>
    !lstatSync(path).isSocket() && !/lock[^/]*$/i.test(path);
  cpSync(device.dataDir, crashed, { recursive: true, filter });
  await rolledBack.shutdown();

  const { client, sync } = closing(await startNode({ ...offlineAnn, dataDir: crashed }));
  expect(await client.queryColumn('SELECT about FROM notes')).toEqual([]);
  expect(await sync.pending()).toEqual([]);
  expect(sync.status()).toMatchObject({ pending: 1, held: 'other-user' });
});

test.each([false, true])(
  'after a rollback to 0.7, the earlier login does not get the rows of another cluster (shared: %s)',
  { timeout: 300_000 },
  async (shared) => {
    const { startNode: startReleased } = await releasedPackage('7ba2ab57');
    const dataDir = scratchDirectory();
    async function serve(sub: string) {
      const provider = new Provider();
      onTestFinished(() => provider.close());
      const rights = ['sync', 'observe', 'edit'] as const;
      const jwt = { ...(await provider.listen()), rights };
      const { server } = await startSharingServer({ jwt, featureLevel: 7 });
      const token = provider.issue({ sub, quorlite: { rights } });
      const options = { observe: [server.url], offline: true, shared, token, dataDir } as const;
      return { server, options: { ...options, log: 'silent' } as const };
    }
    // A shared device compares subjects itself, but one subject can be another person in another cluster.
    const [home, other] = [await serve('ann'), await serve(shared ? 'ann' : 'bob')];
    await other.server.client.txn([
      { sql: "INSERT INTO lists (id, name) VALUES (?, 'of the other')", params: [groupKey('ann')] },
      { sql: "INSERT INTO members VALUES (?, 'ann', 'owner')", params: [groupKey('ann')] },
    ]);
    const first = closing(await startNode(home.options));
    await first.client.ready();
    await first.shutdown();
    await home.server.shutdown();

    const names = 'SELECT name FROM lists';
    const rolledBack = closing(await startReleased(other.options));
    await expect.poll(() => rolledBack.client.queryColumn(names)).toEqual(['of the other']);
    await rolledBack.shutdown();

    const back = closing(await startNode(home.options));
    await expect(back.client.query(names, [], { timeoutMs: 300 })).rejects.toMatchObject({
      code: 'NOT_READY',
    });
    await back.shutdown();
    const { client } = closing(await startNode(other.options));
    expect(await client.queryColumn(names)).toEqual(['of the other']);
  },
);
