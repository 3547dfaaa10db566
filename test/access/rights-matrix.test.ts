/**
 * Checks every route, frame and protocol against every kind of token, on a real process. A new
 * route fails this test until it has a row.
 */
import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from 'vitest';
import WebSocket from 'ws';
import { ROUTES } from '../../src/api/app.ts';
import { routes as hranaRoutes } from '../../src/api/hrana/routes.ts';
import { RouteTable } from '../../src/api/route-table.ts';
import { routes as rqliteRoutes } from '../../src/api/rqlite/routes.ts';
import type { Client } from '../../src/client/contract.ts';
import type { TokenOptions } from '../../src/modules/tokens/client.ts';
import { writeObserve } from '../../src/wire/observe.ts';
import { FrameWriter, STREAM_MEDIA_TYPE } from '../../src/wire/stream.ts';
import * as StreamFrame from '../../src/wire/stream-frames.ts';
import { ProcessCluster, patientClient } from '../kit/process-cluster.ts';
import { startProxy } from '../proxy/kit.ts';
import { Provider } from './jwt-provider.ts';
import { all, ask, first, inTransaction, SECRET } from './kit.ts';

/**
 * The right that a row requires. `+` means access outside a restricted token's scope. A row with
 * `NAME` runs for `mine`, and with `+` for `other`.
 */
type Need =
  | 'nothing'
  | 'read'
  | 'read+'
  | 'edit'
  | 'edit+'
  | 'write'
  | 'write+'
  | 'observe'
  | 'admin';

const READER = ['read', 'read+'] as const;
const EDITOR = [...READER, 'edit', 'edit+'] as const;
const WRITER = [...EDITOR, 'write', 'write+'] as const;
/**
 * The requirements that each kind of token meets. An empty list means that authentication fails.
 */
const KINDS = {
  none: [],
  wrong: [],
  forged: [],
  revoked: [],
  expired: [],
  ticket: [],
  foreignJwt: [],
  narrowRead: ['read'],
  narrowEdit: ['read', 'edit'],
  narrowWrite: ['read', 'edit', 'write'],
  narrowJwt: ['read', 'edit', 'write'],
  jwt: READER,
  read: READER,
  observe: [...READER, 'observe'],
  editJwt: EDITOR,
  device: [...EDITOR, 'observe'],
  write: WRITER,
  admin: [...WRITER, 'observe', 'admin'],
  secret: [...WRITER, 'observe', 'admin'],
} as const satisfies Record<string, readonly Need[]>;

const SELECT = 'SELECT * FROM NAME';
const DELETE = 'DELETE FROM NAME';
const CREATE = 'CREATE TABLE IF NOT EXISTS more (a)';
const GROUP = '/v1/topics/NAME/groups/g';
const RECEIPT = { receipt: '1.1' };

type Row = readonly [Need, route: string, body?: unknown];

function rows(need: Need, routes: string): Row[] {
  return routes.split(/,\s+/).map((route) => [need, route]);
}

function hranaRows(need: Need, sql: string): Row[] {
  const pipeline = { requests: [{ type: 'execute', stmt: { sql } }, { type: 'close' }] };
  return [
    [need, 'POST /v2/pipeline', pipeline],
    [need, 'POST /v3/pipeline', pipeline],
    [need, 'POST /v3/cursor', { batch: { steps: [{ stmt: { sql } }] } }],
  ];
}

/**
 * `TX` is a new transaction of the caller. Admin rows name resources that do not exist, or omit
 * their bodies.
 */
