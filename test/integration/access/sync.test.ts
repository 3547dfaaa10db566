/** The `sync` right and the routes of shared data, on a real node. */
import { type ClientRequest, request } from 'node:http';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import type { JwtConfig } from '../../../src/config/jwt-config.ts';
import { connect, type NodeConfig, startNode } from '../../../src/exports/index.ts';
import { NO_CURSOR, type PullResponse } from '../../../src/features/devices/sharing/wire/pull.ts';
import { PullExchange } from '../../../src/features/devices/sharing/wire/pull-exchange.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { bindSubject } from '../../../src/wire/action-subject.ts';
import type { ByteWriter } from '../../../src/wire/bytes.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import { shortKey } from '../../../src/wire/short-key.ts';
import * as StreamFrame from '../../../src/wire/stream/frames.ts';
import { NONCE_BYTES, writeHello } from '../../../src/wire/stream/handshake.ts';
import { STREAM_METHODS, writeCall } from '../../../src/wire/stream/requests.ts';
import {
  type FrameType,
  FrameWriter,
  STREAM_MEDIA_TYPE,
  STREAM_PROTOCOL,
} from '../../../src/wire/stream/stream.ts';
import { NO_POSITION } from '../../../src/wire/upload.ts';
import { epochPrefix } from '../../../src/wire/upload-epochs.ts';
import { ask, codeOf, SECRET } from '../../support/access.ts';
import { ensureBuilt } from '../../support/build.ts';
import { operationBytes } from '../../support/entries.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { MockBinding } from '../../support/mock-binding.ts';
import { startProxy } from '../../support/proxies.ts';
import { groupKey, LISTS, LISTS_SCHEMA } from '../../support/sharing.ts';

const ORIGIN = 'https://app.example';
const provider = new Provider();
let jwt: JwtConfig;
let node: RunningNode;

beforeAll(async () => {
  jwt = await provider.listen();
  node = await start({ jwt, origins: [ORIGIN] });
  await shareLists(node.client);
});
afterAll(async () => {
  provider.close();
  await node?.shutdown();
});

async function start(config: NodeConfig): Promise<RunningNode> {
  const started = await startNode({
    secretApi: SECRET,
    listen: '127.0.0.1:0',
    storage: 'memory',
    log: 'silent',
    ...config,
  });
  await started.client.ready({ timeoutMs: 30_000 });
  return started;
}

async function shareLists(db: Client): Promise<void> {
  await db.batch(LISTS_SCHEMA);
  await db.share(LISTS);
}

function tokenOf(sub: string, grant?: object): string {
  return provider.issue({
    sub,
    scope: 'quorlite:sync',
    quorlite: grant && { rights: ['sync'], ...grant },
  });
}

function creation(user: string, n: number = 1): { group: string; name: string } {
  return { group: groupKey(user, n), name: `list of ${user}` };
}

function create(url: string, token: string, args: object, key?: string): Promise<Response> {
  return ask(url, token, '/v1/actions/create', { args }, key ? { 'idempotency-key': key } : {});
}

async function listsOf(user: string): Promise<number> {
  return (await node.client.query('SELECT 1 FROM members WHERE user = ?', [user])).length;
}

function post(
  url: string,
  token: string,
  bytes: Uint8Array,
  signal: AbortSignal | null = null,
): Promise<Response> {
  const type = url.endsWith('/stream') ? STREAM_MEDIA_TYPE : 'application/octet-stream';
  const headers = { authorization: `Bearer ${token}`, 'content-type': type };
  return fetch(url, { method: 'POST', headers, body: bytes.slice(), signal });
}

/** With `after`, it waits for a change. Rejects with the problem document. */
async function pull(
  url: string,
  token: string,
  after?: PullResponse,
  signal?: AbortSignal,
): Promise<PullResponse> {
  const exchange = new PullExchange({
    cursor: after?.cursor ?? NO_CURSOR,
    epochs: [],
    digests: [],
    waits: after !== undefined,
  });
  for (;;) {
    const response = await post(`${url}/v1/sync/pull`, token, exchange.next(), signal);
    if (!response.ok) throw await response.json();
    const whole = exchange.receive(new Uint8Array(await response.arrayBuffer()));
    if (whole) return whole;
  }
}

