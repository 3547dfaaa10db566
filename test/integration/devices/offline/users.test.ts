/** Tests that the users of one storage stay apart, with real files, sockets and tokens. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../../src/exports/index.ts';
import type { StartOptions } from '../../../../src/runtime/servers/running-node.ts';
import { SECRET } from '../../../support/access.ts';
import { Provider } from '../../../support/jwt-provider.ts';
import { errorOf, INCREMENT, TALLY, withCluster } from '../../../support/offline.ts';

const NOTES = 'SELECT id FROM notes ORDER BY id';
const ADD = 'INSERT INTO notes VALUES (?)';
const HIDDEN = { code: 'NOT_READY' };
const BRIEFLY = { timeoutMs: 150 };
const rights = ['observe', 'edit'] as const;

function noNetwork(): never {
  throw new Error('no network');
}

async function setUp() {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-users-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const provider = new Provider();
  onTestFinished(() => provider.close());
  const jwt = { ...(await provider.listen()), rights };
  const dataDir = join(folder, 'device');

  async function startServer(name: string, secretApi = SECRET, listen = '127.0.0.1:0') {
    const options = { dataDir: join(folder, name), listen, secretApi, jwt };
    const server = await startNode({ ...options, log: 'silent' });
    onTestFinished(server.shutdown);
    await server.client.batch(`CREATE TABLE IF NOT EXISTS notes (id TEXT PRIMARY KEY);
      REPLACE INTO notes VALUES ('of ${name}')`);
    return { ...server, restart: () => startServer(name, secretApi, new URL(server.url).host) };
  }

  let stop = async (): Promise<void> => {};
  onTestFinished(() => stop());
  /** Stops the previous user's node. */
  async function signIn(url: string, more: StartOptions) {
    await stop();
    const node = await startNode({
      observe: [url],
      dataDir,
      log: 'silent',
      ...more,
      offline: true,
    });
    stop = node.shutdown;
    return { ...node, read: () => node.client.queryColumn(NOTES) };
  }

  const issue = (sub: string, more = {}) => provider.issue({ sub, quorlite: { rights }, ...more });
  const stores = (text: string): boolean =>
    readdirSync(dataDir, { withFileTypes: true })
      .filter((entry) => entry.isFile())
      .some(({ name }) => readFileSync(join(dataDir, name)).includes(text));
  return { startServer, signIn, issue, stores, dataDir };
}

test("another cluster's user gets neither the rows nor the outbox, which its own user sends later", async () => {
  const { startServer, signIn, stores } = await setUp();
  const bobSecret = `${SECRET}-of-bob`;
  const [home, other] = [await startServer('ann'), await startServer('bob', bobSecret)];
  const ann = await signIn(home.url, { token: SECRET });
  await ann.client.ready();
  await home.shutdown();
  await ann.client.execute(ADD, ['unsent']);

  const bob = await signIn(other.url, { token: bobSecret });
  expect(await bob.read()).toEqual(['of bob']);
  expect(await bob.sync.pending()).toEqual([]);
  expect(await errorOf(bob.sync.resume())).toMatchObject({ code: 'FORBIDDEN' });
  expect(stores(SECRET)).toBe(false);

  await home.restart();
  const back = await signIn(home.url, { token: SECRET });
  expect(await back.read()).toEqual(['of ann', 'unsent']);
  await expect.poll(() => back.sync.status()).toMatchObject({ pending: 0, rejected: 0 });
  expect(await other.client.queryColumn(NOTES)).toEqual(['of bob']);
});

test('offline, only the same subject at the same URL reads, also with an expired token', async () => {
  const { startServer, signIn, issue, stores } = await setUp();
  const server = await startServer('all');
  const { url } = server;
  const token = issue('ann');
  const first = await signIn(url, { token });
  await first.client.ready();
  await server.shutdown();
  await first.client.execute(ADD, ['unsent']);

  for (const [at, options] of [
    [url, { token: issue('bob') }],
    [url, { token: () => issue('bob'), user: 'ann' }],
    [url, { token: noNetwork, user: 'bob' }],
    [url, {}],
    [`${url}/databases/other`, { token: noNetwork }],
    [`${url}/databases/other`, { token }],
  ] as const) {
    const { client, sync } = await signIn(at, options);
    await expect.poll(() => sync.status().lastError).not.toBe(null);
    const calls = [
      client.query(NOTES, [], BRIEFLY),
      client.query(NOTES, [], { ...BRIEFLY, consistency: 'session' }),
      client.execute(ADD, ['bob'], BRIEFLY),
      sync.pending(BRIEFLY),
    ];
    expect(await Promise.all(calls.map(errorOf))).toMatchObject(calls.map(() => HIDDEN));
  }

  const unknown = await signIn(url, { token: noNetwork });
  await expect.poll(() => unknown.sync.status().lastError).not.toBe(null);
  const needsUser = { ...HIDDEN, hint: expect.stringContaining('pass the option user') };
  const [read, ...others] = await Promise.all(
    [
      unknown.client.query(NOTES, [], BRIEFLY),
      unknown.client.query(NOTES, [], { ...BRIEFLY, consistency: 'session' }),
      unknown.client.execute(ADD, ['bob'], BRIEFLY),
      unknown.sync.pending(BRIEFLY),
    ].map(errorOf),
  );
  expect(read).toMatchObject({ ...needsUser, message: expect.stringContaining('user is not set') });
  expect(others).toMatchObject(others.map(() => needsUser));

  const expired = issue('ann', { exp: 1 });
  for (const options of [
    { token: expired },
    { token: async () => expired },
    { token: noNetwork, user: 'ann' },
    { token, observe: [url.replace('127.0.0.1', 'localhost'), url] },
  ]) {
    const ann = await signIn(url, options);
    expect(await ann.read()).toEqual(['of all', 'unsent']);
    expect(await ann.sync.pending()).toHaveLength(1);
  }
  expect(stores(token.split('.')[2]!)).toBe(false);
});

