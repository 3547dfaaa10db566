/** Named databases over real sockets, through a proxy with a local replica of `main`. */

import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { Client } from '../../../src/client/contract.ts';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { DEFAULT_LIMITS } from '../../../src/config/limits.ts';
import { ADMIN, SharedPool } from '../../../src/node/pools.ts';
import { silentLogger } from '../../../src/platform/logger.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { type RunningProxy, startProxy } from '../../../src/tools/proxy/proxy.ts';
import { ReadConnection } from '../../../src/tools/proxy/stream/read-connection.ts';
import { collect, expectCode, join } from '../../support/conformance/client-support.ts';
import { freePorts } from '../../support/process-cluster.ts';

const token = 'the secret of the databases behind a proxy';
const sql = 'SELECT v FROM t';
const STALE = { consistency: 'stale' } as const;
const nodes: RunningNode[] = [];
let proxy: RunningProxy;
let tenant: string;

function clientOf(...args: Parameters<typeof connect>): Client {
  const client = connect(...args);
  onTestFinished(() => client.close());
  return client;
}

/** `node` is 0 for the local replica. */
async function staleRead(path: string, as: string, headers = {}): Promise<object> {
  const response = await fetch(`${proxy.url}${path}/v1/query`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', authorization: `Bearer ${as}`, ...headers },
    body: JSON.stringify({ sql, ...STALE }),
  });
  return {
    node: response.headers.get('quorlite-served-by'),
    ...((await response.json()) as object),
  };
}

beforeAll(async () => {
  const quiet = { storage: 'memory', log: 'error' } as const;
  const member = {
    ...quiet,
    secretApi: token,
    secretRaft: `${token}, for Raft`,
  };
  const [first, second] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  nodes.push(await startNode({ ...member, nodes: { 1: first! } }));
  const { client: db, url } = nodes[0]!;
  nodes.push(
    await startNode({
      ...member,
      id: 2,
      nodes: { 1: url, 2: second! },
      expectExisting: true,
      role: 'learner',
    }),
  );
  await db.batch("CREATE TABLE t (v); INSERT INTO t VALUES ('of main')");
  await db.databases.fork('main', 'acme');
  await db.database('acme').execute("UPDATE t SET v = 'of acme'");
  tenant = (await db.tokens.create('tenant', { rights: ['write', 'read'], databases: ['acme'] }))
    .token;
  await nodes[1]!.client.query(sql);
  proxy = await startProxy({
    urls: nodes.map((node) => node.url),
    listen: { host: '127.0.0.1', port: 0 },
    metrics: undefined,
    listenTls: undefined,
    tls: undefined,
    askStatus: undefined,
    limits: DEFAULT_LIMITS,
    logger: silentLogger,
    startCopy: (config) => startNode({ ...config, ...quiet, observe: [url], token }),
  });
  await vi.waitFor(
    async () => expect(await staleRead('', token)).toMatchObject({ node: '0' }),
    30_000,
  );
});

afterAll(async () => {
  await proxy?.close();
  for (const node of nodes.reverse()) await node.shutdown();
});

test('over HTTP, the local replica serves only main, to tokens that can open it', async () => {
  const fromFollower = { node: '2', rows: [['of acme']] };
  await expect.poll(() => staleRead('/databases/acme', token)).toMatchObject(fromFollower);
  expect(await staleRead('', token, { 'x-namespace': 'acme' })).toMatchObject(fromFollower);
  expect(await staleRead('', tenant)).toMatchObject({ code: 'FORBIDDEN' });
});

test('the second connection of a WebSocket has the same database and rights', async () => {
  const takes = vi.spyOn(ReadConnection.prototype, 'takes');
  onTestFinished(() => takes.mockRestore());
  /** Reads until the second connection serves, and returns its node's id. */
  async function offloaded(db: Client, value: string): Promise<number> {
    takes.mockClear();
    while (!takes.mock.results.at(-1)?.value)
      expect(await db.queryValue(sql, [], STALE)).toBe(value);
    return (takes.mock.contexts.at(-1) as ReadConnection).node.id;
  }
  const admin = clientOf(proxy.url, { token });
  expect(await offloaded(admin, 'of main')).toBe(0);
  expect(await admin.database('acme').queryValue(sql, [], STALE)).toBe('of acme');
  expect(await offloaded(clientOf(`${proxy.url}/databases/acme`, { token }), 'of acme')).toBe(2);
  const limited = clientOf(proxy.url, { token: tenant });
  expect(await offloaded(limited.database('acme'), 'of acme')).toBe(2);
  await expectCode(limited.query(sql, [], STALE), 'FORBIDDEN');
});

