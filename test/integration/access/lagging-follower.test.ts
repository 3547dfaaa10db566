/** Requests with a stored token at a follower that has not applied the latest entries, in virtual time. */

import { describe, expect, test } from 'vitest';
import { createApi } from '../../../src/api/app.ts';
import type { Client } from '../../../src/client/contract.ts';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import type { Node } from '../../../src/node/node.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { KEY_HASH_BYTES } from '../../../src/wire/command.ts';
import { EVENTS } from '../../../src/wire/modules/topics/operations.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { all, codeOf, first, gateAt, SECRET, secured } from '../../support/access.ts';
import { operationBytes } from '../../support/entries.ts';
import type { VirtualMember } from '../../support/virtual-cluster.ts';

const SCHEMA = "CREATE TABLE t (a); INSERT INTO t VALUES ('confidential')";
/** Its error quotes the row. */
const FAILING = "SELECT json_extract('{}', a) FROM t";
const READER: TokenOptions = { rights: ['read'] };

const READS: { [name: string]: (db: Client) => Promise<unknown> } = {
  query: (db) => db.query('SELECT a FROM t'),
  stream: (db) => all(db.stream('SELECT a FROM t')),
  'query that fails': (db) => db.query(FAILING),
  'stream that fails': (db) => all(db.stream(FAILING)),
  counter: (db) => db.counter('visits').get(),
  'live query': (db) => first(db.live('SELECT a FROM t')),
  cache: (db) => db.cache('pages').get('home'),
};

/** The follower applies nothing until `resume`, and has begun to forward its reads to the leader. */
async function withLaggingFollower(grant: TokenOptions = READER) {
  const { cluster, pass } = await secured('lagging reads', SCHEMA);
  const leader = cluster.leader()!;
  const late = cluster.alive.find((member) => member !== leader)!;
  const { replica, availability } = late.service.inside as Node;
  const admin = cluster.embedded(leader.id);
  const { token } = await admin.tokens.create('app', grant);
  const db = cluster.connect([late.id], { token, followLeader: false });
  const { service } = await gateAt(late).admit(token);
  await db.query('SELECT 1');
  replica.awaitCheckpoint();
  await admin.execute('CREATE TABLE later (a)');
  while (!availability.isCatchingUp) await pass(100);
  return { admin, db, service, late, token, pass, resume: () => replica.throttleApplying(0) };
}

/** Returns a function that sends a request to the member's HTTP API, and resolves with the status. */
function httpAt(member: VirtualMember) {
  const api = createApi({
    service: member.service,
    about: { version: '0.0.0' },
    monotonicMs: () => member.process.platform.clock.monotonicMs(),
    gate: gateAt(member),
    operations: {
      reload: async () => ({ applied: [], needRestart: [] }),
      slowQueries: async () => ({ queries: [] }),
    },
  });
  return async (method: string, path: string, token: string) => {
    const headers = { authorization: `Bearer ${token}` };
    return (await api.fetch(new Request(`http://localhost${path}`, { method, headers }))).status;
  };
}

describe('at a follower that forwards its reads', () => {
  test.each(Object.keys(READS))('a %s is refused after the revocation', async (name) => {
    const { admin, db, resume } = await withLaggingFollower();
    expect(await codeOf(READS[name]!(db))).toBe(name.endsWith('fails') ? 'SQL_ERROR' : 'OK');
    await admin.tokens.revoke('app');
    expect(await codeOf(READS[name]!(db))).toBe('UNAUTHENTICATED');
    resume();
  });

  test("an administrator's token is refused too", async () => {
    const { admin, db, resume } = await withLaggingFollower({ rights: ['admin'] });
    await admin.tokens.revoke('app');
    expect(await codeOf(db.query('SELECT a FROM t'))).toBe('UNAUTHENTICATED');
    resume();
  });

  test('a read that waits on the leader gets no event that follows the revocation', async () => {
    const { admin, service, pass, resume } = await withLaggingFollower();
    const { index } = await admin.notify('news', 'public');
    const poll = {
      call: true,
      sql: EVENTS.name,
      params: ['news', `${index}`, 3000],
      timeoutMs: 5000,
    };
    const error = new Promise((done) =>
      service.query({ ...poll, consistency: 'linearizable' }, done),
    );
    await pass(200);
    await admin.tokens.revoke('app');
    await admin.notify('news', 'confidential');
    expect(await error).toMatchObject({ code: 'UNAUTHENTICATED' });
    resume();
  });

  test.each([
    ['GET', '/v1/log'],
    ['GET', '/v1/log/search'],
    ['POST', '/v1/config/reload'],
  ])('%s %s is refused after the revocation', async (method, path) => {
    const { admin, late, token, pass, resume } = await withLaggingFollower({ rights: ['admin'] });
    const statusOf = httpAt(late);
    const status = () => statusOf(method, path, token);
    expect(await status()).toBe(200);
    await admin.tokens.revoke('app');
    expect(await status()).toBe(503);
    resume();
    await pass(100);
    expect(await status()).toBe(401);
  });

  test('a repeated write gets its recorded result, and a new one is refused', async () => {
    const { admin, service, resume } = await withLaggingFollower({ rights: ['write'] });
    const insert = (key: string) =>
      new Promise<CommandOutcome>((done) =>
        service.write(
          {
            ...writeOf(operationBytes({ op: 'execute', sql: 'INSERT INTO later VALUES (1)' })),
            key: { scope: '', key, hash: new Uint8Array(KEY_HASH_BYTES) },
            isRemote: true,
            timeoutMs: 2000,
          },
          done,
        ),
      );
    const { index } = await insert('first');
    await admin.tokens.revoke('app');
    expect(await insert('first')).toMatchObject({ ok: true, index });
    expect(await insert('second')).toMatchObject({ error: { code: 'UNAUTHENTICATED' } });
    expect(await admin.query('SELECT a FROM later')).toEqual([{ a: 1 }]);
    resume();
  });

  test('a token that the follower lacks gets NOT_READY until it has caught up', async () => {
    const { admin, late, pass, resume } = await withLaggingFollower();
    const { token } = await admin.tokens.create('new', READER);
    const admit = async () => gateAt(late).admit(token);
    expect(await codeOf(admit())).toBe('NOT_READY');
    resume();
    await pass(100);
    expect(await codeOf(admit())).toBe('OK');
  });

  test("another token's revocation does not affect a read", async () => {
    const { admin, db, resume } = await withLaggingFollower();
    await admin.tokens.create('other', READER);
    await admin.tokens.revoke('other');
    expect(await db.query('SELECT * FROM later')).toEqual([]);
    resume();
  });

  test("the list of a token's databases has one that the follower lacked", async () => {
    const grant: TokenOptions = { rights: ['read'], databases: ['main', 'shop-*'] };
    const { admin, db, pass, resume } = await withLaggingFollower(grant);
    await admin.databases.create('shop-1');
    const listed = db.databases.list();
    await pass(200);
    resume();
    expect((await listed).map(({ name }) => name)).toEqual(['main', 'shop-1']);
  });
});

