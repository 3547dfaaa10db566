/** Shared devices against a real node, over HTTP. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../../src/runtime/connect.ts';
import { startNode } from '../../../../src/runtime/node/start-node.ts';
import { moveDatabase } from '../../../../src/tools/cli/move/move.ts';
import { KEY_A } from '../../../support/encrypted-folder.ts';
import { SECRET, startSharingServer } from '../../../support/shared-device-server.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../../support/sharing.ts';

const group = groupKey('ada');
const TEXTS = 'SELECT text FROM items ORDER BY id';

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-shared-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}

function stores(folder: string, text: string): boolean {
  return readdirSync(folder).some((name) => readFileSync(join(folder, name)).includes(text));
}

test('two users share a list, until one is removed', async () => {
  const { server, optionsOf, provider } = await startSharingServer();
  const expired = provider.issue({ sub: 'bob', scope: 'quorlite:sync', exp: 1 });
  const dataDir = newFolder();
  const ada = await startNode({ ...optionsOf('ada'), storage: 'memory' });
  onTestFinished(ada.shutdown);
  const tokens = [expired];
  const bob = await startNode({
    ...optionsOf('bob'),
    dataDir,
    observe: [`${server.url}/gone`, server.url],
    token: () => tokens.pop() ?? optionsOf('bob').token,
  });
  onTestFinished(bob.shutdown);
  await ada.client.act('create', { group, name: 'Trip' });
  await (await ada.client.act('add', { group, id: '1', text: 'canary' })).confirmed;
  const live = bob.client.live(TEXTS)[Symbol.asyncIterator]();
  expect((await live.next()).value).toEqual([]);
  await expect(bob.client.act('join', { group })).rejects.toMatchObject({
    hint: expect.stringContaining('node.online'),
  });
  await bob.online.act('join', { group });
  expect((await live.next()).value).toEqual([{ text: 'canary' }]);
  await bob.client.act('add', { group, id: '2', text: 'Tent' });
  await expect
    .poll(() => ada.client.queryColumn('SELECT author FROM items ORDER BY id'))
    .toEqual(['ada', 'bob']);
  await ada.client.act('remove', { group, who: 'bob' });
  await expect.poll(() => bob.client.query(TEXTS)).toEqual([]);
  await live.return!();
  await expect.poll(() => stores(dataDir, 'canary')).toBe(false);
});

test('an encrypted device restarts without its server', async () => {
  const { server, optionsOf } = await startSharingServer();
  const plain = { ...optionsOf('ada'), dataDir: newFolder() };
  const first = await startNode({ ...plain, encryptionKey: KEY_A });
  await first.online.act('create', { group, name: 'canary-row' });
  await expect.poll(() => first.client.query('SELECT * FROM lists')).toHaveLength(1);
  await server.shutdown();
  await first.client.act('add', { group, id: '1', text: 'canary-pending' });
  await first.shutdown();
  expect(stores(plain.dataDir, 'canary')).toBe(false);
  await expect(startNode(plain)).rejects.toMatchObject({ code: 'ENCRYPTION_KEY' });
  const second = await startNode({
    ...plain,
    encryptionKey: KEY_A,
    user: 'ada',
    token: () => new Promise(() => {}),
  });
  onTestFinished(second.shutdown);
  expect(await second.client.query('SELECT name, text FROM lists JOIN items')).toEqual([
    { name: 'canary-row', text: 'canary-pending' },
  ]);
});

test('a device neither reads nor acts before it knows its user', async () => {
  const { optionsOf } = await startSharingServer();
  const dataDir = newFolder();
  const ada = await startNode({ ...optionsOf('ada'), dataDir });
  await (await ada.client.act('create', { group, name: 'Trip' })).confirmed;
  await ada.shutdown();
  let token = '';
  const bob = await startNode({ ...optionsOf('bob'), dataDir, token: () => token });
  onTestFinished(bob.shutdown);
  await expect.poll(() => bob.sync.status().lastError?.code).toBe('UNAUTHENTICATED');
  const briefly = { timeoutMs: 100 };
  await expect(bob.client.query(TEXTS, [], briefly)).rejects.toMatchObject({
    hint: expect.stringContaining('the option user'),
  });
  await expect(bob.client.act('add', { group, id: '1', text: '' }, briefly)).rejects.toMatchObject({
    code: 'NOT_READY',
  });
  token = optionsOf('bob').token;
  expect(await bob.client.query('SELECT * FROM lists', [], { timeoutMs: 30_000 })).toEqual([]);
});

test("a device does not use another user's token", async () => {
  const { optionsOf } = await startSharingServer();
  const options = { ...optionsOf('ada'), storage: 'memory' } as const;
  let user = 'ada';
  const token = () => optionsOf(user).token;
  const running = await startNode({ ...options, token });
  onTestFinished(running.shutdown);
  await running.client.ready();
  user = 'bob';
  const call = running.online.act('create', { group: groupKey('bob'), name: '' });
  await expect(call).rejects.toMatchObject({ code: 'FORBIDDEN' });
  const named = await startNode({ ...options, token, user: 'ada' });
  onTestFinished(named.shutdown);
  await expect.poll(() => named.sync.status().lastError?.message).toContain('another user');
  await expect(startNode({ ...options, user: '' })).rejects.toMatchObject({
    code: 'CONFIG_INVALID',
  });
});

test('pending actions follow a named database to another cluster', async () => {
  const dataDir = newFolder();
  async function startSite() {
    const { server, provider, optionsOf } = await startSharingServer();
    const db = connect(server.url, { token: SECRET });
    onTestFinished(() => db.close());
    const token = () => provider.issue({ quorlite: { rights: ['sync'], databases: ['shop'] } });
    const observe = [`${server.url}/databases/shop`];
    return { db, url: server.url, options: { ...optionsOf('ada'), dataDir, token, observe } };
  }
  const from = await startSite();
  const to = await startSite();
  await from.db.databases.create('shop');
  await from.db.database('shop').batch(LISTS_SCHEMA);
  await from.db.database('shop').share(LISTS);
  const first = await startNode(from.options);
  onTestFinished(first.shutdown);
  await (await first.client.act('create', { group, name: 'Trip' })).confirmed;
  await moveDatabase({
    name: 'shop',
    source: from.db,
    target: to.db,
    url: to.url,
    timeoutMs: 60_000,
  });
  await first.client.act('add', { group, id: '1', text: 'Tent' });
  await expect.poll(() => first.sync.status().lastError?.code).toBe('MOVED');
  await first.shutdown();
  const second = await startNode(to.options);
  onTestFinished(second.shutdown);
  await expect.poll(() => second.sync.status()).toMatchObject({ pending: 0, rejected: 0 });
  expect(await to.db.database('shop').queryColumn(TEXTS)).toEqual(['Tent']);
  expect(await second.client.queryColumn(TEXTS)).toEqual(['Tent']);
});

test('a directory opens only as the kind of device that created it', async () => {
  const { optionsOf } = await startSharingServer();
  const refusal = { code: 'CONFIG_INVALID' };
  for (const shared of [true, false]) {
    const options = { ...optionsOf('ada'), dataDir: newFolder() };
    await (await startNode({ ...options, shared })).shutdown();
    await expect(startNode({ ...options, shared: !shared })).rejects.toMatchObject(refusal);
    await expect(startNode({ dataDir: options.dataDir, log: 'silent' })).rejects.toMatchObject(
      refusal,
    );
    await (await startNode({ ...options, shared })).shutdown();
  }
  await expect(startNode({ ...optionsOf('ada'), offline: false })).rejects.toMatchObject(refusal);
});

test('a member of an omitted group calls its actions in the cluster, after earlier calls', async () => {
  const { server, optionsOf } = await startSharingServer();
  await server.client.batch(`WITH RECURSIVE n(i) AS (VALUES (0) UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
      INSERT INTO lists SELECT 'g' || i, iif(i, '', hex(zeroblob(9000))) FROM n;
    INSERT INTO members SELECT id, 'ada', 'owner' FROM lists;
    INSERT INTO items (id, list) VALUES ('0', 'g0')`);
  const ada = await startNode({ ...optionsOf('ada'), storage: 'memory' });
  onTestFinished(ada.shutdown);
  const { client, sync } = ada;
  const patient = { timeoutMs: 60_000 };
  await expect.poll(() => sync.status().shared?.omittedGroups).toEqual(['g0']);
  const add = (group: string, id: string) => client.act('add', { group, id, text: '' }, patient);
  const calls = await Promise.all([add('g1', '1'), add('g0', '2'), add('g0', '3')]);
  await Promise.all(calls.map(({ confirmed }) => confirmed));
  await ada.online.act('add', { group: 'g0', id: '4', text: '' }, patient);
  const ids = await server.client.queryColumn('SELECT id FROM items ORDER BY rowid');
  expect(ids).toEqual(['0', '1', '2', '3', '4']);
  await expect(add('foreign', '5')).rejects.toMatchObject({ code: 'FORBIDDEN' });

  await server.shutdown();
  await expect.poll(() => sync.status().online).toBe(false);
  await expect(
    client.act('tick', { group: 'g0', id: '0' }, { timeoutMs: 100 }),
  ).rejects.toMatchObject({
    code: 'NOT_READY',
    outcome: 'not-applied',
    message: expect.stringContaining('it is offline'),
  });
  expect(sync.status().pending).toBe(0);
});
