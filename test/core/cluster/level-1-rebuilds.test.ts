/**
 * At feature level 1, a script that would lose child rows is rejected without any effect, over
 * every protocol.
 */
import { afterAll, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { type Client, connect, type RunningNode, startNode } from '../../../src/exports/index.ts';

const REBUILD = `PRAGMA foreign_keys=OFF;
  CREATE TABLE n2 (id INTEGER PRIMARY KEY, more); INSERT INTO n2 (id) SELECT id FROM nn;
  DROP TABLE nn; ALTER TABLE n2 RENAME TO nn`;
const REFUSED = {
  code: 'SQL_NOT_ALLOWED',
  outcome: 'not-applied',
  hint: expect.stringContaining('migrate'),
};

let node: RunningNode;
let remote: Client;
beforeAll(async () => {
  const listen = '127.0.0.1:0';
  node = await startNode({ storage: 'memory', log: 'silent', featureLevel: 1, listen });
  remote = connect(node.url);
});
afterAll(async () => {
  await remote.close();
  await node.shutdown();
});
beforeEach(async () => {
  await node.client.batch(`DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS nn;
    CREATE TABLE nn (id INTEGER PRIMARY KEY); INSERT INTO nn VALUES (1);
    CREATE TABLE child (nn REFERENCES nn ON DELETE CASCADE); INSERT INTO child VALUES (1)`);
});

async function expectWhole(columns: string[]): Promise<void> {
  expect(await node.client.query('SELECT * FROM child')).toEqual([{ nn: 1 }]);
  const found = await node.client.queryRaw('SELECT * FROM nn');
  expect(found.columns.map(({ name }) => name)).toEqual(columns);
}

describe.each([
  ['a client in the node', () => node.client],
  ['a client elsewhere', () => remote],
])('%s', (_, client) => {
  test.each([true, false])('a rebuild in a batch is rejected, atomic: %s', async (atomic) => {
    await expect(client().batch(REBUILD, { atomic })).rejects.toMatchObject(REFUSED);
    await expectWhole(['id']);
  });

  test('a rebuild in a txn is rejected', async () => {
    const statements = REBUILD.split(';').map((sql) => ({ sql }));
    await expect(client().txn(statements)).rejects.toMatchObject(REFUSED);
    await expectWhole(['id']);
  });
});

test('a rebuild over HTTP is rejected', async () => {
  const response = await fetch(`${node.url}/v1/batch`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ sql: REBUILD, atomic: false }),
  });
  expect([response.status, await response.json()]).toEqual([400, expect.objectContaining(REFUSED)]);
  await expectWhole(['id']);
});

test('a rebuild in a migration succeeds', async () => {
  await node.client.migrate([{ id: 1, name: 'rebuild', sql: REBUILD }]);
  await expectWhole(['id', 'more']);
});
