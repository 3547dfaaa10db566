/** The members of a shared database, with JWTs: they get new rights without a restart, and take turns at its write lock. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { connect, startNode } from '../../../src/exports/index.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import type { TokenFunction } from '../../../src/wire/access/token-format.ts';
import { codeOf, inTransaction, SECRET, secured } from '../../support/access.ts';
import { Provider } from '../../support/jwt-provider.ts';

const NODE = { storage: 'memory', log: 'silent' } as const;
const INSERT = 'INSERT INTO t VALUES (1)';
const COUNT = 'SELECT count(*) FROM t';
const provider = new Provider();
let node: RunningNode;
let teams = 0;

beforeAll(async () => {
  const jwt = { ...(await provider.listen()), rights: ['edit', 'observe'] as const };
  const limits = { transactionIdleMs: 60_000, transactionMs: 60_000 };
  node = await startNode({ ...NODE, listen: '127.0.0.1:0', secretApi: SECRET, jwt, limits });
});
afterAll(async () => {
  await node.shutdown();
  provider.close();
});

/** A database, and a viewer's token function that caches its JWT until it is refused. */
async function newTeam() {
  const name = `team${++teams}`;
  await node.client.databases.create(name);
  const admin = node.client.database(name);
  await admin.execute('CREATE TABLE t (a)');
  const grant = { rights: ['observe'], databases: [name] };
  let cached = '';
  const token = vi.fn<TokenFunction>(({ refused }) => {
    if (refused || !cached) cached = provider.issue({ quorlite: grant });
    return cached;
  });
  return { name, url: `${node.url}/databases/${name}`, admin, grant, token };
}

function closing<T extends { close(): Promise<void> }>(client: T): T {
  onTestFinished(() => client.close());
  return client;
}

const CLIENTS = {
  WebSocket: (url: string, token: TokenFunction) => closing(connect(url, { token })),
  HTTP: (url: string, token: TokenFunction) =>
    closing(connect(url, { token, webSocket: false, followLeader: false })),
  SQL: (url: string, token: TokenFunction) => closing(connectSql(url, { token })),
  async observer(url: string, token: TokenFunction) {
    const observer = await startNode({ ...NODE, observe: [url], token });
    onTestFinished(() => observer.shutdown());
    return observer.client;
  },
};

describe.each(Object.entries(CLIENTS))('%s', (_, open) => {
  test('an invited user reads the database without an error', async () => {
    const { url, token } = await newTeam();
    token.mockReturnValueOnce(provider.issue({ quorlite: { rights: ['observe'] } }));
    const db = await open(url, token);
    expect(await db.queryValue(COUNT)).toBe(0);
    expect(token.mock.calls).toEqual([[{ refused: false }], [{ refused: true }]]);
  });

  test("a promoted viewer's refused write is not repeated, and the next one succeeds", async () => {
    const { url, token, grant, admin } = await newTeam();
    const db = await open(url, token);
    await db.query(COUNT);
    grant.rights.push('edit');
    await expect(db.execute(INSERT)).rejects.toMatchObject({
      code: 'FORBIDDEN',
      outcome: 'not-applied',
    });
    await db.execute(INSERT);
    expect(await admin.queryValue(COUNT)).toBe(1);
  });

  test('if the function fails, the refusal is reported and the token stays in use', async () => {
    const { url, token } = await newTeam();
    const db = await open(url, token);
    await db.query(COUNT);
    token.mockRejectedValue(new Error('the login is down'));
    expect(await codeOf(db.execute(INSERT))).toBe('FORBIDDEN');
    expect([await db.queryValue(COUNT), token.mock.calls.length]).toEqual([0, 2]);
  });
});

test("a promoted viewer's transactions can write", async () => {
  const { url, token, grant } = await newTeam();
  const db = CLIENTS.WebSocket(url, token);
  await db.query(COUNT);
  grant.rights.push('edit');
  expect(await codeOf(inTransaction(db, INSERT))).toBe('SQL_READ_ONLY');
  await expect.poll(() => codeOf(inTransaction(db, INSERT))).toBe('OK');
});

test.each(['WebSocket', 'SQL'] as const)('%s: a refusal within a batch counts', async (kind) => {
  const { url, token, grant } = await newTeam();
  Object.assign(grant, { rights: ['edit'], tables: ['other'] });
  const { results } = await CLIENTS[kind](url, token).batch(INSERT, { atomic: false });
  expect(results).toMatchObject([{ error: { code: 'FORBIDDEN' } }]);
  await expect.poll(() => token.mock.lastCall).toEqual([{ refused: true }]);
});

test('writes in flight are applied at most once while an invitation changes the grant', async () => {
  const [{ name, token, grant, admin }, other] = [await newTeam(), await newTeam()];
  grant.rights.push('edit');
  const db = CLIENTS.WebSocket(node.url, token);
  await db.database(name).execute(INSERT);
  const blocker = await admin.begin({ mode: 'immediate' });
  const waiting = db.database(name).execute(INSERT);
  grant.databases.push(other.name);
  await db.database(other.name).query(COUNT);
  await db.database(other.name).execute(INSERT);
  await blocker.rollback();
  await waiting;
  await db.database(name).execute(INSERT);
  expect([await admin.queryValue(COUNT), await other.admin.queryValue(COUNT)]).toEqual([3, 1]);
});

test("a viewer's offline write is saved after a promotion", async () => {
  const { url, token, grant, admin } = await newTeam();
  const device = await startNode({ ...NODE, observe: [url], offline: true, token });
  onTestFinished(() => device.shutdown());
  await device.client.ready();
  const { confirmed } = await device.client.execute(INSERT);
  await expect.poll(() => device.sync.status().lastError?.code).toBe('FORBIDDEN');
  grant.rights.push('edit');
  await confirmed;
  expect(await admin.queryValue(COUNT)).toBe(1);
});

test('the JWTs of one subject share a turn at the write lock', async () => {
  const { url, name, admin } = await newTeam();
  const blocker = await admin.begin({ mode: 'immediate' });
  const transactions: Promise<void>[] = [];
  for (const [at, sub] of ['bob', 'bob', 'bob', 'ann'].entries()) {
    const quorlite = { rights: ['edit'], databases: [name, `other${at}`] };
    const db = CLIENTS.WebSocket(url, () => provider.issue({ sub, quorlite }));
    transactions.push(inTransaction(db, `INSERT INTO t VALUES ('${sub}')`));
    await expect
      .poll(async () => JSON.stringify(await node.client.statements.list()))
      .toContain(`"waitingWriters":${at + 1}`);
  }
  await blocker.rollback();
  await Promise.all(transactions);
  expect(await admin.queryColumn('SELECT a FROM t')).toEqual(['bob', 'ann', 'bob', 'bob']);
});

test.each([1, 2, 3])(
  "a token's forgotten transactions do not stop another's writes on node %d",
  async (id) => {
    const { holder, pass } = await secured('turns');
    const bob = await holder('bob', { rights: ['edit'] }, id);
    const ann = await holder('ann', { rights: ['edit'] }, id);
    for (let n = 0; n < 10; n++) void codeOf(bob.begin({ mode: 'immediate', timeoutMs: 60_000 }));
    await pass(1000);
    await ann.execute(INSERT);
    await inTransaction(ann, INSERT);
    expect(await ann.queryValue(COUNT)).toBe(2);
  },
);