/** Resolves when the node holds a pull: the token allows one, so the second of two is refused. */
async function heldPull(
  url: string,
  token: string,
  signal?: AbortSignal,
): Promise<{ result: Promise<PullResponse> }> {
  const first = await pull(url, token);
  const both = [pull(url, token, first, signal), pull(url, token, first, signal)];
  const [code, at] = await Promise.race(
    both.map(async (one, at) => [await codeOf(one), at] as const),
  );
  expect(code).toBe('RATE_LIMITED');
  return { result: both[1 - at]! };
}

const ONE_PULL = { limits: { connections: 1 } };

function textOf({ runs }: PullResponse): string {
  return Buffer.concat(runs.map(({ values }) => values)).toString();
}

function uploadOf({ user, cursor }: PullResponse, ...operations: Operation[]): Uint8Array {
  const time = Date.now();
  return operationBytes({
    op: 'upload',
    head: {
      cluster: cursor.origin,
      user,
      epoch: epochPrefix(time).padEnd(32, '0'),
      after: NO_POSITION,
    },
    writes: operations.map((operation, at) => ({
      sequence: at + 1,
      time,
      seed: new Uint8Array(16),
      isRejected: false,
      body: operationBytes(operation),
    })),
  });
}

/** An action that claims to come from `victim`. */
function forged(args: { group: string; name: string }): Operation {
  return { op: 'action', subject: 'victim', name: 'create', version: 1, args };
}

async function sendFrame(
  token: string,
  type: FrameType,
  write: (out: ByteWriter) => void,
): Promise<string> {
  const frames = new FrameWriter();
  frames.begin(type, 1);
  write(frames.out);
  frames.end();
  return (await post(`${node.url}/v1/stream`, token, frames.take())).text();
}

function sendWrite(token: string, operation: Uint8Array): Promise<string> {
  return sendFrame(token, StreamFrame.write, (out) => {
    for (const field of [0, 0, 0, 30_000]) out.uint(field);
    out.raw(operation);
  });
}

test('every client calls actions as the subject, and learns no address', async () => {
  const token = tokenOf('ada');
  const binding = new MockBinding({
    fetch: (request) => fetch(new Request(`${node.url}/v1/stream`, request)),
  });
  const clients = [
    connect(node.url, { token }),
    connect(node.url, { token, webSocket: false }),
    binding.connect({ token }),
  ];
  for (const db of clients)
    expect(await db.status()).toMatchObject({ members: [], leaderUrl: null });
  for (const [n, db] of [...clients, connectSql(node.url, { token })].entries()) {
    await db.act('create', creation('ada', n));
    expect(await codeOf(db.query('SELECT * FROM lists'))).toBe('FORBIDDEN');
    await db.close();
  }
  expect(await listsOf('ada')).toBe(4);
  expect(binding.counts.connected).toBe(0);
});

test('every frame and call is refused, except those that actions need', async () => {
  const token = tokenOf('bob');
  const served: string[] = [];
  for (const method of STREAM_METHODS) {
    const response = await sendFrame(token, StreamFrame.call, (out) =>
      writeCall(out, method, 30_000, 0, '{}'),
    );
    if (!response.includes('requires the read right')) served.push(method);
    expect(response).not.toContain('127.0.0.1');
  }
  expect(served.sort()).toEqual(['database', 'ready', 'status', 'whoami']);
  const hello = {
    ...STREAM_PROTOCOL,
    identity: '',
    agent: '',
    nonce: new Uint8Array(NONCE_BYTES),
    level: 1,
  };
  const welcome = (used: string) =>
    sendFrame(used, StreamFrame.hello, (out) => writeHello(out, hello));
  expect(await welcome(SECRET)).toContain('127.0.0.1');
  expect(await welcome(token)).not.toContain('127.0.0.1');
  const allowed = ['hello', 'ping', 'pong', 'write', 'call', 'cancel', 'credit'];
  for (const [name, type] of Object.entries(StreamFrame)) {
    if (allowed.includes(name)) continue;
    expect(await sendFrame(token, type, () => {}), name).toMatch(
      /requires the read right|unknown frame/,
    );
  }
});

