/** A read-only database refuses every kind of write, and its replicas and observers agree on that. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { commitConnection } from '../../../src/client/connection-commits.ts';
import { VolatileCaches } from '../../../src/node/volatile/caches.ts';
import { Site } from '../../../src/tools/cli/move/site.ts';
import { QuorliteError } from '../../../src/util/error.ts';
import { PAUSE } from '../../../src/wire/modules/restore.ts';
import { PageCommitWriter } from '../../../src/wire/page-commit-writer.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { connectionLog } from '../../support/connection-logs.ts';
import { bytes } from '../../support/imports.ts';
import { SUMMARY } from '../../support/page-commits.ts';
import { changeRequest } from '../../support/volatile.ts';
import { ADD, codeOf, createNotes, NOTES, realSite, virtualSite } from './move-kit.ts';
import * as tenants from './observers-kit.ts';

const WAIT = { timeoutMs: 20_000 };
const SLOW = `INSERT INTO notes (text) SELECT max(i) FROM
  (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1e12) SELECT i FROM n)`;

test('every kind of write fails, and reads and other databases continue', async () => {
  const { db, connectTo, http, cli } = await realSite('the secret of this test');
  await createNotes(db, 'shop');
  const shop = connectTo('/databases/shop');
  const { index } = await shop.execute(ADD, ['before']);
  const lock = await shop.lock('held');
  const open = await shop.begin();
  await open.execute(ADD, ['open']);
  expect((await cli('databases', 'read-only', 'shop', 'on')).stdout).toBe('shop is read-only\n');
  const pages = new PageCommitWriter({ index, pageCount: 0, hash: '' }, 0, 65_536);
  const writes = {
    'open transaction': () => open.commit(),
    execute: () => shop.execute(ADD, ['x']),
    txn: () => shop.txn([{ sql: ADD, params: ['x'] }]),
    batch: () => shop.batch('DROP TABLE notes'),
    vacuum: () => shop.execute('VACUUM'),
    long: () => shop.execute(SLOW),
    migrate: () => shop.migrate([{ id: 1, name: 'first', sql: 'CREATE TABLE more (a)' }]),
    callback: () => shop.transaction(async (tx) => tx.execute(ADD, ['x'])),
    statements: () =>
      commitConnection(shop, connectionLog(index, ['DELETE FROM notes']), null, WAIT),
    pages: () => commitConnection(shop, pages.takeLast(0, SUMMARY)!, null, WAIT),
    import: () => shop.import(bytes('CREATE TABLE more (a); INSERT INTO more VALUES (1);')),
    restore: () => new Site('source', shop, 'shop', WAIT).step(PAUSE),
    counter: () => shop.counter('n').add(1),
    cache: () => shop.cache('c').set('k', 1),
    volatile: () => shop.cache('c', { volatile: true }).set('k', 1),
    lock: () => shop.lock('other'),
    fenced: () => shop.txn([{ sql: ADD, params: ['x'] }], { lock }),
    topic: () => shop.notify('news', 1),
    webhook: () => shop.webhooks.delete('hook'),
  };
  for (const [kind, write] of Object.entries(writes))
    await expect(write(), kind).rejects.toMatchObject({
      code: 'READ_ONLY',
      outcome: 'not-applied',
    });
  const pipeline = { requests: [{ type: 'execute', stmt: { sql: 'DELETE FROM notes' } }] };
  expect((await http('/databases/shop/v2/pipeline', pipeline)).text).toContain('SQLITE_READONLY');
  expect((await http('/databases/shop/db/execute', ['DELETE FROM notes'])).text).toContain(
    'read-only',
  );

  expect(await shop.queryColumn(NOTES)).toEqual(['before']);
  expect(await shop.transaction((tx) => tx.queryColumn(NOTES))).toEqual(['before']);
  expect(await shop.cache('c', { volatile: true }).get('k')).toBeUndefined();
  expect(await shop.webhooks.list()).toEqual([]);
  expect((await cli('databases', 'list')).stdout).toMatch(/shop .* read-only/);
  await db.databases.fork('shop', 'fork');
  await db.database('fork').execute(ADD, ['forked']);
  const off = await http('/v1/databases/shop/read-only', { readOnly: false }, { method: 'PUT' });
  expect(JSON.parse(off.text).readOnly).toBeUndefined();
  await shop.execute(ADD, ['after']);
});

test('the switch ends a long write that is running', async () => {
  const { db } = await realSite('the secret of this test');
  const shop = await createNotes(db, 'shop');
  await db.databases.setLimits('shop', { writeSteps: 100_000 });
  const long = codeOf(shop.execute(SLOW));
  await db.databases.setReadOnly('shop', true);
  expect(await long).toBe('READ_ONLY');
});

test('a device keeps its writes pending, and skips the writes that the cluster refused', async () => {
  const { db, alice, deviceOf, pass, expectEqual } = await tenants.withTenants();
  const device = await deviceOf('alice');
  await db.databases.setReadOnly('alice', true);
  expect(await codeOf(alice.execute(tenants.ADD, ['refused']))).toBe('READ_ONLY');
  await device.node.client.execute(tenants.ADD, ['mine']);
  await pass(3000);
  const waiting = { pending: 1, rejected: 0, held: null, lastError: { code: 'READ_ONLY' } };
  expect(device.node.sync.status()).toMatchObject(waiting);
  await db.databases.setReadOnly('alice', false);
  await expectEqual(device, 'alice');
  expect(await alice.queryColumn(tenants.NOTES)).toEqual(['mine']);
});

test('main can be read-only across a restart, and the cluster can still be administered', async () => {
  const { cluster, db, expectAgreement } = virtualSite(1);
  await db.databases.setReadOnly('main', true);
  for (const { id, process } of cluster.members) {
    await cluster.embedded(id).ready();
    await cluster.embedded(id).snapshot();
    process.crash();
    process.restart();
  }
  expect(await codeOf(db.batch('CREATE TABLE t (a)'))).toBe('READ_ONLY');
  await db.settings.set({ counters: 5 });
  await createNotes(db, 'shop');
  expect((await db.databases.list()).map(({ readOnly }) => readOnly)).toEqual([true, undefined]);
  await db.databases.setReadOnly('main', false);
  await db.batch('CREATE TABLE t (a)');
  await expectAgreement();
});

test('no volatile write takes effect after the switch is acknowledged', async () => {
  const { cluster, db, pass } = virtualSite(1);
  const { id } = await db.databases.create('shop');
  const cache = db.database('shop').cache('c', { volatile: true });
  await cache.set('k', 'before');
  await pass(2000);
  // The volatile leader checks writes against a catalog that lags.
  const { service } = cluster.leader()!;
  const { databases } = service.inside!.replica.stateMachine;
  const writable = databases.recordOf(id);
  await db.databases.setReadOnly('shop', true);
  const lagging = vi.spyOn(databases, 'recordOf').mockReturnValueOnce(writable);
  const outcome = await new Promise<CommandOutcome>((done) =>
    service.write({ ...changeRequest({ key: 'k', set: 'late' }), database: id }, done),
  );
  lagging.mockRestore();
  expect(outcome).toMatchObject({ error: { code: 'READ_ONLY', outcome: 'not-applied' } });
  expect(await cache.get('k')).toBe('before');
  await db.databases.setReadOnly('shop', false);
  await cache.set('k', 'after');

  // The node that turns the switch off fails before it has copied it.
  await db.databases.setReadOnly('shop', true);
  const copy = vi.spyOn(VolatileCaches.prototype, 'copySwitch').mockImplementation(() => {
    throw new QuorliteError('TIMEOUT', 'no copy');
  });
  onTestFinished(() => copy.mockRestore());
  await expect(db.databases.setReadOnly('shop', false)).rejects.toMatchObject({
    outcome: 'unknown',
  });
  await pass(2000);
  await cache.set('k', 'repaired');
});
