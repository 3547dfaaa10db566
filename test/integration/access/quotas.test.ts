/** Per-token quotas on open resources and on the size of result pages, in virtual time. */
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { decodePage } from '../../../src/client/modules/changes/decode.ts';
import type { Rows } from '../../../src/wire/live.ts';
import { CHANGES } from '../../../src/wire/modules/changes/operations.ts';
import type { BoundValue } from '../../../src/wire/value.ts';
import { codeOf, first, gateAt, SECRET, type Secured, secured } from '../../support/access.ts';

const INSERT = 'INSERT INTO t VALUES (1)';
const SOON = { timeoutMs: 2000 };

/** Creates clients that connect to the leader with one token. */
async function clientsOf(seed: string, limits: object) {
  const running = await secured(seed);
  const { cluster, admin } = running;
  const { token } = await admin.tokens.create('app', { rights: ['write'], limits });
  const at = (key: string) => cluster.connect([cluster.leader()!.service.id], { token: key });
  return { ...running, client: () => at(token), other: at(SECRET) };
}

async function take<T>(items: AsyncIterable<T>, count: number): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) if (found.push(item) === count) break;
  return found;
}

test('connections: closing one frees its slot', async () => {
  const { client, other } = await clientsOf('connections', { connections: 2 });
  const [a, b, c] = [client(), client(), client()] as [Client, Client, Client];
  await Promise.all([a.query('SELECT 1'), b.query('SELECT 1')]);
  await expect(c.query('SELECT 1', [], SOON)).rejects.toMatchObject({
    code: 'RATE_LIMITED',
    message: expect.stringContaining('its connections limit of 2'),
  });
  await other.query('SELECT 1');
  await a.close();
  await c.query('SELECT 1');
});

test('sessions: a new one is refused only while all have pending writes', async () => {
  const { client, other, pass } = await clientsOf('sessions', { sessions: 2 });
  const [a, b, c] = [client(), client(), client()] as [Client, Client, Client];
  const tx = await other.begin({ mode: 'immediate' });
  const waiting = Promise.all([a.execute(INSERT), b.execute(INSERT)]);
  await pass(500);
  await expect(c.execute(INSERT, [], SOON)).rejects.toMatchObject({
    outcome: 'not-applied',
    message: expect.stringContaining('its sessions limit of 2'),
  });
  await tx.commit();
  await waiting;
  await c.execute(INSERT);
  expect(await other.query('SELECT * FROM t')).toHaveLength(3);
});

test('without a limit a token gets half of the sessions, also by resuming evicted ones', async () => {
  const { cluster, admin, client, metric } = await clientsOf('half', {});
  await admin.settings.set({ sessions: 32 });
  const open = () => metric(cluster.leader()!.id, 'sessions');
  const before = open();
  const clients = Array.from({ length: 24 }, client);
  for (let round = 0; round < 2; round++) {
    for (const one of clients) await one.execute(INSERT);
    expect(open() - before).toBe(16);
  }
});

test('live queries: exceeding the limit does not affect running ones', async () => {
  const { client, other, pass } = await clientsOf('live', { liveQueries: 1 });
  const db = client();
  const followed = take(db.live('SELECT * FROM t'), 2);
  await pass(500);
  expect(await codeOf(first(db.live('SELECT 2')))).toBe('RATE_LIMITED');
  await first(other.live('SELECT 2'));
  await db.execute(INSERT);
  expect((await followed).map(({ length }) => length)).toEqual([0, 1]);
  await first(db.live('SELECT 2'));
});

test('transactions: commit, rollback and idle timeout each free the slot', async () => {
  const { client, other, pass } = await clientsOf('transactions', { transactions: 1 });
  const db = client();
  for (const end of ['commit', 'rollback', 'idle']) {
    for (const sql of [INSERT, 'SELECT 1']) {
      const open = await db.begin();
      await open.execute(sql);
      await pass(4000);
      await open.execute(sql);
      await pass(4000);
      expect(await codeOf(client().begin())).toBe('RATE_LIMITED');
      await (await other.begin({ mode: 'deferred' })).rollback();
      if (end === 'idle') await pass(1500);
      else await (end === 'commit' ? open.commit() : open.rollback());
    }
  }
  await db.begin();
});

test('transactions: callbacks wait for a slot until their timeout', async () => {
  const { client } = await clientsOf('callbacks', { transactions: 2 });
  const db = client();
  const insert = () => db.transaction((tx) => tx.execute(INSERT), SOON);
  await Promise.all(Array.from({ length: 6 }, insert));
  expect(await db.queryValue('SELECT count(*) FROM t')).toBe(6);
  for (const _ of [1, 2]) await (await db.begin({ mode: 'readonly' })).query('SELECT 1');
  expect(await codeOf(insert())).toBe('RATE_LIMITED');
});

test('result pages of a topic respect the row and byte limits, and lose no event', async () => {
  const { cluster, admin, client } = await clientsOf('topic', { rows: 3, bytes: 500 });
  const sent = Array.from({ length: 20 }, (_, n) => String(n).padEnd(n < 10 ? 1 : 200));
  await admin.txn([...sent, 'x'.repeat(600)].map((notify) => ({ topic: 'news', notify })));
  const db = client();
  const heard: unknown[] = [];
  async function listen(): Promise<void> {
    for await (const { value } of db.listen('news', { after: 0 })) heard.push(value);
  }
  await expect(listen()).rejects.toMatchObject({ code: 'RESULT_TOO_LARGE' });
  expect(heard).toEqual(sent);
  expect(await pageOf(cluster, admin, 'topics.events', ['news', '0', 0])).toHaveLength(2);
});

test('result pages of the change feed respect the limits, and other tables do not count', async () => {
  const { cluster, admin, client } = await clientsOf('feed', { rows: 3 });
  await admin.execute('CREATE TABLE wide (a)');
  await admin.settings.set({ changeMs: 600_000 });
  const many = (table: string) => `INSERT INTO ${table} VALUES (1), (2), (3), (4)`;
  await Promise.all([
    ...Array.from({ length: 10 }, () => admin.execute(INSERT)),
    admin.execute(many('wide')),
    admin.execute('INSERT INTO t VALUES (2), (3)'),
  ]);
  await admin.execute(many('t'));
  await admin.execute(INSERT);
  const tables = ['t'];
  const all = await take(admin.changes({ tables, after: 0 }), 13);
  const db = client();
  expect(await take(db.changes({ tables, after: 0 }), 11)).toEqual(all.slice(0, 11));
  await expect(take(db.changes({ tables, after: 0 }), 12)).rejects.toMatchObject({
    code: 'RESULT_TOO_LARGE',
    hint: expect.stringContaining(`after ${all[11]!.id}`),
  });
  expect(await first(db.changes({ tables, after: all[11]!.id }))).toEqual(all[12]);
  const page = await pageOf(cluster, admin, CHANGES.name, ['0', null, 0]);
  expect(decodePage(page, null)).toEqual({ events: all.slice(0, 2), reached: all[1]!.id });
});

/** Fetches one result page with a token that is limited to two rows. */
async function pageOf(
  cluster: Secured['cluster'],
  admin: Client,
  sql: string,
  params: BoundValue[],
): Promise<Rows> {
  const { token } = await admin.tokens.create('two', { rights: ['read'], limits: { rows: 2 } });
  const { service } = await gateAt(cluster.leader()!).admit(token);
  const request = { sql, params, call: true, consistency: 'stale', timeoutMs: 1000 } as const;
  return new Promise((resolve, reject) =>
    service.query(request, (error, page) => (page ? resolve(page.rows) : reject(error))),
  );
}