test('no credential can choose the subject', async () => {
  const { token: stored } = await node.client.tokens.create('admin', { rights: ['admin'] });
  const victim = await pull(node.url, tokenOf('victim'));
  const call = forged(creation('victim'));
  const upload = uploadOf(victim, call);
  const tokens = [SECRET, stored, tokenOf('eve'), tokenOf('eve', { rights: ['sync', 'write'] })];
  for (const token of tokens) {
    for (const operation of [operationBytes(call), upload, bindSubject(upload, 'victim')]) {
      await sendWrite(token, operation);
      expect((await post(`${node.url}/v1/sync/upload`, token, operation)).ok).toBe(false);
    }
  }
  expect(await listsOf('victim')).toBe(0);
  await sendWrite(tokenOf('eve'), operationBytes(forged(creation('eve'))));
  expect(await listsOf('eve')).toBe(1);
  expect(
    textOf(await pull(node.url, tokenOf('victim'), await pull(node.url, tokenOf('eve')))),
  ).not.toContain('list of eve');
  expect(await codeOf(node.client.tokens.create('user', { rights: ['sync'] }))).toBe('BAD_REQUEST');
});

test('an upload has only actions, and is applied once', async () => {
  const token = tokenOf('cy');
  const own = await pull(node.url, token);
  const call = forged(creation('cy'));
  const send = async (body: Uint8Array) =>
    (await post(`${node.url}/v1/sync/upload`, token, body)).status;
  const withSql = uploadOf(own, call, { op: 'execute', sql: 'DELETE FROM lists' });
  expect(await send(withSql)).toBe(403);
  expect(await sendWrite(token, withSql)).toContain('can only call actions');
  expect(await send(uploadOf({ ...own, cursor: { ...own.cursor, origin: 'erase' } }, call))).toBe(
    409,
  );
  expect(await listsOf('cy')).toBe(0);
  const upload = uploadOf(own, call);
  expect(await send(upload.subarray(0, -3))).toBe(400);
  expect([await send(upload), await send(upload)]).toEqual([200, 200]);
  expect(await listsOf('cy')).toBe(1);
});

test('an upload waits while a migration leaves the definition invalid', async () => {
  const token = tokenOf('lee');
  const upload = uploadOf(await pull(node.url, token), forged(creation('lee')));
  await node.client.execute('DROP INDEX items_list');
  const refusal = await (await post(`${node.url}/v1/sync/upload`, token, upload)).text();
  await node.client.execute('CREATE INDEX items_list ON items (list)');
  expect(refusal).toContain('NOT_READY');
  expect(refusal).not.toContain('items');
  expect(await listsOf('lee')).toBe(0);
  await post(`${node.url}/v1/sync/upload`, token, upload);
  expect(await listsOf('lee')).toBe(1);
});

test('a direct call fails while a migration leaves the definition unsafe', async () => {
  const token = tokenOf('max');
  await create(node.url, token, creation('max'));
  await node.client.batch(`INSERT INTO items (id, text) VALUES ('foreign', 'a secret');
    CREATE TRIGGER quoting BEFORE UPDATE ON items BEGIN SELECT RAISE(ABORT, 'locked: ' || old.text); END`);
  const args = { group: groupKey('max'), id: 'foreign' };
  const tick = async () => (await ask(node.url, token, '/v1/actions/tick', { args })).text();
  const refusal = await tick();
  await node.client.execute('DROP TRIGGER quoting');
  expect(refusal).not.toContain('a secret');
  expect(refusal).toContain('NOT_READY');
  expect(await tick()).toContain('EXPECTATION_FAILED');
});

test('an error names no table or column', async () => {
  const token = tokenOf('di');
  await create(node.url, token, creation('di'));
  const response = await ask(node.url, token, '/v1/actions/invite', {
    args: { group: groupKey('di'), who: 'di' },
  });
  const text = await response.text();
  expect(text).toContain('SQL_CONSTRAINT');
  expect(text).not.toMatch(/members|"constraint"/);
});

