/** The option `migration`, on each transport. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { ConnectOptions } from '../../../src/client/remote/remote-client.ts';
import { drizzle, migrate } from '../../../src/exports/drizzle.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import { all, SECRET } from '../../support/access.ts';
import { scratch } from '../../support/exports.ts';
import { withShortTimeout } from '../../support/short-timeout.ts';
import { endOf, INSERT, recordMinIndexes, type ServedNode, servedNode } from './served-node.ts';

const FIRST = { id: 1, name: 'first', sql: 'CREATE TABLE first (a)' };
const SECOND = { id: 2, name: 'second', sql: "INSERT INTO t VALUES ('migrated')" };

/** How a call ends whose timeout is long enough for one check of the migration. */
function endAfterCheck(call: (timeoutMs: number) => Promise<unknown>): Promise<string> {
  return withShortTimeout(
    1000,
    (timeoutMs) => endOf(call(timeoutMs)),
    (end) => end.startsWith('TIMEOUT') || end.startsWith('NO_QUORUM'),
  );
}

function overSocket({ node }: ServedNode, options: ConnectOptions): Client {
  const client = connect(node.url, { token: SECRET, ...options });
  onTestFinished(() => client.close());
  return client;
}

describe.each<[string, typeof overSocket]>([
  ['single calls', ({ binding }, options) => binding.connect(options)],
  ['a WebSocket', overSocket],
])('with %s', (_, open) => {
  test('no call runs before the migration, and waiting writes keep their order', async () => {
    const served = await servedNode();
    const { admin, values } = served;
    await admin.databases.create('shop');
    await admin.database('shop').migrate([FIRST, { ...SECOND, sql: 'CREATE TABLE t (a)' }]);
    await admin.migrate([FIRST]);
    const patient = open(served, { migration: 2, timeoutMs: 60_000 });
    await patient.database('shop').execute(INSERT, [1]);
    const writes = [1, 2, 3].map((a) => patient.execute(INSERT, [a]));
    const calls: ((db: Client) => Promise<unknown>)[] = [
      (db) => db.execute(INSERT, [0]),
      (db) => db.query('SELECT 1', [], { consistency: { maxLagMs: 10_000 } }),
      (db) => db.counter('c').add(),
      (db) => db.begin({ mode: 'immediate' }),
      (db) => all(db.stream('SELECT 1')),
      (db) => all(db.export()),
    ];
    const ends = calls.map((call) =>
      endAfterCheck(async (timeoutMs) => {
        const db = open(served, { migration: 2, timeoutMs });
        await db.ready({ timeoutMs: 30_000 });
        return call(db);
      }),
    );
    expect(await Promise.all(ends)).toEqual(calls.map(() => 'NOT_READY not-applied'));
    await admin.migrate([FIRST, SECOND]);
    await Promise.all(writes);
    expect(await values()).toEqual(['migrated', 1, 2, 3]);
    for (const call of calls) await call(open(served, { migration: 'first' }));
  });

  test('a client can set up the database that it requires', async () => {
    const db = open(await servedNode(), { migration: 1 });
    await db.databases.list();
    await db.databases.create('shop');
    const read = db.database('shop').query('SELECT * FROM first');
    await db.database('shop').migrate([FIRST]);
    expect(await read).toEqual([]);
    const waiting = endOf(db.query('SELECT 1'));
    await db.close();
    expect(await waiting).toBe('SHUTTING_DOWN not-applied');
  });

  test('a token with a list of tables may require one, but only in its own databases', async () => {
    const served = await servedNode();
    const { admin } = served;
    await admin.migrate([FIRST]);
    await admin.databases.create('shop');
    const { token } = await admin.tokens.create('narrow', { rights: ['edit'], tables: ['t'] });
    const db = open(served, { token, migration: 1 });
    await db.execute(INSERT, [1]);
    expect(await endOf(db.database('shop').query('SELECT 1'))).toBe('NOT_FOUND not-applied');
    const tenant = await admin.tokens.create('tenant', { rights: ['read'], databases: ['shop'] });
    const outside = open(served, { token: tenant.token, migration: 9 });
    expect(await endOf(outside.query('SELECT 1'))).toBe('FORBIDDEN not-applied');
  });
});

test("a single call requires a migration by Drizzle's tag, without another request", async () => {
  const { admin, binding } = await servedNode();
  const journal = { entries: [{ idx: 0, when: 1, tag: '0000_first' }] };
  await migrate(drizzle(admin), { journal, migrations: { m0000: FIRST.sql } });
  await binding.connect({ migration: '0000_first' }).execute('INSERT INTO first VALUES (1)');
  expect(binding.counts).toEqual({ single: 1, connected: 0 });
});

test('on a connection, a stale read excludes nodes that lag behind the migration', async () => {
  const served = await servedNode();
  await served.admin.migrate([FIRST]);
  const { index } = served.node.service.status();
  const asked = recordMinIndexes(served);
  const db = served.binding.connect({ shortLived: false, migration: 1 });
  await db.query('SELECT 1', [], { consistency: 'stale' });
  await all(db.stream('SELECT 1', [], { consistency: 'stale' }));
  expect(asked).toEqual([index, index]);
});

test('single calls notice that a confirmed migration is gone, or that they need another', async () => {
  const { admin, binding } = await servedNode({ backup: { to: scratch()('backups') } });
  await admin.backups.flush();
  const { index } = await admin.execute(INSERT, [1]);
  await admin.migrate([FIRST]);
  const read = (migration: number, options = {}) =>
    binding.connect({ migration, ...options }).query('SELECT 1');
  await read(1);
  expect(await endAfterCheck((timeoutMs) => read(2, { timeoutMs }))).toBe('NOT_READY not-applied');
  await admin.backups.flush();
  await admin.backups.restore({ index });
  expect(await endAfterCheck((timeoutMs) => read(1, { timeoutMs }))).toBe('NOT_READY not-applied');
});
