/** `transaction` and `begin` without a mode, between a client and a node of different releases. */
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import * as current from '../../../src/exports/index.ts';
import { NEWEST_RELEASE, releasedPackage } from '../../support/released.ts';

const READ = 'SELECT n FROM t';
const TIMEOUT = { timeout: 300_000 };

/** Returns a client of one release that is connected to a node of the other, and that node's own client. */
async function mixed(released: 'client' | 'node'): Promise<{ db: Client; own: Client }> {
  const old = await releasedPackage(NEWEST_RELEASE);
  const [{ connect }, { startNode }] = released === 'client' ? [old, current] : [current, old];
  const node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
  const db = connect(node.url);
  onTestFinished(() => db.close().then(() => node.shutdown()));
  await db.execute('CREATE TABLE t AS SELECT 0 AS n');
  return { db, own: node.client };
}

test.each(['client', 'node'] as const)(
  'with a released %s, a callback runs again after a conflict',
  TIMEOUT,
  async (released) => {
    const { db, own } = await mixed(released);
    const seen: number[] = [];
    await db.transaction(async (tx) => {
      const { n } = await tx.queryOne<{ n: number }>(READ);
      if (seen.push(n) === 1) await own.execute('UPDATE t SET n = 1');
      tx.execute('UPDATE t SET n = ?', [n + 10]);
    });
    expect([seen, await own.queryValue(READ)]).toEqual([[0, 1], 11]);
  },
);

test('a buffered callback still learns which tables its writes change', TIMEOUT, async () => {
  const { db } = await mixed('client');
  await db.batch(`CREATE TABLE other (a);
    CREATE TRIGGER counts AFTER INSERT ON other BEGIN UPDATE t SET n = n + 1; END`);
  const reading = db.transaction(async (tx) => {
    tx.execute('INSERT INTO other VALUES (1)');
    return tx.query(READ);
  });
  await expect(reading).rejects.toThrow("cannot see the transaction's writes to t");
});

test.each([
  ['client', 'deferred'],
  ['node', 'immediate'],
] as const)('with a released %s, begin() is %s', TIMEOUT, async (released, mode) => {
  const { db, own } = await mixed(released);
  const tx = await db.begin();
  expect((await own.statements.list()).statements).toMatchObject([{ mode }]);
  await tx.execute('UPDATE t SET n = 1');
  await tx.commit();
  expect(await own.queryValue(READ)).toBe(1);
});
