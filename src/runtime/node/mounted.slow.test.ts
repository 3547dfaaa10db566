/** Nodes mounted under a path in an existing server. */
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { Hono } from 'hono';
import { mount as mountInHono } from 'hono/mount';
import { Hono as Hono4 } from 'hono-4';
import { afterAll, afterEach, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { proves } from '../../../test/support/proves.ts';
import type { NodeConfig } from '../../config/node-config.ts';
import { connect } from '../servers/connect.ts';
import type { RunningNode } from '../servers/running-node.ts';
import { startNode } from './start-node.ts';

const servers: Server[] = [];
const nodes: RunningNode[] = [];

// Hono's adapter replaces these globals, as it does in a user's program. The next test file needs
// the originals.
const { Request: realRequest, Response: realResponse } = globalThis;
afterAll(() => {
  Object.defineProperties(globalThis, {
    Request: { value: realRequest },
    Response: { value: realResponse },
  });
});

afterEach(async () => {
  await Promise.all(nodes.splice(0).map((node) => node.shutdown()));
  for (const server of servers.splice(0)) {
    server.closeAllConnections();
    await new Promise((resolve) => server.close(resolve));
  }
});

/** Starts an application's server. */
async function existing(): Promise<{ server: Server; url: string }> {
  const server = createServer();
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  return { server, url: `http://127.0.0.1:${port}` };
}

/** Starts a node in `server`. Upgrades that the node does not handle are added to `refused`. */
async function mount(
  server: Server,
  config: NodeConfig,
  listener: (node: RunningNode) => RequestListener,
  refused: string[] = [],
): Promise<RunningNode> {
  const node = await startNode({
    listen: false,
    storage: 'memory',
    log: 'silent',
    secretApi: 'none',
    ...config,
  });
  nodes.push(node);
  server.on('request', listener(node));
  server.on('upgrade', (request, socket, head) => {
    if (node.handleUpgrade(request, socket, head)) return;
    refused.push(request.url!);
    socket.destroy();
  });
  return node;
}

function below(prefix: string): (node: RunningNode) => RequestListener {
  return (node) => getRequestListener(new Hono().all(`${prefix}/*`, mountInHono(node.fetch)).fetch);
}

const inHono4 = (node: RunningNode): RequestListener =>
  getRequestListener(new Hono4().mount('/db', node.fetch).fetch);

const allInHono4 = (node: RunningNode): RequestListener =>
  getRequestListener(new Hono4().all('/db/*', (c) => node.fetch(c.req.raw)).fetch);

const all = (node: RunningNode): RequestListener => {
  const app = new Hono().get('/', (c) => c.text('not the node'));
  app.all('/db/*', (c) => node.fetch(c.req.raw));
  return getRequestListener(app.fetch);
};

const routed = (node: RunningNode): RequestListener => {
  const sub = new Hono().all('*', (c) => node.fetch(c.req.raw));
  return getRequestListener(new Hono().route('/db', sub).fetch);
};

async function query(url: string, sql: string): Promise<unknown> {
  const response = await fetch(`${url}/v1/query`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ sql }),
  });
  return ((await response.json()) as { readonly rows: unknown }).rows;
}

const WAYS: [name: string, listener: (node: RunningNode) => RequestListener][] = [
  ['hono/mount', below('/db')],
  ['app.mount of Hono 4', inHono4],
  ['app.all of Hono 4', allInHono4],
  ['app.all', all],
  ['app.route', routed],
  ['no framework', (node) => getRequestListener(node.fetch)],
];

/** A page's links and assets, resolved as a browser would. */
async function linksOf(page: string): Promise<URL[]> {
  const response = await fetch(page);
  const html = await response.text();
  const base = /<base href="([^"]*)"/.exec(html)?.[1] ?? '';
  const links = [...html.matchAll(/<(?:a|link|script)[^>]* (?:href|src)="([^"]*)"/g)];
  return links.map(([, link]) => new URL(link!, new URL(base, response.url)));
}

test.each(WAYS)('links of pages served under a path resolve: %s', async (_name, listener) => {
  for (const console of [true, false]) {
    const { server, url } = await existing();
    await mount(server, { advertise: `${url}/db`, console }, listener);
    for (const page of [`${url}/db`, `${url}/db/`]) {
      const links = (await linksOf(page)).filter(({ protocol }) => protocol === 'http:');
      expect(links.length).toBeGreaterThan(2);
      for (const link of links)
        expect([link.href, (await fetch(link)).status]).toEqual([link.href, 200]);
    }
  }
});

test('a node mounted under an unconfigured path responds with a hint', async () => {
  const { server, url } = await existing();
  await mount(server, {}, all);
  const answer = await fetch(`${url}/db/v1/cluster`);
  expect(await answer.json()).toMatchObject({
    code: 'NOT_FOUND',
    hint: expect.stringContaining('under /db, include that path in advertise'),
  });
  const db = connect(`${url}/db`);
  await expect(db.query('SELECT 1')).rejects.toMatchObject({
    code: 'NOT_FOUND',
    hint: expect.stringContaining('advertise'),
  });
  await db.close();
});

