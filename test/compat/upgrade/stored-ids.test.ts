/** Tests the outboxes of formats 2 and 3, whose writes compute ids, and the storages that record no login. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { SECRET } from '../../support/access.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { releasedPackage } from '../../support/released.ts';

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