const HTTP: readonly Row[] = [
  ...rows(
    'nothing',
    `GET /livez, GET /readyz, GET /, GET /console/x, GET /openapi.json, GET /v1/stream,
    GET /v2, GET /v3, GET /health, POST /v9/pipeline, POST /v9/cursor,
    GET /info, GET /export/1, GET /sync/1/0/1, POST /sync/1/0/1, POST /wal_log.ReplicationLog/Hello, POST /proxy.Proxy/Execute`,
  ),
  ...rows(
    'read',
    `GET /v1/cluster, GET /v1/settings, GET /v1/version, GET /metrics, GET /v1/whoami, POST /v1/tokens/sse,
    POST /v1/stream, GET /v1/export?table=NAME, GET /v1/live?sql=SELECT+*+FROM+NAME, GET /v1/changes?tables=NAME,
    GET /v1/counters/NAME, GET /v1/counters?prefix=NAME, GET /v1/cache/NAME, GET /v1/cache/NAME/k,
    GET /v1/topics/NAME/events, POST /v1/transactions/TX/commit, DELETE /v1/transactions/TX,
    GET /db/query?q=SELECT+*+FROM+NAME, GET /status, GET /nodes, GET /leader, GET /version`,
  ),
  ...rows(
    'read+',
    `GET /v1/export, GET /v1/log, GET /v1/counters, GET /v1/cache, GET /v1/locks, GET /v1/topics,
    GET /v1/log/search, GET /v1/groups, GET /db/backup, GET /dump`,
  ),
  ...rows(
    'write',
    `DELETE /v1/counters/NAME, DELETE /v1/cache/NAME/k, DELETE /v1/cache/NAME,
    DELETE /v1/locks/NAME?token=1, DELETE ${GROUP}`,
  ),
  ...rows(
    'admin',
    `POST /v1/cluster/members, DELETE /v1/cluster/members/9, POST /v1/cluster/members/9/promote,
    POST /v1/cluster/members/9/demote,
    PATCH /v1/settings, POST /v1/snapshot, POST /v1/backups, GET /v1/backups, GET /v1/backups/x,
    POST /v1/backups/search, POST /v1/backups/delete, POST /v1/restore/tables,
    POST /v1/backups/verify, POST /v1/restore, POST /v1/import, DELETE /v1/import, GET /v1/slow-queries,
    POST /v1/config/reload, GET /v1/webhooks, PUT /v1/webhooks/x, DELETE /v1/webhooks/x, GET /v1/tokens,
    POST /v1/tokens, DELETE /v1/tokens/x, POST /db/load, POST /boot, DELETE /remove, POST /snapshot`,
  ),
  ...rows('admin', 'GET /v1/statements, DELETE /v1/statements/1-00000000'),
  ['admin', 'POST /v1/compact', { vacuum: false, backup: false }],
  ...rows('admin', 'GET /v1/compact'),
  ['admin', 'PATCH /v1/webhooks/x', {}],
  ['admin', 'POST /v1/cluster/transfer', { to: 9 }],
  ['admin', 'POST /v1/cluster/engine', { engine: 'none' }],
  ['admin', 'POST /leader', { id: '9' }],
  ['read', 'POST /v1/query', { sql: SELECT }],
  ['read', 'POST /v1/live', { sql: SELECT }],
  ['read', 'POST /v1/transactions', { mode: 'readonly' }],
  ['read', 'POST /v1/transactions/TX/execute', { sql: SELECT }],
  ['edit', 'POST /v1/transactions/TX/batch', { sql: DELETE }],
  ['edit', 'POST /v1/execute', { sql: DELETE }],
  ['edit', 'POST /v1/batch', { sql: DELETE }],
  ['edit', 'POST /v1/txn', { statements: [{ sql: DELETE }] }],
  ['write', 'POST /v1/txn', { statements: [{ counter: 'NAME', add: 1 }] }],
  ['write+', 'POST /v1/migrate', { migrations: [{ id: 1, name: 'a', sql: 'SELECT 1' }] }],
  ['write', 'POST /v1/counters/NAME', { add: 1 }],
  ['write', 'PUT /v1/cache/NAME/k', 1],
  ['write', 'POST /v1/locks/NAME', { waitMs: 0 }],
  ['write', 'POST /v1/locks/NAME/renew', { token: 1 }],
  ['write', 'POST /v1/topics/NAME', 1],
  ['write', `POST ${GROUP}/take`, { waitMs: 0 }],
  ...['ack', 'renew', 'retry'].map((verb): Row => ['write', `POST ${GROUP}/${verb}`, RECEIPT]),
  ['read', 'POST /db/query', [SELECT]],
  ['read', 'POST /db/query?transaction', [SELECT, SELECT]],
  ['read', 'POST /db/request', [SELECT]],
  ['edit', 'POST /db/request', [DELETE]],
  ['edit', 'POST /db/execute', [DELETE]],
  ['edit', 'POST /db/execute?queue&wait', [DELETE]],
  ...hranaRows('read', SELECT),
  ...hranaRows('edit', DELETE),
  ['write+', 'POST /v1/transactions/TX/batch', { sql: CREATE }],
  ['write+', 'POST /v1/execute', { sql: CREATE }],
  ['write+', 'POST /v1/batch', { sql: CREATE }],
  ['write+', 'POST /v1/txn', { statements: [{ sql: CREATE }] }],
  ['write+', 'POST /db/request', [CREATE]],
  ['write+', 'POST /db/execute', [CREATE]],
  ...hranaRows('write+', CREATE),
];

