/**
 * Tests `connect('rqlite://…')` against mock servers whose responses, redirects and errors are
 * modelled on rqlite's API. No real rqlite runs.
 */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { connectRqlite, type RqliteOptions } from '../../../../src/exports/rqlite.ts';
import { parseAddress } from '../../../../src/features/compat/rqlite/client/address.ts';
import { Nodes } from '../../../../src/features/compat/rqlite/client/nodes.ts';
import { eventually } from '../../../support/process-cluster.ts';

type Reply = string | ((response: ServerResponse) => void);

interface Server {
  readonly url: string;
  /** Requests for SQL. */
  readonly asked: { path: string; body: string; authorization: string | undefined }[];
  /** The response to `/nodes`. */
  nodes: Reply;
  /** The release that every response names. Null hides it, as a browser does. */
  version: string | null;
  close(): void;
}

const WRITTEN = '{"results":[{"last_insert_id":1,"rows_affected":1}],"raft_index":7}';
const ROWS = '{"results":[{"columns":["n"],"types":["integer"],"values":[[1]]}]}';
const INSERT = 'INSERT INTO t VALUES (1)';

function status(code: number, body: string = '', headers = {}): Reply {
  return (response) => response.writeHead(code, headers).end(body);
}

function failure(error: string): Reply {
  return JSON.stringify({ results: [], error });
}

function cutOff(response: ServerResponse): void {
  response.write('{"results":[', () => response.destroy());
}

/** Serves `replies` in order, then repeats the last one. */
async function serve(...replies: Reply[]): Promise<Server> {
  const http = createServer(async (request, response) => {
    const {
      url: path = '',
      headers: { authorization },
    } = request;
    let reply = server.nodes;
    if (path.startsWith('/db/')) {
      const count = server.asked.push({ path, body: await text(request), authorization });
      reply = replies[count - 1] ?? replies.at(-1)!;
    }
    response.setHeader('connection', 'close');
    if (server.version !== null) response.setHeader('x-rqlite-version', server.version);
    if (typeof reply === 'string') response.end(reply);
    else reply(response);
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}`;
  const server: Server = {
    url,
    asked: [],
    nodes: status(401),
    version: 'v10.2.7',
    close: () => http.close().closeAllConnections(),
  };
  onTestFinished(server.close);
  return server;
}

function clientOf(servers: Server[], options?: RqliteOptions): Client {
  const db = connectRqlite(
    `rqlite://ann:p%40ss@${servers.map(({ url }) => new URL(url).host)}`,
    options,
  );
  onTestFinished(() => db.close());
  return db;
}

test("a token function renews a refused password, but another user's login is never sent", async () => {
  const server = await serve(status(401), WRITTEN, status(401));
  const logins = ['ann:old', 'ann:new'];
  const db = clientOf([server], { token: async () => logins.shift() ?? 'bob:other' });
  await db.execute(INSERT);
  await expect(db.execute(INSERT)).rejects.toMatchObject({
    code: 'FORBIDDEN',
    outcome: 'not-applied',
  });
  const sent = server.asked.map(({ authorization }) => atob(authorization!.slice('Basic '.length)));
  expect(sent).toEqual(['ann:old', 'ann:new', 'ann:new']);
});

test('requests have the expected path, body and consistency level', async () => {
  const server = await serve(WRITTEN, ROWS);
  const db = clientOf([server]);
  expect(
    await db.txn([{ sql: INSERT, params: [2n ** 62n, Uint8Array.of(1, 255), true] }]),
  ).toMatchObject([{ index: 7 }]);
  expect(server.asked[0]).toEqual({
    path: '/db/execute?blob_array&raft_index&transaction&redirect',
    body: `[["${INSERT}",4611686018427387904,"x'01ff'",1]]`,
    authorization: `Basic ${btoa('ann:p@ss')}`,
  });
  for (const consistency of [
    undefined,
    'session',
    'stale',
    { maxLagMs: 1500 },
    { maxLagMs: 0 },
  ] as const)
    await db.query('SELECT 1', [], { consistency });
  expect(server.asked.slice(1).map(({ path }) => /level=(.*)&redirect/.exec(path)![1])).toEqual([
    'linearizable',
    'linearizable',
    'none',
    'none&freshness=1500ms&freshness_strict',
    'linearizable',
  ]);
});

