/** Shared data in Durable Objects on workerd: the `sharing` property, tokens, and the hibernating signal sockets. */
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import type { AddressInfo } from 'node:net';
import { connect as connectTcp } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { createServer } from 'node:tls';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { ROUTES } from '../../../src/api/app.ts';
import type { ConnectOptions } from '../../../src/client/remote/remote-client.ts';
import { webClock } from '../../../src/client/remote/web-clock.ts';
import { syncNetwork } from '../../../src/features/devices/servers/sync-network.ts';
import { createHttpLink } from '../../../src/features/devices/sharing/device/http-link.ts';
import { NO_CURSOR } from '../../../src/features/devices/sharing/wire/pull.ts';
import { PullExchange } from '../../../src/features/devices/sharing/wire/pull-exchange.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { ask, SECRET } from '../../support/access.ts';
import { BROWSER_FOLDER, ensureBuilt } from '../../support/build.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { launchChromium, NO_CHROMIUM, serveFiles } from '../../support/chromium.ts';
import { fencedBlocks } from '../../support/doc-blocks.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { eventually, patientClient } from '../../support/process-cluster.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../support/sharing.ts';
import { SlowLink } from '../../support/slow-link.mjs';
import { MIXED, OwnAuthority, pemOf, run } from '../../support/tls.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../support/workerd-kit.ts';
import { MISSING_MINIFLARE, MiniflareWorker } from '../miniflare-kit.ts';
import type { ObjectState } from '../sharing-worker.ts';

const ENTRY = 'test/runtimes/sharing-worker.ts';
/** workerd evicts an object ten seconds after its node has stopped, and a request would postpone that. */
const EVICTED_MS = 16_000;
const IDLE_DEVICES = ciOrCampaign(20, 100);
const FIRST_PULL = { cursor: NO_CURSOR, epochs: [], digests: [], waits: false };

const provider = new Provider();
const undo: (() => unknown)[] = [() => provider.close()];
let variables: { [name: string]: string };
let worker: WorkerdProcess;

function tokenOf(sub: string, claims: object = {}): string {
  return provider.issue({ sub, scope: 'quorlite:sync', ...claims });
}

function listOf(users: readonly string[]): string {
  const members = users.map((user) => `('g', '${user}', 'editor')`);
  return `INSERT INTO lists VALUES ('g', 'first'); INSERT INTO members VALUES ${members};`;
}

async function database(name: string, users = ['ada'], host: string = worker.url) {
  const state = async (changes: Partial<ObjectState> = {}) =>
    (await (await ask(host, null, `/state/${name}`, changes)).json()) as ObjectState;
  async function sql(body: string): Promise<void> {
    expect((await fetch(`${host}/sql/${name}`, { method: 'POST', body })).status).toBe(200);
  }
  await sql(listOf(users));
  return {
    url: `${host}/db/${name}`,
    sql,
    state,
    rename: (to: string) => sql(`UPDATE lists SET name = '${to}'`),
    asleep: () => eventually(async () => !(await state()).isAwake),
    login: async (user: string) => (await fetch(`${host}/login/${name}?user=${user}`)).text(),
  };
}

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-sharing-'));
  undo.push(() => rmSync(folder, { recursive: true }));
  return folder;
}

function adminOf(url: string, options: ConnectOptions = {}) {
  const client = patientClient(url, { token: SECRET, ...options });
  undo.push(() => client.close());
  return client;
}

async function device(url: string, token: () => string | Promise<string>) {
  const options = { observe: [url], token, storage: 'memory', log: 'silent' } as const;
  const node = await startNode({ ...options, offline: true, shared: true });
  undo.push(() => node.shutdown());
  const { client } = node;
  await client.ready({ timeoutMs: 60_000 });
  const sees = (text: string, sql = 'SELECT name FROM lists') =>
    eventually(async () => (await client.queryColumn(sql)).includes(text));
  return { client, sees, sync: node.sync! };
}

/** A device without a database. It pulls all its rows at each signal. */
function lightDevice(url: string, token: string) {
  const link = createHttpLink({ urls: [url], token, clock: webClock(), network: syncNetwork({}) });
  const seen = { pulls: 0, text: '', close: () => link.close() };
  function pull(): void {
    link.pull(new PullExchange(FIRST_PULL).next(), true, (_, bytes) => {
      if (bytes)
        Object.assign(seen, { pulls: seen.pulls + 1, text: Buffer.from(bytes).toString() });
      pull();
    });
  }
  pull();
  undo.push(() => link.close());
  return seen;
}

