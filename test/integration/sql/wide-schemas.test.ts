import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { list } from '../../support/large-sql.ts';

test('a transaction follows a change of a schema with a thousand objects', async () => {
  const node = await startNode({ storage: 'memory', log: 'silent' });
  onTestFinished(() => node.shutdown());
  const db = node.client;
  const insert = () => db.transaction((tx) => tx.execute('INSERT INTO t VALUES (1)'));
  await db.execute('CREATE TABLE t (a)');
  await insert();
  await db.batch(list(1000, (i) => `CREATE VIEW v${i} AS SELECT a FROM t`, ';'));
  await insert();
  expect(await db.queryValue('SELECT count(*) FROM v999')).toBe(2);
});