/** The frames `query`, `write` and `call`. A function that takes a name runs for both names. */
const FRAMES: readonly (readonly [Need, (db: Client, name: string) => Promise<unknown>])[] = [
  ['read', (db, name) => db.query(named(SELECT, name))],
  ['read', (db, name) => db.query(named(SELECT, name), [], { consistency: 'stale' })],
  ['read', (db, name) => db.query(named(SELECT, name), [], { cache: true })],
  ['read', (db, name) => all(db.stream(named(SELECT, name)))],
  ['read', (db, name) => first(db.live(named(SELECT, name)))],
  ['read', (db, name) => first(db.changes({ tables: [name], after: 0 }))],
  ['read', (db, name) => all(db.export({ tables: [name] }))],
  ['read', (db, name) => db.cache(name, { volatile: true }).get('k')],
  ['read', (db, name) => inTransaction(db, named(SELECT, name))],
  ['read', (db) => Promise.all([db.ready(), db.status(), db.settings.get(), db.metrics()])],
  ['read+', (db) => all(db.export())],
  ['edit', (db, name) => db.execute(named(DELETE, name))],
  ['edit', (db, name) => inTransaction(db, named(DELETE, name))],
  ['write', (db, name) => db.txn([{ topic: name, notify: 1 }])],
  ['write', (db, name) => db.cache(name, { volatile: true }).set('k', 1)],
  ['write', (db, name) => db.cache(name).getOrSet(crypto.randomUUID(), () => 1)],
  ['write+', (db) => db.batch(CREATE, { atomic: true })],
  ['write+', (db) => inTransaction(db, CREATE)],
  ['admin', (db) => db.settings.set({ changeMs: 600_000 })],
  ['admin', (db) => db.tokens.list()],
  ['admin', (db) => db.webhooks.list()],
  ['admin', (db) => db.webhooks.update('x')],
  ['admin', (db) => db.snapshot()],
  ['admin', (db) => db.statements.list()],
  ['admin', (db) => db.statements.cancel('1-00000000')],
  ['admin', (db) => db.backups.list()],
  ['admin', (db) => db.cluster.promote(9)],
];

const provider = new Provider();
let cluster: ProcessCluster;
let url = '';
let tokens: Record<keyof typeof KINDS, string | null>;

