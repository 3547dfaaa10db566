/** The transaction of the shell's prompt. */
import { expect, test } from 'vitest';
import { runningCluster } from '../../../../test/support/running-cluster.ts';
import { ShellConnection } from './connection.ts';

const SETTINGS = {
  format: 'table',
  consistency: 'linearizable',
  timer: false,
  slow: false,
} as const;
const BEGIN = { verb: 'begin', mode: undefined } as const;
const HINT = { hint: expect.stringContaining('enter ROLLBACK') };

async function openShell(seed: string) {
  const client = runningCluster(seed, { size: 1 }).cluster.embedded(1);
  await client.execute('CREATE TABLE t (n UNIQUE)');
  const connection = new ShellConnection(client, SETTINGS, {});
  const type = (sql: string) => connection.execute(sql, undefined, true);
  return { client, connection, type, stored: () => client.queryColumn('SELECT n FROM t') };
}

test('dot commands read inside the transaction, and its commit has a log index', async () => {
  const { connection, type, stored } = await openShell('commit');
  await connection.control(BEGIN, undefined);
  await type('INSERT INTO t VALUES (1)');
  expect([(await connection.query('SELECT n FROM t')).rows, await stored()]).toEqual([[[1]], []]);
  expect((await connection.control({ verb: 'commit' }, undefined)).index).toBeGreaterThan(0);
  expect([connection.isAutocommit, await stored()]).toEqual([true, [1]]);
});

test('BEGIN is deferred', async () => {
  const { client, connection } = await openShell('deferred');
  await connection.control(BEGIN, undefined);
  expect((await client.statements.list()).statements).toMatchObject([{ mode: 'deferred' }]);
  await connection.control({ verb: 'rollback' }, undefined);
});

test('after a failed BEGIN, statements are rejected until ROLLBACK', async () => {
  const { connection, type, stored } = await openShell('failed');
  await expect(connection.control(BEGIN, AbortSignal.abort())).rejects.toMatchObject(HINT);
  await expect(type('INSERT INTO t VALUES (1)')).rejects.toMatchObject({
    code: 'TRANSACTION_ENDED',
    ...HINT,
  });
  await connection.control({ verb: 'rollback' }, undefined);
  await type('INSERT INTO t VALUES (2)');
  expect(await stored()).toEqual([2]);
});