test("a revocation at a lagging follower affects only that tenant's reads", async () => {
  const { cluster, pass } = await secured('tenants', SCHEMA);
  const leader = cluster.leader()!;
  const late = cluster.alive.find((member) => member !== leader)!;
  const { replica, availability } = late.service.inside as Node;
  const admin = cluster.embedded(leader.id);
  const reads: (() => Promise<string>)[] = [];
  for (const name of ['one', 'two']) {
    await admin.databases.create(name);
    const { token } = await admin.tokens.create(name, { ...READER, databases: [name] });
    const db = cluster.connect([late.id], { token, followLeader: false }).database(name);
    await db.query('SELECT 1');
    reads.push(() => codeOf(db.query('SELECT * FROM later')));
  }
  replica.awaitCheckpoint();
  for (const name of ['one', 'two']) await admin.database(name).execute('CREATE TABLE later (a)');
  while (!availability.isCatchingUp) await pass(100);
  await admin.tokens.revoke('one');
  expect(await Promise.all(reads.map((read) => read()))).toEqual(['UNAUTHENTICATED', 'OK']);
  replica.throttleApplying(0);
});

test('a node without a majority refuses its log to a stored token, but not to the secret', async () => {
  const { cluster, admin } = await secured('no majority', SCHEMA);
  const { token } = await admin.tokens.create('app', { rights: ['observe'] });
  const statusOf = httpAt(cluster.member(1));
  expect(await statusOf('GET', '/v1/log', token)).toBe(200);
  cluster.world.network.isolate(cluster.member(1).process.name);
  expect(await statusOf('GET', '/v1/log', token)).toBe(503);
  expect(await statusOf('GET', '/v1/log', SECRET)).toBe(200);
});

test('a new leader that has not applied a token does not refuse it for a follower', async () => {
  const { cluster, pass } = await secured('lagging leader', SCHEMA);
  const former = cluster.leader()!;
  const [late, next] = cluster.alive.filter((member) => member !== former);
  const [ofLeader, ofLate] = [next!, late!].map(({ service }) => service.inside as Node);
  await pass(100);
  ofLeader!.replica.awaitCheckpoint();
  const { token } = await cluster.embedded(former.id).tokens.create('app', READER);
  const { service } = await gateAt(late!).admit(token);
  ofLate!.replica.awaitCheckpoint();
  await new Promise((done) => former.service.admin({ op: 'transfer', to: next!.id }, 5000, done));
  while (!ofLate!.availability.isCatchingUp) await pass(100);
  expect(cluster.leader()).toBe(next);
  const error = new Promise((done) =>
    service.query({ sql: 'SELECT 1', consistency: 'linearizable', timeoutMs: 5000 }, done),
  );
  await pass(100);
  expect(ofLeader!.replica.reads.pending).toBe(1);
  ofLeader!.replica.reads.failUnapplied(new QuorliteError('NOT_READY', 'the disk hangs'));
  await pass(100);
  for (const node of [ofLeader, ofLate]) node!.replica.throttleApplying(0);
  expect(await error).toBeNull();
});

test.each([
  ['query', FAILING],
  ['stream', 'SELECT * FROM missing'],
  ['stream', 'SELECT * FROM t'],
] as const)('a %s that waited for the revocation reveals nothing: %s', async (method, sql) => {
  const { cluster } = await secured('waiting reads', SCHEMA);
  const leader = cluster.leader()!;
  const late = cluster.alive.find((member) => member !== leader)!;
  const { replica } = late.service.inside as Node;
  const admin = cluster.embedded(leader.id);
  const { service } = await gateAt(late).admit((await admin.tokens.create('app', READER)).token);
  replica.awaitCheckpoint();
  await admin.tokens.revoke('app');
  const error = new Promise((done) =>
    service[method]({ sql, consistency: 'linearizable', timeoutMs: 5000 }, done),
  );
  cluster.world.after(50, () => replica.throttleApplying(0));
  expect(await error).toMatchObject({ code: 'UNAUTHENTICATED' });
});
