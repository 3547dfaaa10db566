/**
 * Checks every route, frame and protocol against every kind of token, on a real process. A new
 * route fails this test until it has a row.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { ROUTES } from '../../../src/api/app.ts';
import { RouteTable } from '../../../src/api/route-table.ts';
import type { Client } from '../../../src/client/contract.ts';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import type { JwtConfig } from '../../../src/config/jwt-config.ts';
import { type NodeConfig, startNode } from '../../../src/exports/index.ts';
import { routes as hranaRoutes } from '../../../src/features/compat/hrana/routes.ts';
import { routes as rqliteRoutes } from '../../../src/features/compat/rqlite/server/routes.ts';
import {
  all,
  ask,
  first,
  inTransaction,
  liveStatus,
  SECRET,
  ticketOf,
} from '../../support/access.ts';
import {
  CREATE,
  DELETE,
  emptySingleCall,
  expectRefusedEverywhere,
  HTTP,
  type Need,
  named,
  observe,
  overHranaSocket,
  overHttp,
  partOfRoutes,
  SELECT,
  verdictOf,
} from '../../support/access-requests.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { MockBinding } from '../../support/mock-binding.ts';
import { ProcessCluster, patientClient } from '../../support/process-cluster.ts';
import { startProxy } from '../../support/proxies.ts';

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
  sync: ['sync'],
  jwt: READER,
  read: READER,
  observe: [...READER, 'observe'],
  editJwt: EDITOR,
  device: [...EDITOR, 'observe'],
  write: WRITER,
  admin: [...WRITER, 'observe', 'admin'],
  secret: [...WRITER, 'observe', 'admin'],
} as const satisfies Record<string, readonly Need[]>;

/** Credentials that fail authentication. In CI they share the routes, while `none` tries all of them. */
const INVALID: readonly string[] = [
  'wrong',
  'forged',
  'revoked',
  'expired',
  'ticket',
  'foreignJwt',
];

/** JWTs with the same rights as a stored token. In CI they share the routes too. */
const JWTS: readonly string[] = ['narrowJwt', 'jwt'];
/** The kinds that also send every frame over HTTP in CI. */
const WITHOUT_SOCKET: readonly string[] = ['narrowEdit', 'narrowJwt', 'sync', 'read', 'admin'];

type CallRow = readonly [Need, (db: Client, name: string) => Promise<unknown>];

