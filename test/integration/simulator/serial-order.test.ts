/** Row ids and times of transactions are those of a serial run, and a callback commits all its statements or none. */
import { inspect } from 'node:util';
import { describe, expect, test } from 'vitest';
import type { InteractiveTransaction as Tx } from '../../../src/client/interactive/contract.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { codeOf } from '../../support/access.ts';
import { runningCluster } from '../../support/running-cluster.ts';

const CONCURRENT = { mode: 'concurrent' } as const;
const deposit = (amount: number | string, order = 'at'): string =>
  `INSERT INTO ledger (balance) VALUES (${amount} + (SELECT balance FROM ledger ORDER BY ${order} DESC))`;
const ADD = 'INSERT INTO t (v) VALUES (?)';

async function open(limits = {}) {
  const running = runningCluster('serial', { limits });
  const db = running.cluster.connect([1, 2, 3]);
  await db.batch(`
    CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v CHECK (v >= 0));
    CREATE TABLE ledger (uuid PRIMARY KEY DEFAULT (uuid7()), at DEFAULT (unixepoch('subsec')), balance) WITHOUT ROWID;
    INSERT INTO ledger VALUES ('', 0, 100)`);
  const balances = (order = 'at') =>
    db.queryColumn(`SELECT balance FROM ledger ORDER BY ${order}, balance`);
  return { ...running, db, balances };
}

describe('a transaction that a write overtakes', () => {
  test.each([
    ['at', 'SELECT 1'],
    ['uuid', 'SELECT 1'],
    ['at', 'CREATE TEMP TABLE takes_the_lock (a)'],
  ])('overlapping deposits ordered by %s both count, before %s', async (order, last) => {
    const { db, pass, balances, cluster } = await open();
    const tx = await db.begin(CONCURRENT);
    await tx.execute(deposit(10, order));
    await pass(50);
    const other = db.execute(deposit(20, order));
    await pass(50);
    await tx.execute(last);
    await Promise.all([tx.commit(), other]);
    expect(await balances(order)).toEqual([100, 120, 130]);
    cluster.converge();
  });

  test('a time that was read is kept if no SQL write overtakes the transaction', async () => {
    const { db, pass } = await open();
    const tx = await db.begin(CONCURRENT);
    const at = await tx.queryValue(`${deposit(1)} RETURNING at`);
    await db.cache('c').set('k', 1);
    await pass(50);
    await tx.commit();
    expect(await db.queryValue('SELECT max(at) FROM ledger')).toBe(at);
  });

  test('a deferred transaction cannot write a time that it read before another write', async () => {
    const { db, pass } = await open();
    const tx = await db.begin({ mode: 'deferred' });
    const now = await tx.queryValue("SELECT unixepoch('subsec')");
    await pass(50);
    await db.execute(deposit(20));
    expect(await codeOf(tx.execute('INSERT INTO ledger (at) VALUES (?)', [now]))).toBe('CONFLICT');
  });

  test.each([
    ['afterwards', 1],
    ['inside', 1],
    ['afterwards', 300],
  ])('a row id that is read %s is final, with %i inserts', async (when, count) => {
    const { db } = await open();
    let runs = 0;
    const results = await db.transaction(async (tx) => {
      const all = await Promise.all(
        Array.from({ length: count }, () => tx.execute(ADD, [1], { integers: 'bigint' })),
      );
      if (++runs === 1) await db.execute(ADD, [0]);
      return when === 'inside' ? all.map((result) => ({ ...result })) : all;
    }, CONCURRENT);
    const stored = await db.queryColumn<number>('SELECT id FROM t WHERE v = 1');
    expect(results.map(({ lastInsertRowid }) => lastInsertRowid)).toEqual(stored.map(BigInt));
    expect(inspect(results[0])).toContain('lastInsertRowid: 2n');
    expect(runs).toBe(when === 'afterwards' && count === 1 ? 1 : 2);
  });
});

