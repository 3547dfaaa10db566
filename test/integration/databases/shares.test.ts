/** One database fills a resource of a node, a token or a client, and another still gets its share. In virtual time. */

import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { Op, type Operation } from '../../../src/wire/operation.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import type { ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualDevice } from '../../support/virtual-devices.ts';
import { urlsOf, withTenants } from './observers-kit.ts';

const SECRET = 'the API secret of this suite';
const INSERT = 'INSERT INTO t VALUES (?)';
const PATIENT = { timeoutMs: 600_000 };

function times<T>(length: number, run: (i: number) => T): T[] {
  return Array.from({ length }, (_, i) => run(i));
}

function values(of: Client): Promise<unknown[]> {
  return of.queryColumn('SELECT v FROM t ORDER BY rowid');
}

/** `main`, `a` and `b` have an empty table. */
async function begin(options: ServedClusterOptions = {}) {
  const limits = { transactionIdleMs: 600_000, transactionMs: 600_000 };
  const running = runningCluster('shares', { size: 1, token: SECRET, limits, ...options });
  const { cluster } = running;
  const ids = [...cluster.servers.keys()];
  const admin = cluster.connect(ids, { token: SECRET });
  await admin.execute('CREATE TABLE t (v)');
  for (const name of ['a', 'b']) await admin.databases.fork('main', name);
  async function tokenFor(databases: string[], limits?: TokenOptions['limits']): Promise<string> {
    const grant: TokenOptions = { rights: ['write'], databases, limits };
    return (await admin.tokens.create(crypto.randomUUID(), grant)).token;
  }
  return {
    ...running,
    admin,
    tokenFor,
    connect: (token: string = SECRET) => cluster.connect(ids, { token }),
    lock: (name: string) => admin.database(name).begin({ mode: 'immediate' }),
  };
}

test.for(['a', 'main'])(
  "writes that wait in %s do not fill a shared token's queue",
  async (name) => {
    const { connect, tokenFor, lock, pass } = await begin();
    const token = await tokenFor(['*']);
    const [stuck, other] = [connect(token).database(name), connect(token).database('b')];
    const tx = await lock(name);
    const waiting = times(70, (i) => stuck.execute(INSERT, [i], PATIENT));
    await pass(500);
    await other.execute(INSERT, [1]);
    await other.counter('c').add(1);
    await tx.commit();
    await Promise.all(waiting);
    expect(await values(stuck)).toEqual(times(70, (i) => i));
  },
);

test.for(['a', 'main'])(
  'writes that wait in %s fill neither the session, the connection nor the queue of a shared client',
  async (name) => {
    const { cluster, admin, lock, pass, metric } = await begin({ streamLimits: { requests: 8 } });
    const limits = { sessionWindow: 8, calls: 40 };
    const client = cluster.connect([1], { token: SECRET, limits });
    const [stuck, other] = [client.database(name), client.database('b')];
    await stuck.execute('DELETE FROM t');
    const tx = await lock(name);
    const waiting = times(40, (i) => stuck.execute(INSERT, [i], PATIENT));
    await pass(500);
    await expectCode(stuck.execute(INSERT, ['too many']), 'OVERLOADED');
    for (let i = 0; i < 50; i += 5)
      await Promise.all(times(5, (k) => other.execute(INSERT, [i + k])));
    expect(await values(other)).toEqual(times(50, (i) => i));
    await tx.commit();
    await Promise.all(waiting);
    expect(await values(admin.database(name))).toEqual(times(40, (i) => i));
    const before = metric(1, 'sessions');
    await client.close();
    expect(before - metric(1, 'sessions')).toBe(2);
  },
);

test('writes in several sessions keep their order and apply once through a failover', async () => {
  const { cluster, admin, lock, pass } = await begin({ size: 3 });
  const client = cluster.connect([1, 2, 3], { token: SECRET, limits: { sessionWindow: 4 } });
  const all = ['a', 'b', 'main'].map((name) => client.database(name));
  await lock('a');
  const writes: Promise<unknown>[] = [];
  for (let i = 0; i < 60; i++) {
    for (const one of all) writes.push(one.execute(INSERT, [i], PATIENT));
    if (i === 30) {
      await Promise.all(writes.slice(-5, -3));
      cluster.leader()!.process.crash();
    }
    await pass(i % 3);
  }
  await Promise.all(writes);
  for (const name of ['a', 'b', 'main'])
    expect(await values(admin.database(name))).toEqual(times(60, (i) => i));
});

test("the commits of other databases leave a stopped session's last sequences to its own commit", async () => {
  const { cluster, admin, pass } = await begin();
  await admin.settings.set({ sessionWindow: 16 });
  const client = cluster.connect([1], { token: SECRET, limits: { sessionWindow: 8 } });
  const [a, b] = [client.database('a'), client.database('b')];
  const tx = await a.begin({ mode: 'immediate' });
  await tx.execute(INSERT, [1]);
  const waiting = a.execute(INSERT, [2], PATIENT);
  await pass(100);
  for (let i = 0; i < 30; i++)
    await b.transaction((own) => own.execute(INSERT, [i]), { mode: 'immediate' });
  await tx.commit();
  await waiting;
  expect(await values(a)).toEqual([1, 2]);
});

