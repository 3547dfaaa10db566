/** Token creation, revocation and expiry under faults, in virtual time. */

import { expect, test } from 'vitest';
import { TRUST_MS } from '../../../src/api/access/credentials/token-table.ts';
import { handleOver } from '../../../src/client/interactive/handle.ts';
import type { NodeService, WriteRequest } from '../../../src/node/contract.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { all, codeOf, ENDLESS, gateAt, secured } from '../../support/access.ts';
import { operationBytes } from '../../support/entries.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const WRITER = { rights: ['write'] } as const;
const STALE = { consistency: 'stale', timeoutMs: 5000 } as const;
const LIMITS = { timeoutMs: 5000, signal: undefined };
const YEAR_MS = 365 * 86_400_000;

function write(
  service: NodeService,
  operation: Operation,
  more: Partial<WriteRequest> = {},
): Promise<CommandOutcome> {
  return new Promise((done) =>
    service.write({ ...writeOf(operationBytes(operation)), timeoutMs: 5000, ...more }, done),
  );
}

test('a lagging node accepts a new token, and rejects all requests with a revoked one', async () => {
  const { cluster } = await secured('lag');
  const leader = cluster.leader()!;
  const late = cluster.alive.find((one) => one !== leader)!;
  const { network } = cluster.world;
  const way = [leader.process.name, late.process.name] as const;
  const admin = cluster.embedded(leader.id);
  network.clog(...way);
  const admitted = gateAt(late).admit(
    (await admin.tokens.create('app', { rights: ['admin'] })).token,
  );
  network.unclog(...way);
  const caller = await admitted;
  const transaction = handleOver(caller.service);
  await transaction.begin({ mode: 'readonly' }, LIMITS);
  network.clog(...way);
  await admin.tokens.revoke('app');
  caller.needs('write');
  const written = write(caller.service, { op: 'execute', sql: 'INSERT INTO t VALUES (1)' });
  const read = new Promise((done) =>
    caller.service.query({ sql: 'SELECT 1', consistency: 'linearizable', timeoutMs: 5000 }, done),
  );
  const step = codeOf(transaction.run({ sql: 'SELECT 1' }, LIMITS));
  const change = new Promise((done) =>
    caller.service.admin({ op: 'transfer', to: late.id }, 5000, done),
  );
  network.unclog(...way);
  expect(await step).toBe('UNAUTHENTICATED');
  expect(await change).toMatchObject({ code: 'UNAUTHENTICATED' });
  expect(await written).toMatchObject({
    error: { code: 'UNAUTHENTICATED', outcome: 'not-applied' },
  });
  expect(await read).toMatchObject({ code: 'UNAUTHENTICATED' });
  expect(await admin.query('SELECT * FROM t')).toEqual([]);
});

test('revoking a token closes its row streams, listeners, live queries and observers', async () => {
  const { cluster, admin, pass } = await secured('streams');
  const { token } = await admin.tokens.create('app', { rights: ['observe'] });
  const observer = new VirtualObserver(cluster, { token });
  const db = cluster.connect([1, 2, 3], { token });
  const rows = db.stream(ENDLESS)[Symbol.asyncIterator]();
  await rows.next();
  const ends = [all(db.listen('news')), all(db.live('SELECT * FROM t'))].map(codeOf);
  await pass(500);
  await admin.tokens.revoke('app');
  await admin.execute('INSERT INTO t VALUES (1)');
  expect(await Promise.all(ends)).toEqual(['UNAUTHENTICATED', 'UNAUTHENTICATED']);
  expect(await codeOf(all({ [Symbol.asyncIterator]: () => rows }))).toBe('UNAUTHENTICATED');
  await pass(3000);
  expect(observer.rows('SELECT * FROM t')).toEqual([]);
});

test('a partitioned node stops trusting tokens until it reconnects', async () => {
  const { cluster, admin, pass } = await secured('cut');
  const { token } = await admin.tokens.create('app', WRITER);
  const gate = gateAt(cluster.member(1));
  const caller = await gate.admit(token);
  const read = ({ service } = caller) =>
    new Promise((done) => service.query({ sql: 'SELECT 1', ...STALE }, done));
  cluster.world.network.isolate(cluster.member(1).process.name);
  expect(await read()).toBeNull();
  await pass(TRUST_MS);
  expect(await read()).toMatchObject({ code: 'NOT_READY' });
  await expect(gate.admit(token)).rejects.toThrow('whether the token was revoked');
  expect(await read(gate.owner)).toBeNull();
  cluster.world.network.healAll();
  await pass(10_000);
  expect(await read()).toBeNull();
});

