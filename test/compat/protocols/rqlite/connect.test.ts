/** `connect('rqlite://…')` against our own implementation of rqlite's API, on three processes. */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../../src/client/contract.ts';
import { real } from '../../../../src/client/real.ts';
import { type ProcessCluster, patientClient } from '../../../support/process-cluster.ts';
import { AUTO, clientOf, FINGERPRINT, MIXED, secureNodes } from '../../../support/tls.ts';
import { leaderFirst, SECRET, startCluster } from './kit.ts';

let cluster: ProcessCluster;
let db: Client;

beforeAll(async () => {
  cluster = await startCluster();
  const [leader] = await leaderFirst(cluster);
  db = patientClient(`rqlite://ann:${SECRET}@${new URL(leader!.url).host}/main`);
  await db.ready();
  await db.batch('CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE); CREATE TABLE log (n)');
});
afterAll(async () => {
  await db?.close();
  await cluster?.dispose();
});

test('values round-trip', async () => {
  const value = fc.oneof(
    fc.constantFrom(null, 1e18, 1.2345e20, '"1234567890123456789\\'),
    fc.string({ unit: 'grapheme' }),
    fc.uint8Array(),
    fc.maxSafeInteger(),
    fc.bigInt(2n ** 53n, 2n ** 63n - 1n),
    fc.double({ noNaN: true, noDefaultInfinity: true }).filter((one) => one !== 0),
  );
  await fc.assert(
    fc.property(fc.array(value, { minLength: 1 }), async (values) => {
      expect((await db.queryRaw(`SELECT ${values.map(() => '?')}`, values)).rows).toEqual([values]);
    }),
    { seed: 1, numRuns: 100 },
  );
  expect(await db.queryOne('SELECT typeof(:a) a, @b b', { ':a': real(5), b: new Date(0) })).toEqual(
    { a: 'real', b: '1970-01-01T00:00:00.000Z' },
  );
  expect(await db.queryValue("SELECT $2 || '$1' || $1", ['a', 'b'])).toBe('b$1a');
  await expect(db.query('SELECT ?', ["x'00'"])).rejects.toMatchObject({ code: 'BAD_REQUEST' });
});

test('writes, transactions and batches return their results', async () => {
  const sql = 'INSERT INTO t (v) VALUES (?)';
  expect(await db.execute(sql, ['a'])).toMatchObject({ rowsAffected: 1, lastInsertRowid: 1 });
  expect(
    await db.txn([
      { sql, many: [['b'], ['c']] },
      { sql: `${sql} RETURNING id`, params: ['d'] },
    ]),
  ).toMatchObject([
    { rowsAffected: 2, lastInsertRowid: 3 },
    { rowsAffected: 1, rows: [{ id: 4 }] },
  ]);
  await expect(
    db.txn([
      { sql, many: [['e'], ['f']] },
      { sql, params: ['a'] },
    ]),
  ).rejects.toMatchObject({
    code: 'SQL_CONSTRAINT',
    statement: 1,
    outcome: 'not-applied',
    constraint: { kind: 'unique', table: 't', columns: ['v'] },
  });
  const script = 'DELETE FROM t WHERE id = 1; nonsense';
  await expect(db.batch(script)).rejects.toMatchObject({ code: 'SQL_ERROR', statement: 1 });
  expect((await db.batch(script, { atomic: false })).results).toMatchObject([
    { rowsAffected: 1 },
    { error: { code: 'SQL_ERROR' } },
  ]);
  expect(await db.run('WITH x AS (SELECT 2) DELETE FROM t WHERE id IN x')).toMatchObject({
    wrote: true,
  });
  const rows = [];
  for await (const row of db.stream('SELECT v FROM t')) rows.push(row);
  expect(rows).toEqual([{ v: 'c' }, { v: 'd' }]);
});

test('the query cache is bypassed, because rqlite reports no changes', async () => {
  const count = () => db.queryValue<number>('SELECT count(*) FROM t', [], { cache: true });
  const before = await count();
  await db.execute('INSERT INTO t DEFAULT VALUES');
  expect(await count()).toBe(before + 1);
});

test('calls that rqlite cannot serve fail with NOT_SUPPORTED', async () => {
  const first = (rows: AsyncIterable<unknown>) => rows[Symbol.asyncIterator]().next();
  const calls: (() => Promise<unknown>)[] = [
    () => db.status(),
    () => db.begin(),
    () => db.transaction(async () => {}),
    () => db.migrate([{ id: 1, name: 'a', sql: 'SELECT 1' }]),
    () => db.txn([{ sql: 'DELETE FROM t', expect: { rowsAffected: 1 } }]),
    () => db.txn([{ sql: 'SELECT 1' }]),
    () => db.cache('c').get('k'),
    () => db.lock('k'),
    () => first(db.live('SELECT 1')),
    () => first(db.changes()),
  ];
  for (const call of calls)
    await expect(call(), String(call)).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
});

test('over TLS the certificate is checked', async () => {
  const { all, urls, nodes } = await secureNodes(MIXED.slice(0, 1));
  await all[0]!.start({ args: [...nodes, ...AUTO] });
  const url = urls[0]!.replace('https', 'rqlites');
  const tls = { fingerprint: FINGERPRINT };
  expect(await clientOf(url, { tls }).queryValue('SELECT 1')).toBe(1);
  await expect(clientOf(url, { timeoutMs: 500 }).query('SELECT 1')).rejects.toThrow();
  expect(() => clientOf(url.replace('rqlites', 'rqlite'), { tls })).toThrow('with rqlites://');
});

test('the client fails over when its only configured node dies, and reports correct outcomes', async () => {
  const [leader] = await leaderFirst(cluster);
  const outcomes: string[] = [];
  await Promise.all(
    Array.from({ length: 4 }, async (_, writer) => {
      for (let n = writer * 20; n < writer * 20 + 20; n++) {
        if (n === 10) await leader!.stop('SIGKILL');
        outcomes[n] = await db.execute('INSERT INTO log VALUES (?)', [n]).then(
          () => 'applied',
          (error) => error.outcome,
        );
      }
    }),
  );
  const stored = await db.queryColumn<number>('SELECT n FROM log ORDER BY n');
  expect(stored).toEqual(
    outcomes.flatMap((outcome, n) =>
      outcome === 'applied' || (outcome === 'unknown' && stored.includes(n)) ? n : [],
    ),
  );
  expect(outcomes[19]).toBe('applied');
}, 90_000);