test('a client that is refused a further session continues in the one that it has', async () => {
  const { cluster, tokenFor, lock, pass } = await begin();
  const token = await tokenFor(['*'], { sessions: 1 });
  const client = cluster.connect([1], { token, limits: { sessionWindow: 4 } });
  const tx = await lock('a');
  const writes = times(6, (i) => client.database('a').execute(INSERT, [i], PATIENT));
  await pass(100);
  writes.push(client.database('b').execute(INSERT, [1], PATIENT));
  await pass(1000);
  await tx.commit();
  await Promise.all(writes);
});

test("one database's live queries leave memory for those of another", async () => {
  const { cluster } = await begin();
  const db = cluster.embedded(1);
  const follow = (name: string, i: number) =>
    db.database(name).live('SELECT zeroblob(1900000) a, zeroblob(1900000) b, ?', [i]);
  let refusal: unknown;
  for (let i = 0; refusal === undefined; i++) {
    const results = follow('a', i);
    await results.next().catch((error) => (refusal = error));
    results.next().catch(() => {});
  }
  expect(refusal).toMatchObject({ code: 'OVERLOADED' });
  expect((await follow('b', 0).next()).value).toHaveLength(1);
  await db.close();
});

test("one database's live queries do not fill a client's quota", async () => {
  const { connect, pass } = await begin();
  const client = connect();
  const all = times(500, () => client.database('a').live('SELECT 1'));
  await Promise.all(all.map((one) => one.next()));
  for (const one of all) one.next().catch(() => {});
  await pass(100);
  await expect(client.database('a').live('SELECT 2').next()).rejects.toThrow(/live ?queries/i);
  expect((await client.database('b').live('SELECT 2').next()).done).toBe(false);
  await client.close();
});

test('a limit that is set on a token is a maximum for all its databases together', async () => {
  const { connect, tokenFor, lock, pass } = await begin();
  const client = connect(
    await tokenFor(['*'], { liveQueries: 2, transactions: 2, concurrency: 2 }),
  );
  const [a, b] = [client.database('a'), client.database('b')];
  for (const live of times(2, () => a.live('SELECT 1'))) {
    await live.next();
    live.next().catch(() => {});
  }
  const open = await Promise.all(times(2, () => a.begin({ mode: 'concurrent' })));
  for (const tx of open) await tx.query('SELECT 1');
  await pass(100);
  await expect(b.live('SELECT 2').next()).rejects.toThrow(/live ?queries/i);
  const third = async () =>
    (await b.begin({ mode: 'immediate', timeoutMs: 500 })).query('SELECT 1');
  await expect(third()).rejects.toThrow(/transactions/);
  for (const tx of open) await tx.rollback();

  await b.execute(INSERT, [0]);
  const tx = await lock('a');
  const waiting = times(2, (i) => a.execute(INSERT, [i], PATIENT));
  await pass(100);
  waiting.push(b.execute(INSERT, [1], PATIENT));
  await pass(1000);
  expect(await values(b)).toEqual([0]);
  await tx.commit();
  await Promise.all(waiting);
  await client.close();
});

test('sessions that are being opened use neither the share of main nor the whole reserve', async () => {
  const { cluster } = await begin({ limits: { maxPendingWrites: 16 } });
  const { service } = cluster.elect();
  const refused: string[] = [];
  const send = (name: string, operation: Operation, database?: number) =>
    service.write(
      {
        ...writeOf(operation),
        code: Op[operation.op as 'execute'],
        database,
        timeoutMs: 1000,
      },
      (outcome) => {
        if (!outcome.ok) refused.push(name);
      },
    );
  for (let session = 1; session <= 30; session++) send('session', { op: 'openSession', session });
  for (const database of [0, 1]) send('write', { op: 'execute', sql: 'DELETE FROM t' }, database);
  await expect.poll(() => refused).toEqual(times(14, () => 'session'));
});

test('the users of a limited database evict their own sessions, and leave some for the others', async () => {
  const { admin, connect, tokenFor, metric } = await begin();
  await admin.settings.set({ sessions: 16 });
  for (const name of ['a', 'b']) await admin.databases.setLimits(name, { locks: 1 });
  const visit = async (name: string) =>
    connect(await tokenFor([name]))
      .database(name)
      .execute(INSERT, [1]);
  for (let i = 0; i < 20; i++) await visit('a');
  expect(metric(1, 'sessions')).toBe(12);
  // A full cluster does not refuse a database that has no session to evict.
  for (let i = 0; i < 8; i++) await connect().execute(INSERT, [1]);
  await visit('b');
  expect(metric(1, 'sessions')).toBe(16);
});

test("one database's devices leave capacity for those of another", async () => {
  const { cluster, deviceOf, pass } = await withTenants({ streamLimits: { observers: 2 } });
  const atOneNode = (name: string) => ({ urls: urlsOf(name).slice(0, 1) });
  for (let i = 0; i < 2; i++) await deviceOf('alice', atOneNode('alice'));
  const refused = new VirtualDevice(cluster, atOneNode('alice'));
  refused.ready().catch(() => {});
  await pass(1000);
  expect(cluster.servers.get(1)!.stats().observers).toBe(2);
  await deviceOf('bobby', atOneNode('bobby'));
  expect(cluster.servers.get(1)!.stats().observers).toBe(3);
});