test('a time that was read conflicts with a write that overtakes it', async () => {
  const { db, pass } = await open();
  const tx = await db.begin(CONCURRENT);
  await tx.query(`${deposit(10)} RETURNING at`);
  await pass(50);
  await db.execute(deposit(20));
  expect(await codeOf(tx.commit())).toBe('CONFLICT');
});

test('a row id cannot be read while the commit may change it', async () => {
  const { db, pass } = await open();
  let holder: Tx;
  let read = (): unknown => 0;
  const done = db.transaction(async (tx) => {
    const result = await tx.execute(ADD, [1]);
    read = () => result.lastInsertRowid;
    holder = await db.begin({ mode: 'immediate' });
    await holder.execute(ADD, [0]);
  }, CONCURRENT);
  await pass(500);
  expect(read).toThrow(expect.objectContaining({ code: 'RESULT_NOT_KEPT' }));
  await Promise.all([holder!.commit(), done]);
  expect(read()).toBe(2);
});

test.each([
  ['goes straight to a trial', 'concurrent', 100],
  ['is deferred to a trial', 'immediate', 100_000],
] as const)(
  'a commit that %s is not older than a write that passes it',
  async (_, mode, softSteps) => {
    // A write in the same entry would wait for the deferred commit.
    const { db, pass, balances, cluster } = await open({ maxBatchCommands: 1 });
    const limit = (steps: number) =>
      db.settings.set({ softSteps: steps, hardSteps: hardStepLimit(steps) });
    await limit(softSteps);
    const tx = await db.begin({ mode, slow: true });
    const work =
      'WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT min(i) FROM n';
    await tx.execute(deposit(`(${work})`));
    await limit(100);
    const other = cluster.connect([1, 2, 3]).execute(deposit(20));
    await pass(500);
    await Promise.all([tx.commit(), other]);
    expect(await balances()).toEqual([100, 120, 121]);
    cluster.converge();
  },
);

describe.each(['concurrent', 'immediate'] as const)('a %s callback', (mode) => {
  const fail = (tx: Tx) => tx.execute(ADD, [-1]);
  const ignore = (): void => {};
  const STYLES: readonly [string, string, (tx: Tx) => unknown][] = [
    ['is still running', 'SQL_CONSTRAINT', (tx) => void fail(tx)],
    ['failed earlier', 'SQL_CONSTRAINT', (tx) => [fail(tx), tx.query('SELECT 1')][1]],
    [
      'has only then and finally',
      'SQL_CONSTRAINT',
      (tx) => void fail(tx).then(ignore).finally(ignore),
    ],
    [
      'is rethrown',
      'SQL_CONSTRAINT',
      (tx) => void fail(tx).catch((error) => Promise.reject(error)),
    ],
    ['follows another', 'SQL_CONSTRAINT', (tx) => void tx.query('SELECT 1').then(() => fail(tx))],
    [
      'is caught in a detached function, after the return',
      'SQL_CONSTRAINT',
      (tx) => void (async () => await fail(tx))().catch(ignore),
    ],
    ['precedes its own commit', 'SQL_CONSTRAINT', (tx) => [fail(tx), tx.commit()][1]],
    ['fails in the client', 'NO_ROWS', (tx) => void tx.queryOne('SELECT 1 WHERE 0')],
    ['has only a late catch', 'SQL_CONSTRAINT', (tx) => void fail(tx).catch(ignore)],
    ['has a catch', 'OK', (tx) => fail(tx).finally(ignore).catch(ignore)],
    ['has two handlers', 'OK', (tx) => fail(tx).then(ignore, () => {})],
    ['is awaited', 'OK', (tx) => Promise.allSettled([fail(tx)])],
  ];

  test.each(STYLES)('whose failing statement %s gives %s', async (_, code, style) => {
    const { db } = await open();
    const done = db.transaction(
      async (tx) => {
        await tx.execute(ADD, [1]);
        await style(tx);
      },
      { mode },
    );
    expect(await codeOf(done)).toBe(code);
    expect(await db.queryValue('SELECT count(*) FROM t')).toBe(Number(code === 'OK'));
  });
});