test.each(WAYS)(
  'HTTP and WebSockets work under a path: %s',
  { timeout: 30_000, ...proves('Mounted in your server or Durable Object', 'Node.js') },
  async (_name, listener) => {
    const { server, url } = await existing();
    const refused: string[] = [];
    await mount(server, { advertise: `${url}/db` }, listener, refused);
    const db = connect(`${url}/db/`);
    await db.execute('CREATE TABLE t (a)');
    await db.execute('INSERT INTO t VALUES (?)', [7]);
    await db.close();
    expect(await query(`${url}/db`, 'SELECT a FROM t')).toEqual([[7]]);
    const missing = await fetch(`${url}/db/nowhere?x=1`);
    expect([missing.status, missing.headers.get('content-type')]).toEqual([
      404,
      'application/problem+json',
    ]);
    const wrongMethod = await fetch(`${url}/db/v1/query`);
    expect([wrongMethod.status, wrongMethod.headers.get('allow')]).toEqual([405, 'POST, OPTIONS']);
    // The plain page, or the console where it was built.
    const page = await (await fetch(`${url}/db/`)).text();
    expect(page).toMatch(/<title>Quorlite/);
    const document = (await (await fetch(`${url}/db/openapi.json`)).json()) as { servers: unknown };
    expect(document.servers).toEqual([{ url: '/db' }]);
    expect(refused).toEqual([]);
    const elsewhere = connect(`${url}/else`);
    await expect(elsewhere.query('SELECT 1')).rejects.toThrow(
      /Quorlite node at .*\/else|\/else reaches a Quorlite node/,
    );
    await elsewhere.close();
    expect(new Set(refused)).toEqual(new Set(['/else/v1/stream']));
  },
);

test('three nodes mounted under paths of separate servers form a cluster', async () => {
  const homes = await Promise.all([existing(), existing(), existing()]);
  const urls = Object.fromEntries(homes.map(({ url }, i) => [i + 1, `${url}/base/node-${i + 1}`]));
  const started = await Promise.all(
    homes.map(({ server }, i) =>
      mount(
        server,
        { id: i + 1, nodes: urls, secretRaft: 'a secret of sixteen' },
        below(`/base/node-${i + 1}`),
      ),
    ),
  );
  const db = connect(Object.values(urls));
  await db.execute('CREATE TABLE t (a)');
  for (const node of started) {
    await node.client.execute('INSERT INTO t VALUES (?)', [node.id]);
  }
  expect(await db.query('SELECT a FROM t ORDER BY a')).toEqual([{ a: 1 }, { a: 2 }, { a: 3 }]);
  await db.close();
  expect(await query(urls[2]!, 'SELECT count(*) FROM t')).toEqual([[3]]);
}, 60_000);

test('a node behind a proxy serves requests with and without its path prefix', async () => {
  const advertise = 'http://localhost:1/some/db';
  const config: NodeConfig = { listen: '127.0.0.1:0', advertise, storage: 'memory', log: 'silent' };
  const node = await startNode({ ...config, nodes: { 1: advertise } });
  nodes.push(node);
  for (const url of [node.url, `${node.url}/some/db`]) {
    const db = connect(url, { followLeader: false });
    expect(await db.queryOne('SELECT 1 AS a')).toEqual({ a: 1 });
    await db.close();
    expect(await query(url, 'SELECT 2')).toEqual([[2]]);
  }
}, 30_000);

function opens(url: string, protocols: string[] = []): Promise<boolean> {
  const socket = new WebSocket(url.replace('http', 'ws'), protocols);
  return new Promise<boolean>((resolve) => {
    socket.on('open', () => resolve(true)).on('error', () => resolve(false));
  }).finally(() => socket.terminate());
}

test.each([
  [{ secretApi: 'none' }, false],
  [{ secretApi: 'a secret of sixteen' }, false],
  [{ secretApi: 'a secret of sixteen', secretRaft: 'another secret of sixteen' }, true],
])('a single node with %j accepts peer connections: %s', async (secrets, accepts) => {
  const { server, url } = await existing();
  const config = { advertise: `${url}/db`, listen: '127.0.0.1:0', ...secrets };
  const node = await mount(server, config, all);
  expect([await opens(`${url}/db/raft`), await opens(`${node.url}/raft`)]).toEqual([
    accepts,
    accepts,
  ]);
});

test('without secretApi, a node serves its own loopback port, and nothing where it is mounted', async () => {
  const { server, url } = await existing();
  const config = { advertise: `${url}/db`, listen: '127.0.0.1:0', secretApi: undefined };
  const node = await mount(server, config, all);
  expect(await query(node.url, 'SELECT 1')).toEqual([[1]]);
  expect(await (await fetch(`${url}/db/v1/cluster`)).json()).toMatchObject({
    code: 'FORBIDDEN',
    hint: expect.stringContaining('set secretApi'),
  });
  for (const [base, accepts] of [
    [node.url, true],
    [`${url}/db`, false],
  ] as const) {
    const opened = [opens(`${base}/raft`), opens(`${base}/v1/stream`), opens(base, ['hrana3'])];
    expect(await Promise.all(opened)).toEqual(Array(3).fill(accepts));
  }
});