beforeAll(async () => {
  const jwt = Object.entries(await provider.listen())
    .map((pair) => pair.join('='))
    .join();
  cluster = await ProcessCluster.create(1, ['--secret-api', SECRET, '--jwt', jwt, '--sync', 'os']);
  await cluster.start();
  url = cluster.urls[0]!;
  const admin = patientClient(url, { token: SECRET });
  await admin.settings.set({ changeMs: 600_000 });
  await admin.batch('CREATE TABLE mine (a); CREATE TABLE other (a)');
  const mine = ['mine'];
  const narrow = { tables: mine, caches: mine, topics: mine, locks: mine, counters: ['mine*'] };
  const make = async (name: string, what: Partial<TokenOptions> = {}) =>
    (await admin.tokens.create(name, { rights: ['admin'], ...what })).token;
  tokens = {
    none: null,
    wrong: 'not the secret',
    forged: (await make('forged')).slice(0, -32).padEnd(48, '0'),
    revoked: await make('revoked'),
    expired: await make('expired', { ttlMs: 1 }),
    ticket: (await (await ask(url, SECRET, 'POST /v1/tokens/sse')).json()).token,
    foreignJwt: new Provider().issue(),
    narrowRead: await make('narrowRead', { rights: ['read'], ...narrow }),
    narrowEdit: await make('narrowEdit', { rights: ['edit'], ...narrow }),
    narrowWrite: await make('narrowWrite', { rights: ['write'], ...narrow }),
    narrowJwt: provider.issue({ quorlite: { rights: ['write'], ...narrow } }),
    jwt: provider.issue(),
    read: await make('read', { rights: ['read'] }),
    observe: await make('observe', { rights: ['observe'] }),
    editJwt: provider.issue({ scope: 'quorlite:edit' }),
    device: await make('device', { rights: ['observe', 'edit'] }),
    write: await make('write', { rights: ['write'] }),
    admin: await make('admin'),
    secret: SECRET,
  };
  await admin.tokens.revoke('revoked');
  await admin.close();
});
afterAll(async () => {
  provider.close();
  await cluster?.dispose();
});

function named<T>(value: T, name: string): T {
  return value && JSON.parse(JSON.stringify(value).replaceAll('NAME', name));
}

/**
 * Protocols put an error in different places, but use the same message. The rqlite protocol also
 * returns 401 for missing rights.
 */
