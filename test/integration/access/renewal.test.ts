/** Clients and observers whose `token` is a function, against a real node with short-lived JWTs. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { connectSql, type SqlClient } from '../../../src/client/remote/sql-client.ts';
import { connect, startNode } from '../../../src/exports/index.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import type { TokenFunction } from '../../../src/wire/access/token-format.ts';
import { codeOf, SECRET } from '../../support/access.ts';
import { Provider } from '../../support/jwt-provider.ts';
import { eventually } from '../../support/process-cluster.ts';

const NODE = { storage: 'memory', listen: '127.0.0.1:0', log: 'silent' } as const;
const LIFE_MS = 2_000;
const provider = new Provider();
const closers: (() => Promise<unknown>)[] = [];
let node: RunningNode;
let tables = 0;

beforeAll(async () => {
  const jwt = { ...(await provider.listen()), rights: ['write', 'observe'] as const };
  node = await startNode({ ...NODE, secretApi: SECRET, jwt });
  await node.client.ready();
});
afterAll(async () => {
  await Promise.all(closers.map((close) => close()));
  await node.shutdown();
  provider.close();
});

function issue(claims: object = {}, lifeMs = LIFE_MS): string {
  const iat = Date.now() / 1000;
  const quorlite = { rights: ['write', 'observe'] };
  return provider.issue({ quorlite, iat, exp: iat + lifeMs / 1000, ...claims });
}

/** A token that the client cannot renew in time, because its `iat` promises an hour. */
function surprising(claims: object = {}): string {
  return issue({ ...claims, exp: Date.now() / 1000 - 1, iat: Date.now() / 1000 - 3600 });
}

async function newTable(): Promise<string> {
  const name = `t${++tables}`;
  await node.client.execute(`CREATE TABLE ${name} (n)`);
  return name;
}

function count(table: string): Promise<unknown> {
  return node.client.queryValue(`SELECT count(*) FROM ${table}`);
}

function closing<T extends { close(): Promise<void> }>(client: T): T {
  closers.push(() => client.close());
  return client;
}

function http(token: TokenFunction, send: typeof fetch = fetch): Client {
  return closing(connect(node.url, { token, webSocket: false, fetch: send }));
}

function sql(token: TokenFunction, send: typeof fetch = fetch): SqlClient {
  return closing(connectSql(node.url, { token, fetch: send }));
}

function webSocket(token: TokenFunction): Client {
  return closing(connect(node.url, { token }));
}

async function observer(token: TokenFunction): Promise<RunningNode> {
  const started = await startNode({ ...NODE, observe: [node.url], token });
  closers.push(() => started.shutdown());
  return started;
}

// It waits longest, so it starts first.
test.concurrent("a client and an observer refuse another user's token, and resume with their own user's", async () => {
  const table = await newTable();
  let sub = 'ada';
  const token = () => issue({ sub });
  const [db, replica] = [webSocket(token), await observer(token)];
  await Promise.all([db.ready(), replica.client.ready()]);
  sub = 'bob';
  await eventually(async () => replica.observing!.state().feeder === null);
  await eventually(async () => (await codeOf(db.query('SELECT 1'))) === 'FORBIDDEN');
  const insert = `INSERT INTO ${table} VALUES (1)`;
  const codes = [db, replica.client].map((one) => codeOf(one.execute(insert)));
  expect([await Promise.all(codes), await count(table)]).toEqual([['FORBIDDEN', 'FORBIDDEN'], 0]);
  sub = 'ada';
  await Promise.all([db.execute(insert), replica.client.execute(insert)]);
  expect(await count(table)).toBe(2);
});

test.concurrent.for([
  ['WebSocket', webSocket],
  ['HTTP', http],
  ['SQL', sql],
] as const)(
  "%s: a valid token is not used once the function has returned another user's",
  async ([, open], { expect }) => {
    const table = await newTable();
    let sub = 'ada';
    const db = open(() => issue({ sub, quorlite: { rights: ['read'] } }, 600_000));
    await db.query('SELECT 1');
    sub = 'bob';
    // The missing right makes the client call the function.
    expect(await codeOf(db.execute(`INSERT INTO ${table} VALUES (1)`))).toBe('FORBIDDEN');
    expect(await codeOf(db.query('SELECT 1'))).toBe('FORBIDDEN');
    sub = 'ada';
    expect(await codeOf(db.query('SELECT 1'))).toBe('OK');
  },
);

describe.concurrent.each([
  ['WebSocket', webSocket],
  ['HTTP', http],
  ['observer', async (token: TokenFunction) => (await observer(token)).client],
] as const)('%s', (_, open) => {
  /** With `isLate`, the function returns its old token until a node has refused it. */
  test.for([false, true])(
    'writes, a live query, a subscription and a lock outlast two tokens (late: %s)',
    async (isLate, { expect }) => {
      const [table, issued] = [await newTable(), [] as string[]];
      const db = await open(({ refused }) => {
        if (!isLate || refused || issued.length === 0) issued.push(issue());
        return issued.at(-1)!;
      });
      await db.ready();
      const live = db.live<{ n: number }>(`SELECT count(*) AS n FROM ${table}`);
      await live.next();
      const lock = await db.lock(table, { ttlMs: 6_000 });
      const events = db.listen(table, { after: 0 });
      const event = events.next();
      let written = 0;
      async function writeDuringTransaction(): Promise<void> {
        const transaction = await db.begin({ mode: 'readonly' });
        const next = issued.length;
        while (issued.length < next + 2 || !isExpired(issued[next]!)) {
          const insert = () => db.execute(`INSERT INTO ${table} VALUES (1)`);
          written += (await Promise.all([insert(), insert(), insert()])).length;
          if (!isLate) expect(await transaction.queryValue('SELECT 1')).toBe(1);
          await sleep(40);
        }
        await transaction.query('SELECT 1');
        await transaction.commit();
      }
      // A node rolls back a transaction whose token expires before it has seen the next one. A busy machine can make any
      // renewal that late, so another transaction is tried.
      let code = await codeOf(writeDuringTransaction());
      while (!isLate && code === 'TRANSACTION_ENDED') code = await codeOf(writeDuringTransaction());
      expect(code).toBe(isLate ? 'TRANSACTION_ENDED' : 'OK');
      expect(await count(table)).toBe(written);
      for await (const [row] of live) if (row!.n === written) break;
      await db.notify(table, 'still here');
      expect((await event).done).toBe(false);
      await events.return?.();
      expect(lock.signal.aborted).toBe(false);
      await lock.release();
    },
  );
});