test('a user opens only the databases of the JWT', async () => {
  await node.client.databases.create('other');
  await shareLists(node.client.database('other'));
  const other = `${node.url}/databases/other`;
  const token = tokenOf('fay', { databases: ['other'] });
  const upload = uploadOf(await pull(other, token), forged(creation('fay', 2)));
  for (const [url, used, status, code] of [
    [other, token, 200, 'OK'],
    [node.url, token, 403, 'FORBIDDEN'],
    [other, tokenOf('fay'), 404, 'NOT_FOUND'],
  ] as const) {
    expect((await create(url, used, creation('fay'))).status).toBe(status);
    expect((await post(`${url}/v1/sync/upload`, used, upload)).status).toBe(status);
    expect(await codeOf(pull(url, used))).toBe(code);
  }
  expect(textOf(await pull(other, token))).toContain(groupKey('fay', 2));
  expect(await listsOf('fay')).toBe(0);
});

test('idempotency keys belong to a subject, and users leave half of them', async () => {
  await node.client.settings.set({ keys: 16 });
  onTestFinished(async () => void (await node.client.settings.set({ keys: 100_000 })));
  const send = async (user: string, n: number, key = `key ${n}`) =>
    (await create(node.url, tokenOf(user), creation(user, n), key)).status;
  expect(await send('gus', 0)).toBe(200);
  for (let n = 0; n < 7; n++) expect(await send('hal', n)).toBe(200);
  expect(await send('hal', 7)).toBe(429);
  expect(await send('hal', 7, shortKey(Date.now() + 3_600_000, 'a'))).toBe(429);
  expect(await send('hal', 0)).toBe(200);
  expect(await send('hal', 7, shortKey(Date.now(), 'a'))).toBe(200);
  expect([await listsOf('gus'), await listsOf('hal')]).toEqual([1, 8]);
});

test('a user can store 1,000 idempotency keys', async () => {
  const own = await start({ jwt });
  onTestFinished(() => own.shutdown());
  await shareLists(own.client);
  const token = tokenOf('pat', { limits: { writesPerSecond: 10_000, concurrency: 50 } });
  async function send(n: number): Promise<number> {
    const response = await create(own.url, token, creation('pat', n), `key ${n}`);
    await response.arrayBuffer();
    return response.status;
  }
  for (let first = 0; first < 1000; first += 50) {
    const statuses = await Promise.all(Array.from({ length: 50 }, (_, n) => send(first + n)));
    expect(statuses).toEqual(Array(50).fill(200));
  }
  expect([await send(1000), await send(0)]).toEqual([429, 200]);
  expect((await create(own.url, tokenOf('quin'), creation('quin'), 'key 0')).status).toBe(200);
}, 120_000);

/** Sends the headers of a request. Without a length, its body is chunked. */
function unfinished(
  path: string,
  token: string,
  length?: number,
): { sent: ClientRequest; response: Promise<string> } {
  const type = path.includes('/sync/') ? 'application/octet-stream' : 'application/json';
  const headers = { authorization: `Bearer ${token}`, 'content-type': type };
  const sent = request(node.url + path, { method: 'POST', headers, agent: false });
  if (length !== undefined) sent.setHeader('content-length', length);
  onTestFinished(() => void sent.destroy());
  sent.flushHeaders();
  const response = new Promise<string>((resolve) => {
    sent.on('error', (error) => resolve(error.message));
    sent.on('response', (received) => resolve(received.toArray().then(String, String)));
  });
  return { sent, response };
}

test('a user can have 128 concurrent requests', async () => {
  const token = tokenOf('ray');
  await create(node.url, token, creation('ray'));
  const requests = Array.from({ length: 129 }, () => unfinished('/v1/actions/none', token, 2));
  const responses = requests.map(({ response }) => response);
  expect(await Promise.race(responses)).toContain('at most 128 concurrent requests');
  expect((await create(node.url, tokenOf('sam'), creation('sam'))).status).toBe(200);
  for (const { sent } of requests) sent.end('{}');
  const refused = (await Promise.all(responses)).filter((text) => text.includes('RATE_LIMITED'));
  expect(refused).toHaveLength(1);
  expect((await create(node.url, token, creation('ray', 2))).status).toBe(200);
}, 60_000);

test.each(['/v1/actions/create', '/v1/sync/pull', '/v1/sync/upload'])(
  "a user's body for %s can have 4 MiB",
  async (path) => {
    const limit = 4 * 1024 * 1024;
    const token = tokenOf('tia');
    expect(await unfinished(path, token, limit + 1).response).toContain(`exceeds ${limit} bytes`);
    const chunked = unfinished(path, token);
    chunked.sent.write(new Uint8Array(limit + 1));
    expect(await chunked.response).toContain(`exceeds ${limit} bytes`);
    const fitting = unfinished(path, token, limit);
    fitting.sent.end(new Uint8Array(limit));
    expect(await fitting.response).toMatch(/BAD_REQUEST|NOT_SUPPORTED/);
  },
);