test('a token expires on time on a node whose clock is a year behind; a node a year ahead reports its time', async () => {
  const { cluster, admin, pass } = await secured('clock');
  const [behind, ahead] = cluster.alive.filter((one) => one !== cluster.leader());
  behind!.process.clock.jumpWall(-YEAR_MS);
  ahead!.process.clock.jumpWall(YEAR_MS);
  const { token } = await admin.tokens.create('app', { ...WRITER, ttlMs: 2000 });
  await expect(gateAt(ahead!).admit(token)).rejects.toThrow('the time on this node is');
  const caller = await gateAt(behind!).admit(token);
  await pass(2500);
  expect(() => caller.needs('read')).toThrow('expired');
  expect(await admin.tokens.list()).toEqual([]);
});

test('a ticket is valid on every node for a minute, unless it is altered or its token is revoked', async () => {
  const { cluster, admin } = await secured('ticket');
  const [here, there] = cluster.alive.map(gateAt);
  const caller = await here!.admit((await admin.tokens.create('app', WRITER)).token);
  const { token } = await here!.ticketFor(caller);
  expect((await there!.redeem(token)).id).toBe(caller.id);
  const ofOwner = (await here!.ticketFor(here!.owner)).token;
  expect(await codeOf(there!.redeem(ofOwner.slice(0, -64) + token.slice(-64)))).toBe(
    'UNAUTHENTICATED',
  );
  cluster.alive[1]!.process.clock.jumpWall(61_000);
  expect(await codeOf(there!.redeem(token))).toBe('UNAUTHENTICATED');
  await cluster.embedded(1).tokens.revoke('app');
  expect(await codeOf(here!.redeem(token))).toBe('UNAUTHENTICATED');
});

test('sessions and idempotency keys are not shared between tokens, even of the same name', async () => {
  const { cluster, admin } = await secured('replay');
  const gate = gateAt(cluster.leader()!);
  const read = { op: 'execute', sql: 'SELECT * FROM t' } as const;
  const session = { id: 7, sequence: 1, acknowledged: 1 };
  const key = { scope: 'api', key: 'k', hash: new Uint8Array(16) };
  for (const table of ['t', 'u']) {
    const { service } = await gate.admit(
      (await admin.tokens.create('app', { ...WRITER, tables: [table] })).token,
    );
    await write(service, { op: 'openSession', session: 7 });
    for (const how of [{ session }, { key }]) {
      const outcome = await write(service, read, how);
      expect(outcome).toMatchObject(
        table === 't' ? { ok: true } : { error: { code: 'FORBIDDEN' } },
      );
      expect((await write(service, read, how)).index).toBe(outcome.index);
    }
    await admin.tokens.revoke('app');
  }
});

test('invalid token definitions are rejected with a reason', async () => {
  const { admin } = await secured('bad');
  await admin.tokens.create('taken', WRITER);
  const cases: [string, object, string][] = [
    ['taken', {}, 'already'],
    ['a b', {}, 'the name of a token'],
    ['a', { rights: [] }, 'rights must be a list'],
    ['a', { table: ['t'] }, 'tables'],
    ['a', { tables: null }, 'list of names'],
    ['a', { tables: ['a*b'] }, 'at the end'],
    ['a', { tables: ['a'.repeat(5000)] }, '4096'],
    ['a', { rights: ['observe'], tables: ['t'] }, 'cannot be restricted'],
    ['a', { tables: ['*'], readTables: ['prices'] }, 'prices is in both'],
    ['a', { tables: ['Shop_*'], readTables: ['shop_old*'] }, 'shop_old* is in both'],
    ['a', { limits: { rows: 0 } }, 'limits.rows'],
    ['a', { ttlMs: 0 }, 'ttlMs'],
  ];
  for (const [name, what, reason] of cases) {
    await expect(admin.tokens.create(name, { ...WRITER, ...what })).rejects.toThrow(reason);
  }
});
