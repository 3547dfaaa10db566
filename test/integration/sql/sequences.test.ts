/** Sequences with the command line, exports and imports, threads, and offline devices. */
import { expect, onTestFinished, test } from 'vitest';
import { nodeWith, scratch } from '../../support/exports.ts';
import { bytes } from '../../support/imports.ts';
import { withDevice } from '../../support/offline.ts';
import { testThreads } from '../../support/reader-threads.ts';
import { startThreaded } from '../../support/threaded-node.ts';

const ORDERS = 'CREATE TABLE orders (id INTEGER PRIMARY KEY, note)';
const ENABLE = 'PRAGMA quorlite_enable_sequence(orders)';
const ADD = 'INSERT INTO orders DEFAULT VALUES RETURNING id';

test('the command line and the shell manage sequences', async () => {
  const { db, ok, cli } = await nodeWith(ORDERS);
  expect(await ok('sequences', 'list')).toContain('no table has a sequence');
  await ok('sequences', 'enable', 'orders');
  expect(JSON.parse(await ok('sequences', 'list', '--json'))).toEqual([
    { table: 'orders', next: 1 },
  ]);
  await ok('sequences', 'disable', 'orders');
  expect(await db.sequences.list()).toEqual([]);
  expect((await cli('sequences', 'enable', 'missing')).stderr).toContain('no such table');
  await ok('sql', '-c', ENABLE);
  expect(await db.sequences.list()).toHaveLength(1);
});

test('an import enables the sequences of an export or a script', async () => {
  const source = await nodeWith();
  await source.db.batch(`${ORDERS}; ${ENABLE}; ${ADD}; ${ADD}; DELETE FROM orders WHERE id = 2`);
  const { db, ok } = await nodeWith('CREATE TABLE other (a)');
  for (const [name, format] of [
    ['dump.sql', 'sql'],
    ['copy.db', 'sqlite'],
  ] as const) {
    const file = scratch()(name);
    await source.ok('export', file, '--format', format);
    await ok('import', file);
    expect(await db.sequences.list()).toEqual([{ table: 'orders', next: 3 }]);
    await db.execute('DROP TABLE orders');
    await db.batch('CREATE TABLE orders (a); DROP TABLE orders');
    expect(await db.sequences.list()).toEqual([]);
  }
  await db.import(bytes(`${ORDERS}; ${ENABLE}; INSERT INTO orders VALUES (5, 'x');`));
  expect((await db.execute(ADD)).lastInsertRowid).toBe(6);
  expect(await db.sequences.list()).toEqual([{ table: 'orders', next: 7 }]);
});

test('an import leaves one AUTOINCREMENT counter for a table with a sequence', async () => {
  const source = await nodeWith();
  await source.db.batch(
    `CREATE TABLE orders (id INTEGER PRIMARY KEY AUTOINCREMENT); ${ENABLE}; ${ADD}; DELETE FROM orders`,
  );
  for (const format of ['sql', 'sqlite']) {
    const { db, ok } = await nodeWith('CREATE TABLE other (a)');
    const file = scratch()(`copy.${format}`);
    await source.ok('export', file, '--format', format);
    await ok('import', file);
    expect(await db.query('SELECT * FROM sqlite_sequence')).toEqual([{ name: 'orders', seq: 1 }]);
  }
});

test('a transaction keeps its ids in a thread, and after the loss of that thread', async () => {
  const threads = await testThreads();
  const limits = { transactionIdleMs: 60_000, transactionMs: 120_000, requestTimeoutMs: 60_000 };
  const node = await startThreaded(threads, { limits });
  onTestFinished(() => node.shutdown());
  const db = node.client;
  await db.batch(`${ORDERS}; ${ENABLE}`);
  const [tx, other] = [
    await db.begin({ mode: 'immediate' }),
    await db.begin({ mode: 'concurrent' }),
  ];
  const ids = [await tx.queryValue(ADD)];
  await tx.execute(`WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000)
    INSERT INTO orders (note) SELECT i FROM n WHERE i % 100 = 0`);
  expect(threads.running).not.toEqual([]);
  for (const one of [tx, other, tx]) ids.push(await one.queryValue(ADD));
  for (const thread of [...threads.running]) thread.crash();
  ids.push(await tx.queryValue(ADD));
  const sum = await tx.queryValue('SELECT sum(id) FROM orders WHERE note NOTNULL');
  expect(await tx.queryValue('SELECT max(id) - min(id) FROM orders WHERE note NOTNULL')).toBe(2999);
  await tx.commit();
  await other.commit();
  expect(new Set(await db.queryColumn('SELECT id FROM orders WHERE note ISNULL'))).toEqual(
    new Set(ids),
  );
  expect(await db.queryValue('SELECT sum(id) FROM orders WHERE note NOTNULL')).toBe(sum);
  expect(await db.queryValue('SELECT count(*) FROM orders')).toBe(3005);
}, 120_000);

test('a device still cannot generate ids, and the sequence skips its explicit ones', async () => {
  const { server, device, db } = await withDevice();
  await server.batch(`${ORDERS}; ${ENABLE}`);
  await device.synced();
  await device.disconnect();
  await expect(db.execute(ADD)).rejects.toThrow('cannot generate the integer id');
  const offline = await db.execute("INSERT INTO orders VALUES (1, 'offline')");
  device.reconnect();
  await offline.confirmed;
  expect(await server.transaction((tx) => tx.queryValue(ADD), { mode: 'concurrent' })).toBe(2);
});