test('a waiting pull ends when its device disconnects', async () => {
  const token = tokenOf('ida', ONE_PULL);
  const leave = new AbortController();
  await heldPull(node.url, token, leave.signal);
  leave.abort();
  await expect.poll(() => codeOf(pull(node.url, token))).toBe('OK');
});

test('a waiting pull ends when its JWT expires', async () => {
  const first = await pull(node.url, tokenOf('jo'));
  const brief = provider.issue({ sub: 'jo', scope: 'quorlite:sync', exp: Date.now() / 1000 + 0.5 });
  expect(await codeOf(pull(node.url, brief, first))).toBe('UNAUTHENTICATED');
});

test('a waiting pull ends at shutdown', async () => {
  const own = await start({ jwt });
  onTestFinished(() => own.shutdown());
  await shareLists(own.client);
  const { result } = await heldPull(own.url, tokenOf('kim', ONE_PULL));
  await own.shutdown();
  expect(await codeOf(result)).toBe('SHUTTING_DOWN');
});

test('a browser may cache the preflight of a pull', async () => {
  const { headers } = await fetch(`${node.url}/v1/sync/pull`, {
    method: 'OPTIONS',
    headers: { origin: ORIGIN },
  });
  expect(headers.get('access-control-allow-origin')).toBe(ORIGIN);
  expect(headers.get('access-control-max-age')).toBe('600');
});

test('an observer serves no user', async () => {
  const observer = await start({ observe: [node.url], token: SECRET });
  onTestFinished(() => observer.shutdown());
  expect(await codeOf(pull(observer.url, tokenOf('max')))).toBe('UNAUTHENTICATED');
  expect(await codeOf(pull(observer.url, SECRET))).toBe('FORBIDDEN');
  expect((await create(observer.url, tokenOf('max'), creation('max'))).status).toBe(401);
});

test('a proxy passes on waiting pulls, uploads and actions', async () => {
  ensureBuilt();
  const { url } = await startProxy([node.url]);
  const token = tokenOf('ned', ONE_PULL);
  const { result } = await heldPull(url, token);
  const db = connect(url, { token: tokenOf('ned') });
  onTestFinished(() => db.close());
  await db.act('create', creation('ned'));
  expect(textOf(await result)).toContain('list of ned');
  await post(`${url}/v1/sync/upload`, token, uploadOf(await result, forged(creation('ned', 2))));
  await create(url, token, creation('ned', 3));
  expect(await listsOf('ned')).toBe(3);
}, 240_000);

test('an operator sees the definition, the rows of a user, and the reason of a refusal', async () => {
  const get = async (route: string, body?: object) =>
    (await ask(node.url, SECRET, route, body)).json();
  expect(await get('/v1/sharing')).toMatchObject({ definition: LISTS, problems: [] });
  const args = creation('oz');
  expect(await get('/v1/sharing/dry-run', { user: 'oz', action: 'create', args })).toMatchObject({
    allowed: true,
    changes: [{ table: 'lists', after: { id: args.group } }, { table: 'members' }],
  });
  expect(await listsOf('oz')).toBe(0);
  await create(node.url, tokenOf('oz'), args);
  const { tables, groups } = await get('/v1/sharing/preview', { user: 'oz' });
  expect(groups).toContainEqual(expect.objectContaining({ key: args.group, roles: ['owner'] }));
  expect(tables).toContainEqual(
    expect.objectContaining({ name: 'lists', rows: [[args.group, args.name]] }),
  );
  const invite = { action: 'invite', args: { group: args.group, who: 'oz' } };
  expect(await get('/v1/sharing/dry-run', { ...invite, user: 'eve' })).toMatchObject({
    allowed: false,
    error: { code: 'FORBIDDEN' },
  });
  expect((await get('/v1/sharing/dry-run', { ...invite, user: 'oz' })).error.detail).toContain(
    'members.user',
  );
});