/** The frames `query`, `write` and `call`. A function that takes a name runs for both names. */
const FRAMES: readonly CallRow[] = [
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

/** Calls that a short-lived client sends as one request. */
const SINGLE_CALLS: readonly CallRow[] = [
  ['read', (db, name) => db.query(named(SELECT, name))],
  ['read', (db, name) => db.query(named(SELECT, name), [], { consistency: 'stale' })],
  ['read', (db, name) => db.counter(name).get()],
  ['read', (db, name) => db.cache(name).get('k')],
  ['read', (db) => Promise.all([db.ready(), db.status(), db.settings.get()])],
  ['edit', (db, name) => db.execute(named(DELETE, name))],
  ['write', (db, name) => db.txn([{ topic: name, notify: 1 }])],
  ['write', (db, name) => db.notify(name, 1)],
  ['write', (db, name) => db.counter(name).add(1)],
  ['write', (db, name) => db.counter(name).set(1)],
  ['write', (db, name) => db.counter(name).delete()],
  ['write', (db, name) => db.cache(name).set('k', 1)],
  ['write', (db, name) => db.cache(name).delete('k')],
  ['write', (db, name) => db.cache(name).clear()],
  ['write+', (db) => db.batch(CREATE, { atomic: true })],
];

const provider = new Provider();
let cluster: ProcessCluster;
let url = '';
let jwtConfig: JwtConfig;
let tokens: Record<keyof typeof KINDS, string | null>;

beforeAll(async () => {
  jwtConfig = await provider.listen();
  const jwt = Object.entries(jwtConfig)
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
    sync: provider.issue({ scope: 'quorlite:sync' }),
    jwt: provider.issue(),
    read: await make('read', { rights: ['read'] }),
    observe: await make('observe', { rights: ['observe'] }),
    editJwt: provider.issue({ quorlite: { rights: ['edit'] } }),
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

/** Checks one request against the expected verdict for a kind of token. */
async function hold(
  kind: string,
  need: Need,
  what: string,
  isNamed: boolean,
  run: (name: string) => Promise<string>,
): Promise<void> {
  const passes: readonly string[] = KINDS[kind as keyof typeof KINDS];
  // Actions use the client protocol, which checks each frame.
  if (kind === 'sync' && ['POST /v1/stream', 'a single call'].includes(what)) need = 'sync';
  for (const name of isNamed ? ['mine', 'other'] : ['mine']) {
    const isAllowed = need === 'nothing' || passes.includes(name === 'mine' ? need : `${need}+`);
    const wanted = isAllowed ? 'passes' : passes.length > 0 ? 'forbidden' : 'not let in';
    const answer = await run(name);
    const told = `${kind}, ${what}, ${name}: ${answer.slice(0, 200)}`;
    expect.soft(verdictOf(answer), told).toBe(wanted);
    expect.soft(answer, told).not.toMatch(/^500|"CORRUPT /);
  }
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
  await holdCalls(db, kind, isLetIn ? FRAMES : FRAMES.slice(0, 1));
}

async function holdSingleCalls(kind: keyof typeof KINDS): Promise<void> {
  const token = tokens[kind];
  await hold(kind, 'read', 'a single call', false, () => emptySingleCall(url, token));
  if (KINDS[kind].length === 0) return;
  const binding = new MockBinding({
    fetch: (request) => fetch(new Request(`${url}/v1/stream`, request)),
  });
  await holdCalls(binding.connect({ token: token!, timeoutMs: 60_000 }), kind, SINGLE_CALLS);
  expect(binding.counts.connected).toBe(0);
}

/** Closes the client afterwards. */
async function holdCalls(db: Client, kind: string, rows: readonly CallRow[]): Promise<void> {
  for (const [need, run] of rows) {
    await hold(kind, need, String(run), run.length > 1, (name) =>
      run(db, name).then(
        () => '',
        ({ code, message }) => `"${code} ${message}"`,
      ),
    );
  }
  await db.close();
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
  const group = [INVALID, JWTS].find((kinds) => kinds.includes(kind)) ?? [kind];
  const routes = partOfRoutes(group.indexOf(kind), ciOrCampaign(group.length, 1));
  for (const [need, route, body] of routes) {
    await hold(kind, need, route, JSON.stringify([route, body]).includes('NAME'), (name) =>
      overHttp(url, token, named(route, name), named(body, name)),
    );
  }
  await holdFrames(url, kind, token);
  if (ciOrCampaign(WITHOUT_SOCKET.includes(kind), KINDS[kind].length > 0))
    await holdFrames(url, kind, token, { webSocket: false });
  await holdSingleCalls(kind);
  await hold(kind, 'observe', 'observe', false, () => observe(url, token));
  await hold(kind, 'read', 'Hrana', true, (name) =>
    overHranaSocket(url, token, named(SELECT, name)),
  );
  await hold(kind, 'edit', 'Hrana', true, (name) =>
    overHranaSocket(url, token, named(DELETE, name)),
  );
  await hold(kind, 'write+', 'Hrana', false, () => overHranaSocket(url, token, CREATE));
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

/** Starts another node with the same secret, and returns its URL. */
async function startAlike(config: NodeConfig): Promise<string> {
  const alike = { secretApi: SECRET, listen: '127.0.0.1:0' };
  const node = await startNode({ ...alike, storage: 'memory', log: 'silent', ...config });
  onTestFinished(() => node.shutdown());
  await node.client.ready({ timeoutMs: 30_000 });
  return node.url;
}

test.each(['member', 'observer', 'proxy'])(
  'the %s of another cluster with the same secret refuses tokens and tickets',
  async (role) => {
    let other = await startAlike({ jwt: jwtConfig });
    if (role === 'observer') other = await startAlike({ observe: [other], token: SECRET });
    if (role === 'proxy') other = (await startProxy([other], [])).url;
    expect(await liveStatus(other, await ticketOf(other, SECRET))).toBe(200);
    const tickets = [SECRET, tokens.jwt!, tokens.admin!].map((token) => ticketOf(url, token));
    const foreign = [tokens.admin!, ...(await Promise.all(tickets))];
    for (const [part, token] of foreign.entries()) {
      await expectRefusedEverywhere(
        other,
        token,
        partOfRoutes(part, ciOrCampaign(foreign.length, 1)),
      );
    }
  },
  120_000,
);

test("an observer accepts the ticket of its cluster's secret, but not that of a JWT", async () => {
  const observer = await startAlike({ observe: [url], token: SECRET });
  expect(await liveStatus(observer, await ticketOf(url, SECRET))).toBe(200);
  expect(await liveStatus(observer, await ticketOf(url, tokens.jwt!))).toBe(401);
});