function isExpired(token: string): boolean {
  const { exp } = JSON.parse(Buffer.from(token.split('.')[1]!, 'base64url').toString());
  return Date.now() > exp * 1000 + 1_200;
}

describe.concurrent.each([
  ['WebSocket', webSocket],
  ['HTTP', http],
  ['SQL', sql],
] as const)('%s', (_, open) => {
  test('concurrent calls share the renewal of a refused token', async ({ expect }) => {
    const table = await newTable();
    const token = vi.fn<TokenFunction>(async ({ refused }) =>
      refused ? issue({}, 600_000) : surprising(),
    );
    const db = open(token);
    const insert = () => db.execute(`INSERT INTO ${table} VALUES (1)`);
    await Promise.all(Array.from({ length: 5 }, insert));
    expect([await count(table), token.mock.calls.length]).toEqual([5, 2]);
  });

  const stale = surprising();
  test.for<[string, TokenFunction]>([
    ['throws', () => Promise.reject(new Error('logged out'))],
    ['hangs', () => new Promise(() => {})],
    ['returns an expired token', () => stale],
  ])(
    'a function that %s fails the call, and the client recovers',
    async ([, broken], { expect }) => {
      const token = vi.fn(broken);
      const db = open(token);
      await expect(db.execute('SELECT 1', [], { timeoutMs: 1500 })).rejects.toMatchObject({
        code: 'UNAUTHENTICATED',
        outcome: 'not-applied',
        retryable: true,
      });
      expect(token.mock.calls.length).toBeLessThan(8);
      token.mockImplementation(() => issue({}, 600_000));
      expect(await db.queryValue('SELECT 1')).toBe(1);
    },
  );
});

describe.concurrent.each([
  ['HTTP', http],
  ['SQL', sql],
] as const)('%s: a write whose response is lost until its token has expired', (_, open) => {
  test.for([
    ['the same user', {}, 'OK'],
    ['another user', { sub: 'bob' }, 'FORBIDDEN unknown'],
    ['other rights', { quorlite: { rights: ['write'] } }, 'FORBIDDEN unknown'],
  ] as const)('is applied once if the next token has %s', async ([, next, result], { expect }) => {
    const table = await newTable();
    let expiry: Promise<unknown> | undefined;
    let hasExpired = false;
    const send: typeof fetch = async (url, init) => {
      // On a busy machine, the client may resend while its token is still valid.
      const isLost = !hasExpired;
      const response = await fetch(url, init);
      if (!isLost || !Buffer.from(init!.body as never).includes('INSERT')) return response;
      await response.arrayBuffer();
      expiry ??= sleep(LIFE_MS + 100);
      await expiry;
      hasExpired = true;
      throw new TypeError('fetch failed');
    };
    const db = open(() => (expiry ? issue(next, 600_000) : issue()), send);
    const outcome = await db.execute(`INSERT INTO ${table} VALUES (1)`).then(
      () => 'OK',
      (error) => `${error.code} ${error.outcome}`,
    );
    expect([outcome, await count(table)]).toEqual([result, 1]);
  });
});

test('a client moves to the next stored token after a revocation', async () => {
  const create = (name: string) => node.client.tokens.create(name, { rights: ['write'] });
  let { token } = await create('first');
  const db = webSocket(() => token);
  const insert = `INSERT INTO ${await newTable()} VALUES (1)`;
  await db.execute(insert);
  ({ token } = await create('second'));
  await node.client.tokens.revoke('first');
  await db.query('SELECT 1');
  expect((await db.execute(insert)).lastInsertRowid).toBe(2);
});

test('a stuck upload does not blame a token that has been renewed', async () => {
  const table = await newTable();
  const blocker = await node.client.begin({ mode: 'immediate' });
  const keepAlive = setInterval(() => blocker.query('SELECT 1').catch(() => {}), 500);
  onTestFinished(() => clearInterval(keepAlive));
  const issued: string[] = [];
  let lifeMs = LIFE_MS;
  const token = () => issued[issued.push(issue({}, lifeMs)) - 1]!;
  const device = await startNode({ ...NODE, observe: [node.url], token, offline: true });
  closers.push(() => device.shutdown());
  await device.client.ready();
  const { confirmed } = await device.client.execute(`INSERT INTO ${table} VALUES (1)`);
  await sleep(LIFE_MS / 4);
  const last = issued.at(-1)!;
  lifeMs = 600_000;
  await eventually(async () => isExpired(last));
  await eventually(async () => /a transaction/.test(device.sync.status().lastError?.message ?? ''));
  await blocker.rollback();
  await confirmed;
  expect(await count(table)).toBe(1);
});
