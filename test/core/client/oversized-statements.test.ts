/** The refusal of an oversized statement names what is too large, at every entry point. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { list } from '../../support/large-sql.ts';

const LONG = `SELECT '${'x'.repeat(1_100_000)}'`;
const WIDE = `CREATE TABLE wide (${list(20_000, (i) => `c${i}`, ', ')})`;
const TOO_BIG = 'string or blob too big: the SQL text of the statement';
let node: RunningNode;

beforeAll(async () => {
  node = await startNode({ storage: 'memory', listen: '127.0.0.1:0', log: 'silent' });
});
afterAll(() => node.shutdown());

describe('SQL above sqlBytes', () => {
  test.each(['query', 'execute', 'batch'] as const)('in %s', async (method) => {
    const call: (sql: string) => Promise<unknown> = node.client[method];
    await expect(call(LONG)).rejects.toMatchObject({
      sqliteCode: 'SQLITE_TOOBIG',
      message: expect.stringContaining(TOO_BIG),
      hint: expect.stringContaining('bind large values as parameters'),
    });
  });

  test.each([
    ['/v1/execute', { sql: LONG }],
    ['/v2/pipeline', { requests: [{ type: 'execute', stmt: { sql: LONG } }, { type: 'close' }] }],
    ['/db/execute', [LONG]],
  ])('in POST %s', async (path, json) => {
    const headers = { 'content-type': 'application/json' };
    const body = JSON.stringify(json);
    const response = await fetch(node.url + path, { method: 'POST', headers, body });
    expect(await response.text()).toContain(TOO_BIG);
  });
});

test('a write with 20,000 columns names the limit of columns', async () => {
  await expect(node.client.execute(WIDE)).rejects.toThrow('at most 2000 columns');
  const migration = node.client.migrate([{ id: 1, name: 'wide', sql: WIDE }]);
  await expect(migration).rejects.toThrow('at most 2000 columns');
});