test("the next user of one database never has the previous one's writes, also after a restart offline", async () => {
  const { startServer, signIn } = await setUp();
  let server = await startServer('all');
  const { url } = server;
  const create = async (name: string) =>
    (await server.client.tokens.create(name, { rights })).token;
  const [annToken, bobToken] = [await create('ann'), await create('bob')];
  const ann = await signIn(url, { token: annToken });
  await ann.client.ready();
  await server.shutdown();
  await ann.client.execute(ADD, ['unsent']);
  await ann.shutdown();
  server = await server.restart();

  for (const isOnline of [true, false]) {
    if (!isOnline) await server.shutdown();
    const bob = await signIn(url, { token: () => bobToken });
    expect(await bob.read()).toEqual(['of all']);
    expect(await bob.sync.pending()).toEqual([]);
    expect(await errorOf(bob.client.execute(ADD, ['bob']))).toMatchObject(HIDDEN);
    expect(await errorOf(bob.sync.resume())).toMatchObject({ code: 'FORBIDDEN' });
  }
  server = await server.restart();
  await signIn(url, { token: () => annToken, user: 'ann' });
  await expect.poll(() => server.client.queryColumn(NOTES)).toEqual(['of all', 'unsent']);
  const renewed = await create('ann2');
  await server.shutdown();
  const offline = await signIn(url, { token: () => renewed, user: 'ann' });
  expect(await offline.read()).toEqual(['of all', 'unsent']);
});

test("the rows are hidden while the token function returns another user's token", async () => {
  const { startServer, signIn, issue } = await setUp();
  const { url } = await startServer('all');
  let sub = 'ann';
  const { client, read } = await signIn(url, {
    token: () => issue(sub, { iat: Date.now() / 1000, exp: Date.now() / 1000 + 1 }),
  });
  await client.ready();
  sub = 'bob';
  await expect.poll(() => errorOf(client.query(NOTES, [], BRIEFLY))).toMatchObject(HIDDEN);
  expect(await errorOf(client.execute(ADD, ['bob'], BRIEFLY))).toMatchObject(HIDDEN);
  sub = 'ann';
  expect(await read()).toEqual(['of all']);
});

test('while the token function fails, the storage needs the option user', async () => {
  const { addDevice } = await withCluster({ size: 1, token: SECRET });
  const device = await addDevice({ token: () => SECRET, user: 'ann' });
  await (await device.node.client.execute(INCREMENT)).confirmed;
  device.options = { token: noNetwork };
  expect(await errorOf(device.reload())).toMatchObject({
    ...HIDDEN,
    hint: expect.stringContaining('option user'),
  });
  device.options = { token: noNetwork, user: 'ann' };
  expect(await (await device.reload()).client.queryValue(TALLY)).toBe(1);
});

test('a plain observer hides its stored rows from a token that the cluster refuses', async () => {
  const { startServer, issue, dataDir } = await setUp();
  const server = await startServer('all');
  async function readAs(token: string, timeoutMs?: number): Promise<unknown> {
    const node = await startNode({ observe: [server.url], token, dataDir, log: 'silent' });
    const read = node.client.queryColumn(NOTES, [], { consistency: 'stale', timeoutMs });
    return read.catch((error) => error).finally(node.shutdown);
  }
  expect(await readAs(issue('ann'))).toEqual(['of all']);
  expect(await readAs(issue('bob', { quorlite: { rights: [] } }), 300)).toMatchObject(HIDDEN);
  expect(await readAs(issue('ann', { exp: 1 }))).toEqual(['of all']);
  expect(await readAs(issue('bob'))).toEqual(['of all']);
});