test.for([
  ['v7.21.4', 'strong'],
  ['v8.9.0', 'strong'],
  ['v8.32.1', 'strong'],
  ['unknown', 'strong'],
  [null, 'strong'],
  ['v8.33.0', 'linearizable'],
  ['v9.0.0', 'linearizable'],
  ['10', 'linearizable'],
] as const)(
  'a linearizable read from a leader of release %s has the level %s',
  async ([version, level]) => {
    const leader = await serve(ROWS);
    leader.version = version;
    const follower = await serve(status(301, '', { location: leader.url }));
    const db = clientOf([follower]);
    await db.query('SELECT 1');
    await db.query('SELECT 1', [], { consistency: 'stale' });
    expect(leader.asked.map(({ path }) => /level=(\w+)/.exec(path)![1])).toEqual([level, 'none']);
  },
);

test('repeated row counts, booleans and missing values are normalized', async () => {
  const db = clientOf([
    await serve(
      WRITTEN,
      '{"results":[{"columns":["a"],"types":["boolean"],"values":[[true]]}]}',
      '{"results":[{"columns":["a"],"types":[""]}]}',
    ),
  ]);
  expect(await db.execute('DROP TABLE t')).toMatchObject({ rowsAffected: 0, lastInsertRowid: 0 });
  expect(await db.query('SELECT a FROM t')).toEqual([{ a: 1 }]);
  expect(await db.query('SELECT a FROM t')).toEqual([]);
  await expect(db.execute('BEGIN')).rejects.toMatchObject({ code: 'SQL_NOT_ALLOWED' });
});

test('a constraint error without a code is recognized by its message', async () => {
  const db = clientOf([await serve('{"results":[{"error":"NOT NULL constraint failed: t.a"}]}')]);
  await expect(db.execute(INSERT)).rejects.toMatchObject({
    code: 'SQL_CONSTRAINT',
    constraint: { kind: 'notNull', columns: ['a'] },
  });
});

test('a 301 is followed with body and password, and remembered', async () => {
  const leader = await serve(WRITTEN);
  const follower = await serve(status(301, '', { location: `${leader.url}/db/execute` }));
  const db = clientOf([follower]);
  await db.execute(INSERT);
  await db.execute(INSERT);
  expect(leader.asked).toEqual([...follower.asked, ...follower.asked]);
  expect(follower.asked).toHaveLength(1);
});

test.each(['list', 'map'])(
  'the leader is discovered in a %s of nodes, unless following it is disabled',
  async (form) => {
    const [leader, follower] = [await serve(WRITTEN), await serve(WRITTEN)];
    const nodes = [
      { id: 'a', api_addr: leader.url, reachable: true, leader: true },
      { id: 'b', reachable: false, leader: false },
    ];
    follower.nodes = JSON.stringify(form === 'list' ? { nodes } : { ...nodes });
    await clientOf([follower]).execute(INSERT);
    await clientOf([follower], { followLeader: false }).execute(INSERT);
    expect(
      [leader, follower].map(({ asked }) => asked.map(({ path }) => path.endsWith('redirect'))),
    ).toEqual([[true], [false]]);
  },
);

test.each(['cannot be reached', 'is in a circle'])(
  'the follower forwards the write if the leader %s',
  async (what) => {
    const leader = await serve(WRITTEN);
    leader.nodes = cutOff;
    const follower: Server = await serve((response) => {
      const location = (what === 'is in a circle' ? follower : leader).url;
      if (response.req.url!.endsWith('redirect')) response.writeHead(301, { location }).end();
      else response.end(WRITTEN);
    });
    expect(await clientOf([follower]).execute(INSERT)).toMatchObject({ rowsAffected: 1 });
    expect(leader.asked).toEqual([]);
  },
);