/** Opens a signal socket. Rejects with the status of a refusal. */
async function listen(url: string, token: string, origin?: string) {
  const address = `${url.replace('http', 'ws')}/v1/sync/signal`;
  const socket = new WebSocket(address, ['quorlite-signal', token], origin ? { origin } : {});
  const messages: string[] = [];
  socket.on('message', (data) => messages.push(String(data)));
  const closed = new Promise<void>((resolve) => {
    socket.on('close', () => resolve());
    socket.on('message', (data) => String(data) === 'close' && resolve());
  });
  await once(socket, 'open');
  socket.on('error', () => {});
  undo.push(() => socket.terminate());
  /** Returns the messages since the last call, once `message` is among them. */
  async function until(message: string): Promise<string[]> {
    if (message === 'pong') socket.send('ping');
    await eventually(async () => messages.includes(message));
    return messages.splice(0);
  }
  return { socket, messages, closed, until };
}

describe.skipIf(MISSING_WORKERD)(`shared data ${MISSING_WORKERD}`, { timeout: 240_000 }, () => {
  beforeAll(async () => {
    ensureBuilt();
    const defaultGrant = { rights: ['sync'], databases: ['*'] };
    const PROVIDER = JSON.stringify({ ...(await provider.listen()), defaultGrant });
    variables = { QUORLITE_SECRET_API: SECRET, PROVIDER };
    const options = { entry: ENTRY, evicts: true, strict: false } as const;
    worker = await WorkerdProcess.create({ ...options, variables: () => variables });
    undo.push(() => worker.destroy());
    await worker.start();
  });
  afterAll(async () => {
    for (const step of undo.reverse()) await step();
  });

  test.concurrent(`an object with ${IDLE_DEVICES} idle devices is evicted, and the next write reaches all`, async () => {
    const users = Array.from({ length: IDLE_DEVICES }, (_, i) => `user${i}`);
    const db = await database('idle', users);
    const real = await Promise.all(
      users.slice(0, 2).map((user) => device(db.url, () => db.login(user))),
    );
    const light = users.slice(2).map((user) => lightDevice(db.url, tokenOf(user)));
    const member = await listen(db.url, tokenOf('user0'));
    await eventually(async () => light.every(({ pulls }) => pulls >= 2));
    for (let round = 1, wasEvicted = false; !wasEvicted; round++) {
      await db.asleep();
      const { constructions } = await db.state();
      await sleep(round * EVICTED_MS);
      await member.until('pong');
      const slept = (await db.state()).constructions === constructions;
      const name = `round ${round}`;
      await db.rename(name);
      await member.until('pull');
      await eventually(async () => light.every(({ text }) => text.includes(name)));
      for (const { sees } of real) await sees(name);
      wasEvicted = slept && (await db.state()).constructions > constructions;
    }
    await real[0]!.client.act('add', { group: 'g', id: 'a', text: 'Tent' });
    await real[1]!.sees('user0', 'SELECT author FROM items');
  });

  test.concurrent('a migration or definition at a start signals, and an invalid definition is logged', async () => {
    const db = await database('deployed');
    const { sees } = await device(db.url, () => tokenOf('ada'));
    const admin = adminOf(db.url);
    async function restart(changes: Partial<ObjectState>): Promise<unknown[]> {
      await db.state(changes);
      await db.asleep();
      return admin.queryColumn('SELECT version FROM quorlite_sharing');
    }
    await restart({ migrates: true });
    await sees('migrated');
    await db.asleep();
    const stranger = await listen(db.url, tokenOf('bob'));
    expect(await restart({ sharing: { ...LISTS, version: 2 } })).toEqual([2]);
    await stranger.until('pull');
    expect(await restart({ sharing: { ...LISTS, version: 3, actions: {} } })).toEqual([2]);
    await eventually(async () => worker.output.includes('sharing failed'));
    expect(worker.output).not.toContain('does not fit the migrated schema');
    await restart({ audits: true, sharing: { ...LISTS, version: 2 } });
    await eventually(async () => /does not fit the migrated schema.*tick/s.test(worker.output));
  });

  test.concurrent('users wait while the deployed rules are not in force, and lose no call', async () => {
    const db = await database('stricter');
    const { client, sync } = await device(db.url, () => tokenOf('ada'));
    const admin = adminOf(db.url);
    const headers = { authorization: `Bearer ${tokenOf('ada')}` };
    async function deploy(version: number, actions: object): Promise<string[]> {
      await db.state({ sharing: { ...LISTS, version, actions: { ...LISTS.actions, ...actions } } });
      await db.asleep();
      return responses();
    }
    /** The responses to an action and to a pull. */
    async function responses(): Promise<string[]> {
      const args = JSON.stringify({ args: { group: 'g', who: 'eve' } });
      const json = { ...headers, 'content-type': 'application/json' };
      const binary = { ...headers, 'content-type': 'application/octet-stream' };
      const pull = new PullExchange(FIRST_PULL).next() as Uint8Array<ArrayBuffer>;
      const both = [
        await fetch(`${db.url}/v1/actions/remove`, { method: 'POST', headers: json, body: args }),
        await fetch(`${db.url}/v1/sync/pull`, { method: 'POST', headers: binary, body: pull }),
      ];
      return Promise.all(both.map(async (one) => (one.ok ? 'ok' : (await one.json()).code)));
    }
    const WAITS = ['NOT_READY', 'NOT_READY'];
    const lax = { remove: { ...LISTS.actions.remove, allow: ['owner', 'editor'] } };
    const strict = { remove: { ...LISTS.actions.remove, allow: ['admin'] } };
    expect(await deploy(2, lax)).toEqual(['ok', 'ok']);
    expect(await deploy(2, strict)).toEqual(WAITS);
    expect(await deploy(3, { ...strict, broken: { allow: 'self', run: ['SELECT x'] } })).toEqual(
      WAITS,
    );
    // A rollback.
    expect(await deploy(1, strict)).toEqual(WAITS);

    const call = await client.act('add', { group: 'g', id: 'a', text: 'Tent' });
    expect(await admin.queryColumn('SELECT id FROM items')).toEqual([]);
    // It only adds to the deployed rules, so the waiting device gets through without a restart.
    const actions = { ...LISTS.actions, ...strict, again: LISTS.actions.tick };
    await admin.share({ ...LISTS, version: 3, actions });
    await call.confirmed;
    expect(await admin.queryColumn('SELECT id FROM items')).toEqual(['a']);
    expect(await deploy(1, strict)).toEqual(['FORBIDDEN', 'ok']);

    // The action that only the stored version has waits, also in an upload.
    const args = { group: 'g', id: 'a' };
    const again = await fetch(`${db.url}/v1/actions/again`, {
      method: 'POST',
      headers: { ...headers, 'content-type': 'application/json' },
      body: JSON.stringify({ args }),
    });
    expect(await again.json()).toMatchObject({ code: 'NOT_READY' });
    const queued = await client.act('again' as 'tick', args);
    await eventually(async () =>
      /lacks the action again/.test(`${sync.status().lastError?.message}`),
    );
    const lists = { ...LISTS.tables.lists, columns: ['id'] };
    await db.state({ sharing: { ...LISTS, actions, tables: { ...LISTS.tables, lists } } });
    await db.asleep();
    // So does everything, if the stored version shares a column that the deployed one does not.
    expect(await responses()).toEqual(WAITS);
    await deploy(4, actions);
    await queued.confirmed;
  });

  test.concurrent('with 1,000 groups, a device downloads little for a row, an action or a full feed', async () => {
    const db = await database('traffic');
    await db.sql(`INSERT INTO lists SELECT printf('%073d', value), '' FROM generate_series(0, 1000);
      INSERT INTO members SELECT id, 'ada', 'editor' FROM lists WHERE name = '' AND id + 0 > 0;
      INSERT INTO items (id, list, text) SELECT uuid4(), 'g', hex(randomblob(100)) FROM generate_series(1, 10000)`);
    const link = new SlowLink();
    undo.push(() => link.close());
    const { sees } = await device(`${await link.relay(worker.url)}/db/traffic`, () =>
      tokenOf('ada'),
    );
    /** The bytes on the wire from before `change` until the device has a result. */
    async function costOf(change: () => Promise<unknown>, text: string, sql: string) {
      const before = link.bytesUp + link.bytesDown;
      await change();
      await sees(text, sql);
      return link.bytesUp + link.bytesDown - before;
    }
    const text = "SELECT text FROM items WHERE id = 'a'";
    const put = (value: string) =>
      db.sql(`REPLACE INTO items (id, list, text) VALUES ('a', 'g', '${value}')`);
    // By now, the signal socket is open.
    for (const value of ['1', '2']) await costOf(() => put(value), value, text);
    await db.asleep();
    expect(await costOf(() => put('Tent'), 'Tent', text)).toBeLessThan(5000);

    async function overflow(): Promise<void> {
      link.set({ bitsPerSecond: 0 });
      await put('Tarp');
      for (let count = 0; count < 12; count++)
        await db.sql(
          "UPDATE lists SET name = hex(randomblob(25000)) WHERE id = printf('%073d', 0)",
        );
      link.set({});
    }
    const twoPercent = 0.02 * 10_000 * 236;
    expect(await costOf(overflow, 'Tarp', text)).toBeLessThan(twoPercent);

    const actions = { ...LISTS.actions, again: LISTS.actions.tick };
    const share = () => adminOf(db.url).share({ ...LISTS, version: 2, actions });
    const version = "SELECT version || '' FROM quorlite_sharing";
    expect(await costOf(share, '2', version)).toBeLessThan(twoPercent);
  });

  test.concurrent('a reset, a failure and a deletion close the sockets, and a device misses no write', async () => {
    const db = await database('resets');
    const { sees } = await device(db.url, () => tokenOf('ada'));
    let { closed } = await listen(db.url, tokenOf('ada'));
    await Promise.all([db.rename('around a reset'), fetch(`${db.url}/reset`)]);
    await closed;
    await sees('around a reset');

    ({ closed } = await listen(db.url, tokenOf('ada')));
    await db.state({ fails: true });
    await ask(db.url, SECRET, '/v1/execute', { sql: 'DELETE FROM items' });
    await closed;
    await db.state({ fails: false });
    await db.rename('after a failure');
    await sees('after a failure');

    ({ closed } = await listen(db.url, tokenOf('ada')));
    await worker.get('/drop/resets');
    await closed;
  });

  test.concurrent('an expired socket closes at its next signal, and its device renews the token', async () => {
    const db = await database('expiry');
    let expiresAt = 0;
    let lifeMs = 2000;
    function brief(): string {
      lifeMs += 500;
      expiresAt = Date.now() + lifeMs;
      return tokenOf('ada', { exp: expiresAt / 1000 });
    }
    const { sees } = await device(db.url, brief);
    await db.asleep();
    let member: Awaited<ReturnType<typeof listen>> | null = null;
    while (member === null) member = await listen(db.url, brief()).catch(() => null);
    await eventually(async () => Date.now() > expiresAt);
    await member.until('pong');
    await db.rename('later');
    await member.closed;
    expect(member.messages).toEqual(['close']);
    await eventually(() => member.socket.readyState !== WebSocket.OPEN);
    await sees('later');
  });

  test.concurrent('a socket needs the sync right, and a user has at most 16', async () => {
    const { url } = await database('sockets');
    const other = await database('other');
    await expect(listen(url, 'nonsense')).rejects.toThrow('401');
    await expect(listen(url, await other.login('ada'))).rejects.toThrow('401');
    await expect(listen(url, SECRET)).rejects.toThrow('403');
    const reader = tokenOf('ada', { quorlite: { rights: ['read'], databases: ['sockets'] } });
    await expect(listen(url, reader)).rejects.toThrow('403');
    await expect(listen(url, tokenOf('ada'), 'https://other.example')).rejects.toThrow('403');
    await expect(listen(`${url}/databases/none`, tokenOf('ada'))).rejects.toThrow('404');
    const elsewhere = tokenOf('ada', { quorlite: { rights: ['sync'], databases: ['team'] } });
    await expect(listen(url, elsewhere)).rejects.toThrow('401');
    const open = () => listen(url, tokenOf('ada'));
    const [first, second] = await Promise.all(Array.from({ length: 16 }, open));
    await expect(open()).rejects.toThrow('429');
    await listen(url, tokenOf('bob'));
    first!.socket.close();
    second!.socket.send('anything else');
    await Promise.all([first!.closed, second!.closed]);
    for (let freed = 0; freed < 2; freed++)
      await eventually(() => open().then(Boolean, () => false));
  });

  test.concurrent('a sync token reaches nothing else through either router', async () => {
    const db = await database('rights');
    expect(await (await worker.get('/login/rights')).text()).toBe('BAD_REQUEST');
    const targets = [
      [db.url, await db.login('ada')],
      [worker.url, tokenOf('ada')],
    ] as const;
    for (const [url, token] of targets) {
      for (const { method, path, access, admitsSync } of ROUTES) {
        if (admitsSync || ['open', 'page', 'sync'].includes(access)) continue;
        const response = await ask(url, token, `${method} ${path.replace(/:\w+(\{.*\})?/g, '1')}`);
        expect(response.status, `${method} ${path}: ${await response.text()}`).toBe(403);
      }
      const client = patientClient(url, { token });
      undo.push(() => client.close());
      await expect(client.query('SELECT 1')).rejects.toMatchObject({ code: 'FORBIDDEN' });
    }
    expect((await ask(worker.url, tokenOf('ada'), 'DELETE /nodes/0')).status).toBe(404);
  });

  test.concurrent('in a subclass with sockets of its own, pulls wait instead', async () => {
    const db = await database('own-sockets');
    await expect(listen(db.url, tokenOf('ada'))).rejects.toThrow('404');
    const { sees } = await device(db.url, () => tokenOf('ada'));
    await db.rename('second');
    await sees('second');
  });

  test.concurrent('each object of a cluster signals, and closes its sockets when it is cut off', async () => {
    const cluster = await WorkerdProcess.create({
      entry: ENTRY,
      variables: (url) => ({
        ...variables,
        QUORLITE_SECRET_RAFT: 'secret-of-the-nodes-1',
        QUORLITE_NODES: [1, 2, 3].map((id) => `${id}=${url}/nodes/${id}`).join(),
      }),
    });
    undo.push(() => cluster.destroy());
    await cluster.start();
    const urls = [1, 2, 3].map((id) => `${cluster.url}/nodes/${id}/databases/main`);
    const admin = adminOf(urls[0]!);
    await admin.batch(LISTS_SCHEMA + listOf(['ada']), { atomic: true });
    await admin.share(LISTS);
    const token = tokenOf('ada');
    const { client } = await device(urls[1]!, () => token);
    const light = urls.map((url) => lightDevice(url, token));
    await eventually(async () => light.every(({ pulls }) => pulls >= 2));
    await client.act('add', { group: 'g', id: 'a', text: 'A large tent' });
    await eventually(async () => light.every(({ text }) => text.includes('A large tent')));
    for (const { close } of light) close();

    const { closed } = await listen(urls[0]!, token);
    await admin.close();
    for (const id of [2, 3]) {
      await ask(cluster.url, null, `/state/node-${id}`, { fails: true });
      await cluster.get(`/nodes/${id}/reset`);
    }
    await closed;
  });

  test.skipIf(MISSING_MINIFLARE).concurrent('a restore signals', async () => {
    const options = { entry: ENTRY, buckets: ['BACKUPS'], variables: () => variables };
    const host = await MiniflareWorker.create(options);
    undo.push(() => host.destroy());
    await host.start();
    const db = await database('restored', ['ada'], host.url);
    // Backup calls are not repeated if hibernation closes their WebSocket, or a busy object misses a ping.
    const admin = adminOf(db.url, { webSocket: false, limits: { graceMs: 60_000 } });
    const { index } = await admin.backups.flush();
    await db.rename('second');
    const { sees } = await device(db.url, () => db.login('ada'));
    await db.asleep();
    await admin.backups.restore({ index });
    await sees('first');
  });

  test.concurrent("the guide's Worker", async () => {
    const folder = newFolder();
    const blocks = fencedBlocks('docs/guides/workers-recipes.md');
    const files = {
      index: blocks.find(({ code }) => code.includes('sharing = sharing'))!.code,
      migrations: `export default ${JSON.stringify([{ id: 1, name: 'lists', sql: LISTS_SCHEMA }])}`,
      sharing: `export default ${JSON.stringify(LISTS)}`,
      auth: "export const signedInUser = async () => 'ada'",
    };
    for (const [name, code] of Object.entries(files))
      writeFileSync(join(folder, `${name}.js`), code);
    const options = { entry: join(folder, 'index.js'), className: 'Lists' };
    const host = await WorkerdProcess.create({ ...options, variables: () => variables });
    undo.push(() => host.destroy());
    await host.start();
    const open = () => device(`${host.url}/db`, async () => (await host.get('/token')).text());
    const [phone, laptop] = await Promise.all([open(), open()]);
    await phone.client.act('create', { group: groupKey('ada'), name: 'Trip' });
    await laptop.sees('Trip');
  });

  test.skipIf(NO_CHROMIUM).concurrent('a web page on another origin gets signals', async () => {
    const db = await database('browser');
    const files = await serveFiles(BROWSER_FOLDER);
    undo.push(() => files.close());
    const browser = await launchChromium();
    undo.push(() => browser.close());
    const page = await (await browser.newContext()).newPage();
    await page.goto(files.url);
    const options = { observe: [db.url], token: tokenOf('ada'), offline: true, shared: true };
    await page.evaluate(`import('/quorlite.js').then(async ({ startNode, opfs }) => {
      globalThis.node = await startNode({ ...${JSON.stringify(options)}, storage: opfs('ada') });
      await node.client.ready({ timeoutMs: 60000 });
    })`);
    await eventually(async () => (await db.state()).sockets === 1);
    await db.rename('second');
    const read = "node.client.queryColumn('SELECT name FROM lists')";
    await eventually(async () => String(await page.evaluate(read)) === 'second');
  });

  test.concurrent('a wake writes nothing and signals no device, and a write signals only its users', async () => {
    // Their tags are equal.
    const [ada, bob] = ['a', 'b'].map((first) => first + '€'.repeat(254)) as [string, string];
    const db = await database('wakes', [ada]);
    const { sees } = await device(db.url, () => tokenOf(ada));
    await db.rename('replayed');
    await sees('replayed');
    await db.asleep();
    const member = await listen(db.url, tokenOf(ada));
    const stranger = await listen(db.url, tokenOf(bob));
    const admin = adminOf(db.url);
    await db.asleep();
    const log = await (await ask(db.url, SECRET, 'GET /v1/log?from=1')).text();
    expect(log.match(/(?<="op":")(migrate|share)/g)).toEqual(['migrate', 'share']);
    expect(await member.until('pong')).toEqual(['pong']);
    await db.asleep();
    await db.rename('second');
    await member.until('pull');
    expect(await stranger.until('pong')).toEqual(['pong']);
    await db.asleep();
    await admin.execute('UPDATE members SET user = ?', [bob]);
    await member.until('pull');
    await stranger.until('pull');
  });

  test.concurrent('devices on Node.js, Deno and Bun work over a throttled link with client certificates', async () => {
    const runtimes = MIXED.filter(({ missing }) => !missing);
    const db = await database(
      'slow',
      runtimes.map(({ name }) => name),
    );
    const authority = new OwnAuthority('devices', newFolder());
    const secure = { ...pemOf(authority.issue('proxy')), ca: readFileSync(authority.ca) };
    const upgraded = new Set<string>();
    const proxy = createServer({ ...secure, requestCert: true }, (socket) => {
      const upstream = connectTcp(Number(new URL(worker.url).port), '127.0.0.1');
      const name = String(socket.getPeerCertificate().subject.CN);
      upstream.on('data', (data) => data.includes('HTTP/1.1 101') && upgraded.add(name));
      pipeline(socket, upstream, socket, () => {});
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    const link = new SlowLink({ bitsPerSecond: 4e6, rttMs: 50 });
    undo.push(
      () => proxy.close(),
      () => link.close(),
    );
    const relay = await link.relay(`http://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
    const observe = [`https://${new URL(relay).host}/db/slow`];
    const runs = runtimes.map(({ name, command }) => {
      const tls = { ...authority.issue(name), ca: authority.ca };
      const options = JSON.stringify({ observe, tls, token: tokenOf(name) });
      return run([...command, join(import.meta.dirname, 'sharing-device.mjs'), options]);
    });
    const written = async (): Promise<void> => {
      await eventually(async () => upgraded.size === runtimes.length);
      // The response has two parts.
      await db.sql(
        "INSERT INTO items (id, list, text) VALUES ('large', 'g', hex(randomblob(140000)))",
      );
    };
    const finished = runs.map(async (one) => expect(await one).toMatchObject({ code: 0 }));
    await Promise.all([written(), ...finished]);
    const copies =
      "SELECT author FROM items WHERE text = (SELECT substr(text, -30000) FROM items WHERE id = 'large')";
    expect(new Set(await adminOf(db.url).queryColumn(copies))).toEqual(upgraded);
  });
});