test.each([
  ['a WebSocket', {}],
  ['the HTTP fallback', { webSocket: false }],
  ['a custom fetch', { webSocket: false, fetch }],
] as const)('a tenant works over %s, by URL and by handle', async (name, transport) => {
  const options = { token: tenant, ...transport };
  for (const url of [nodes[1]!.url, proxy.url]) {
    for (const db of [
      clientOf(`${url}/databases/acme/`, options),
      clientOf(url, options).database('acme'),
    ]) {
      await db.ready();
      await db.counter(name).add(1);
      await (await db.lock('key')).release();
      expect(await db.queryValue(`${sql} WHERE ? NOTNULL`, [new Date()], STALE)).toBe('of acme');
      expect(await collect(db.stream(sql))).toEqual([{ v: 'of acme' }]);
      expect(new TextDecoder().decode(join(await collect(db.export({ format: 'sql' }))))).toContain(
        'of acme',
      );
      expect(await db.databases.list()).toMatchObject([{ name: 'acme' }]);
      await expectCode(db.database('main').query(sql, [], STALE), 'FORBIDDEN');
    }
    await expectCode(clientOf(`${url}/databases/missing`, options).query(sql), 'NOT_FOUND');
    await expectCode(clientOf(`${url}/databases/-`, options).query(sql), 'BAD_REQUEST');
  }
  expect(await nodes[0]!.client.database('acme').counter(name).get()).toBe(4);
  expect(await nodes[0]!.client.counters()).toEqual([]);
});

test('the SQL and rqlite clients select a database', async () => {
  const options = { token: tenant };
  const rqlite = `rqlite://ann:${tenant}@${new URL(proxy.url).host}`;
  const all = [
    connectSql(`${proxy.url}/databases/acme`, options),
    clientOf(`${rqlite}/databases/acme`),
    clientOf(rqlite).database('acme'),
  ];
  for (const db of all) {
    expect((await db.execute('UPDATE t SET v = v RETURNING v')).rows).toEqual([{ v: 'of acme' }]);
    expect(await db.queryValue(`${sql} WHERE ? NOTNULL`, [new Date()], STALE)).toBe('of acme');
  }
});

test.each([
  ['/databases/acme/', {}],
  ['/', { 'x-namespace': 'acme' }],
])('a Hrana WebSocket at %s with %o selects a database', async (path, headers) => {
  const socket = new WebSocket(proxy.url.replace('http', 'ws') + path, 'hrana2', { headers });
  onTestFinished(() => socket.close());
  await once(socket, 'open');
  async function send(message: object): Promise<string> {
    socket.send(JSON.stringify(message));
    return String((await once(socket, 'message'))[0]);
  }
  await send({ type: 'hello', jwt: token });
  await send({ type: 'request', request_id: 1, request: { type: 'open_stream', stream_id: 1 } });
  const request = { type: 'execute', stream_id: 1, stmt: { sql } };
  expect(await send({ type: 'request', request_id: 2, request })).toContain('of acme');
});

test.each([
  ['/databases/acme', 'acme'],
  ['/databases/other', 'acme'],
  ['', 'acme'],
])("a token's socket to %j counts for %s, on the proxy and on the node", async (path, payer) => {
  const client = clientOf(proxy.url + path, { token: tenant });
  const upload = () =>
    client.execute('SELECT length(?)', [new Uint8Array(1_000_000)]).catch(() => {});
  const charge = vi.spyOn(SharedPool.prototype, 'charge');
  onTestFinished(() => charge.mockRestore());
  // The second upload follows the response to the proxy's `whoami` call.
  await upload();
  await upload();
  const names = charge.mock.calls.flatMap(([{ owner, database }]) =>
    owner !== ADMIN && typeof database === 'string' && !database.startsWith('token:')
      ? database
      : [],
  );
  expect(new Set(names)).toEqual(new Set([payer]));
});