test('a redirect from TLS to plain HTTP is not followed', () => {
  const nodes = new Nodes(['https://a.example']);
  expect(
    ['http://b.example', 'https://b.example'].map((to) => nodes.follow('https://a.example', to)),
  ).toEqual([false, true]);
});

test('a write is retried if it was certainly not applied', async () => {
  const first = await serve(status(503, 'leader not found\n'), WRITTEN);
  const second = await serve(failure('not ready'), WRITTEN);
  const db = clientOf([first, second]);
  await db.execute(INSERT);
  await db.execute(INSERT);
  first.close();
  await db.execute(INSERT);
  expect([first.asked.length, second.asked.length]).toEqual([3, 2]);
});

test.each<[string, string, Reply]>([
  ['LEADER_CHANGED', 'unknown', failure('leadership lost while committing log')],
  ['NOT_READY', 'unknown', cutOff],
  ['NOT_READY', 'unknown', status(503, 'upstream reset')],
  ['CORRUPT', 'unknown', '<html>'],
  ['CORRUPT', 'unknown', '{"results":[]}'],
  ['SQL_NOT_ALLOWED', 'not-applied', failure('disallowed pragma')],
  ['UNAUTHENTICATED', 'not-applied', status(401)],
  ['BAD_REQUEST', 'not-applied', status(400, 'unsupported type\n')],
])('a write is not retried after %s, %s', async (code, outcome, reply) => {
  const server = await serve(reply, WRITTEN);
  await expect(clientOf([server]).execute(INSERT)).rejects.toMatchObject({
    code,
    outcome,
    retryable: false,
  });
  expect(server.asked).toHaveLength(1);
});

test('a read is retried', async () => {
  const db = clientOf([await serve(cutOff, failure('stale read'), status(500), ROWS)]);
  expect(await db.queryValue('SELECT 1')).toBe(1);
});

test('a call without a response ends on timeout, abort or close', async () => {
  const server = await serve(() => {});
  const db = clientOf([server]);
  const stop = new AbortController();
  const ends = Promise.all(
    [{ signal: stop.signal }, {}].map((options) =>
      db.execute(INSERT, [], options).catch((error) => error),
    ),
  );
  await eventually(() => server.asked.length === 1);
  // The second write is sent when the first has ended.
  stop.abort();
  await eventually(() => server.asked.length === 2);
  await expect(db.query('SELECT 1', [], { timeoutMs: 50 })).rejects.toMatchObject({
    code: 'TIMEOUT',
  });
  await db.close();
  expect(await ends).toMatchObject([
    { code: 'ABORTED', outcome: 'unknown' },
    { code: 'SHUTTING_DOWN', outcome: 'unknown' },
  ]);
  await expect(db.execute(INSERT)).rejects.toMatchObject({
    code: 'SHUTTING_DOWN',
    outcome: 'not-applied',
  });
});

test('addresses are parsed and validated', () => {
  expect(
    parseAddress([
      'rqlites://u:a/b@c@one,[::1]:443/main?level=strong',
      'rqlite://two:1/,rqlite://three',
    ]),
  ).toEqual({
    urls: ['https://one:4001', 'https://[::1]', 'http://two:1', 'http://three:4001'],
    login: 'u:a/b@c',
    level: 'strong',
  });
  expect(() => parseAddress(['rqlite://one/shop'])).toThrow("no database 'shop'");
  for (const bad of [
    'rqlite://',
    'rqlite://a,',
    'rqlite://u:%@a',
    'rqlite://a?lvl=1',
    'rqlite://a,http://b',
  ])
    expect(() => parseAddress([bad])).toThrow('invalid rqlite URL');
  expect(() => clientOf([], { agent: 'x' } as never)).toThrow('accepts only the options');
});