function verdictOf(answer: string): string {
  const lacksRight =
    /this token may not|requires the \w+ right|not available to a (restricted )?token|limit cannot|a read-only transaction/;
  if (/^(403|"FORBIDDEN) /.test(answer) || lacksRight.test(answer)) return 'forbidden';
  return /^(401|429|"UNAUTHENTICATED) |hello_error/.test(answer) ? 'not let in' : 'passes';
}

/** Checks one request against the expected verdict for a kind of token. */
async function hold(
  kind: string,
  need: Need,
  what: string,
  isNamed: boolean,
  run: (name: string) => Promise<string>,
): Promise<void> {
  const passes: readonly string[] = KINDS[kind as keyof typeof KINDS];
  for (const name of isNamed ? ['mine', 'other'] : ['mine']) {
    const isAllowed = need === 'nothing' || passes.includes(name === 'mine' ? need : `${need}+`);
    const wanted = isAllowed ? 'passes' : passes.length > 0 ? 'forbidden' : 'not let in';
    const answer = await run(name);
    const told = `${kind}, ${what}, ${name}: ${answer.slice(0, 200)}`;
    expect.soft(verdictOf(answer), told).toBe(wanted);
    expect.soft(answer, told).not.toMatch(/^500|"CORRUPT /);
  }
}

async function overHttp(
  at: string,
  token: string | null,
  route: string,
  body: unknown,
): Promise<string> {
  const begun =
    route.includes('TX') && (await (await ask(at, token, 'POST /v1/transactions')).json());
  const response = await ask(at, token, route.replace('TX', begun.id), body);
  // Skip the body: event streams never finish, and the OpenAPI document contains every error
  // message.
  const isPassed =
    /event-stream/.test(response.headers.get('content-type') ?? '') || route.includes('openapi');
  const text = isPassed ? await response.body?.cancel() : await response.text();
  if (begun.id) await ask(at, token, `DELETE /v1/transactions/${begun.id}`);
  return `${response.status} ${text}`;
}

async function holdFrames(
  at: string,
  kind: string,
  token: string | null,
  more: object = {},
): Promise<void> {
  const db = patientClient(at, { token: token ?? undefined, ...more });
  const isLetIn = KINDS[kind as keyof typeof KINDS].length > 0;
  // A client that fails the handshake cannot send any frame.
  for (const [need, run] of isLetIn ? FRAMES : FRAMES.slice(0, 1)) {
    await hold(kind, need, String(run), run.length > 1, (name) =>
      run(db, name).then(
        () => '',
        ({ code, message }) => `"${code} ${message}"`,
      ),
    );
  }
  await db.close();
}

async function overHranaSocket(token: string | null, sql: string): Promise<string> {
  const socket = new WebSocket(url.replace('http', 'ws'), 'hrana2');
  await once(socket, 'open');
  socket.send(JSON.stringify({ type: 'hello', jwt: token }));
  for (const [id, request] of [
    { type: 'open_stream' },
    { type: 'execute', stmt: { sql } },
  ].entries()) {
    socket.send(
      JSON.stringify({ type: 'request', request_id: id, request: { ...request, stream_id: 1 } }),
    );
  }
  const answer = await new Promise<string>((resolve) =>
    socket.on(
      'message',
      (data) => /hello_error|"request_id":1/.test(`${data}`) && resolve(`${data}`),
    ),
  );
  socket.terminate();
  return answer;
}

async function observe(token: string | null): Promise<string> {
  const frames = new FrameWriter();
  frames.begin(StreamFrame.observe, 1);
  writeObserve(frames.out, {
    history: '',
    index: 0,
    term: 0,
    engine: '',
    credit: 1,
    wakeMs: 0,
    snapshot: true,
    hashes: new Uint8Array(0),
  });
  frames.end();
  const headers = { 'content-type': STREAM_MEDIA_TYPE, authorization: `Bearer ${token}` };
  const response = await fetch(`${url}/v1/stream`, {
    method: 'POST',
    headers,
    body: frames.take().slice(),
  });
  return `${response.status} ${Buffer.from(await first(response.body!))}`;
}

test('every route has a row', () => {
  const routes = [...ROUTES, ...rqliteRoutes, ...hranaRoutes];
  const table = new RouteTable<object>();
  for (const route of routes) table.add(route.method, route.path, route);
  const asked = HTTP.map(([, route]) => route.split(/[ ?]/)).map(
    ([method, path]) => table.match(method!, path!)?.handler,
  );
  expect(routes.filter((route) => !asked.includes(route)).map(({ path }) => path)).toEqual([]);
});

test.each(Object.keys(KINDS) as (keyof typeof KINDS)[])('%s', async (kind) => {
  const token = tokens[kind];
  for (const [need, route, body] of HTTP) {
    await hold(kind, need, route, JSON.stringify([route, body]).includes('NAME'), (name) =>
      overHttp(url, token, named(route, name), named(body, name)),
    );
  }
  await holdFrames(url, kind, token);
  if (KINDS[kind].length > 0) await holdFrames(url, kind, token, { webSocket: false });
  await hold(kind, 'observe', 'observe', false, () => observe(token));
  await hold(kind, 'read', 'Hrana', true, (name) => overHranaSocket(token, named(SELECT, name)));
  await hold(kind, 'edit', 'Hrana', true, (name) => overHranaSocket(token, named(DELETE, name)));
  await hold(kind, 'write+', 'Hrana', false, () => overHranaSocket(token, CREATE));
});

test('a ticket in a URL opens the event streams of its token, and nothing else', async () => {
  const { token } = await (await ask(url, tokens.narrowJwt, 'POST /v1/tokens/sse')).json();
  for (const [need, route, body] of HTTP) {
    const kind = /^GET .*(live\?|changes|events)/.test(route) ? 'narrowJwt' : 'none';
    const asked = `${route}${route.includes('?') ? '&' : '?'}access_token=`;
    await hold(kind, need, route, route.includes('NAME'), (name) =>
      overHttp(url, null, named(asked, name) + token, body),
    );
  }
});

test('a proxy with a local replica enforces the same rights', async () => {
  const proxy = await startProxy(
    [url],
    ['--copy', `${cluster.directory}/copy`, '--token', tokens.observe!],
  );
  await proxy.says(/local replica in use/);
  for (const [kind, token] of Object.entries(tokens)) {
    await holdFrames(proxy.url, kind, token);
    await hold(kind, 'read', 'a stale read', true, (name) =>
      overHttp(proxy.url, token, '/v1/query', { sql: named(SELECT, name), consistency: 'stale' }),
    );
  }
}, 60_000);
