/** The audit log reports statements that fail inside a request that succeeds, on every protocol. */
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { type Client, connect, type RunningNode, startNode } from '../../../src/exports/index.ts';
import type { LogFields } from '../../../src/platform/logger.ts';
import { all, ask, codeOf, SECRET } from '../../support/access.ts';

const DUPLICATE = 'INSERT INTO t VALUES (1)';
const VALID = 'INSERT INTO t VALUES (NULL)';

let node: RunningNode;
let db: Client;
let lines: LogFields[] = [];

beforeAll(async () => {
  const write = (event: string, fields: LogFields = {}): void => {
    if (event === 'audit') lines.push(fields);
  };
  const log = { debug: write, info: write, warn: write, error: write };
  const listen = '127.0.0.1:0';
  node = await startNode({ storage: 'memory', listen, secretApi: SECRET, audit: 'all', log });
  await node.client.batch(
    `CREATE TABLE t (id INTEGER PRIMARY KEY); CREATE TABLE other (a); ${DUPLICATE}`,
  );
  db = connect(node.url, { token: SECRET });
});
afterAll(async () => {
  await db.close();
  await node.shutdown();
});
beforeEach(() => {
  lines = [];
});

function codesOfInserts(): unknown[] {
  return lines.filter(({ sql }) => String(sql).includes('INSERT')).map(({ code }) => code);
}

test('logs a failed statement of an interactive transaction', async () => {
  const transaction = await db.begin();
  await codeOf(transaction.execute(DUPLICATE));
  await transaction.execute(VALID);
  await transaction.commit();
  expect(codesOfInserts()).toEqual(['SQL_CONSTRAINT', 'OK']);
  expect(lines.at(-1)).toMatchObject({ op: 'transaction.commit', code: 'OK' });
});

test('names the mode of a transaction', async () => {
  const modes = ['deferred', 'immediate', 'readonly', 'concurrent'] as const;
  for (const mode of modes) await db.transaction((tx) => tx.query('SELECT 1'), { mode });
  const ops = lines
    .map(({ op }) => String(op))
    .filter((op) => !/statement|commit|session/.test(op));
  expect(ops).toEqual(modes.map((mode) => `transaction.${mode}`));
});

test('logs a failed statement of a transaction over the libSQL protocol', async () => {
  const requests = ['BEGIN', DUPLICATE, VALID, 'COMMIT'].map((sql) => ({
    type: 'execute',
    stmt: { sql },
  }));
  await (await ask(node.url, SECRET, '/v2/pipeline', { requests })).text();
  expect(codesOfInserts()).toEqual(['SQL_CONSTRAINT', 'OK']);
});

test('logs a failed statement of an rqlite request', async () => {
  await (await ask(node.url, SECRET, '/db/execute', [VALID, DUPLICATE])).text();
  expect(codesOfInserts()).toContain('SQL_CONSTRAINT');
});

test.each([
  ['the client', (sql: string) => db.batch(sql, { atomic: false })],
  ['HTTP', (sql: string) => ask(node.url, SECRET, '/v1/batch', { sql, atomic: false })],
])('logs the failed statements of a non-atomic batch sent through %s', async (_, batch) => {
  await batch(`${VALID}; ${DUPLICATE}; INSERT INTO missing VALUES (1)`);
  await batch(DUPLICATE);
  expect(lines.filter(({ op }) => op === 'batch')).toMatchObject([
    { code: 'SQL_CONSTRAINT', outcome: 'partial', failed: '1:SQL_CONSTRAINT,2:SQL_ERROR' },
    { code: 'SQL_CONSTRAINT', outcome: 'not-applied', failed: '0:SQL_CONSTRAINT' },
  ]);
});

test('the rate limit for rejected requests drops no batch that was partly applied', async () => {
  const { token } = await db.tokens.create('app', { rights: ['write'], tables: ['t'] });
  const app = connect(node.url, { token });
  const batch = () => app.batch(`${VALID}; INSERT INTO other VALUES (1)`, { atomic: false });
  await Promise.all(Array.from({ length: 300 }, batch));
  await app.close();
  expect(codesOfInserts()).toEqual(Array(300).fill('FORBIDDEN'));
}, 60_000);

test('logs a stream that fails after it was opened', async () => {
  expect(await codeOf(all(db.stream("SELECT json('{' || id) FROM t")))).toBe('SQL_ERROR');
  expect(lines.at(-1)).toMatchObject({ op: 'query', code: 'SQL_ERROR' });
});

test('logs no string in double quotes, and no key of getOrSet', async () => {
  await ask(node.url, SECRET, '/db/execute', [
    'UPDATE "other" SET "a" = "private" WHERE a = "private"',
  ]);
  await ask(node.url, SECRET, '/db/query', ['SELECT "a", "private" FROM "other"']);
  await db.cache('my sessions').getOrSet('private key', async () => 1);
  await db.close();
  db = connect(node.url, { token: SECRET });
  expect(JSON.stringify(lines)).not.toContain('private');
  expect(lines.map(({ sql, on }) => sql ?? on)).toEqual(
    expect.arrayContaining([
      'UPDATE "other" SET "a" = ? WHERE a = ?',
      'SELECT "a", ? FROM "other"',
      'cache 11 my sessions ?',
    ]),
  );
});
