/** Running statements through the HTTP API and the CLI: token names, terminal escapes and the audit log. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { StatementList } from '../../../src/node/statements-contract.ts';
import type { LogFields } from '../../../src/platform/logger.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { runHere } from '../../support/cli.ts';

const SECRET = 'the API secret of this suite';
const ENDLESS = `WITH RECURSIVE n(i) AS (SELECT ? UNION ALL SELECT i + 1 FROM n)
  SELECT i AS "\u001b[2J" FROM n WHERE i % 5000 = 0`;

const audited: LogFields[] = [];
let node: RunningNode;
let url: string;
let app: Client;

beforeAll(async () => {
  const listen = '127.0.0.1:0';
  const write = (event: string, fields: LogFields = {}): void => {
    if (event === 'audit') audited.push(fields);
  };
  const log = { debug: write, info: write, warn: write, error: write };
  const limits = { readDeadlineMs: 120_000, readerThreads: 0 };
  node = await startNode({
    storage: 'memory',
    listen,
    secretApi: SECRET,
    audit: 'admin',
    log,
    limits,
  });
  url = node.url;
  const { token } = await node.client.tokens.create('shop', { rights: ['write'] });
  app = connect(url, { token, timeoutMs: 60_000 });
});
afterAll(async () => {
  await app.close();
  await node.shutdown();
});

function http(method: string, path: string): Promise<Response> {
  return fetch(url + path, { method, headers: { authorization: `Bearer ${SECRET}` } });
}

async function list(): Promise<StatementList['statements']> {
  return ((await (await http('GET', '/v1/statements')).json()) as StatementList).statements;
}

function cli(...words: string[]): ReturnType<typeof runHere> {
  return runHere(['statements', ...words, url, '--token', SECRET]);
}

test('the CLI lists and cancels a long read', { timeout: 60_000 }, async () => {
  const read = app.query(ENDLESS, [424_242]).catch((error) => error);
  await expect.poll(list, { timeout: 30_000 }).toMatchObject([{ kind: 'read', token: 'shop' }]);
  const { id } = (await list())[0]!;
  const { stdout } = await cli();
  expect(stdout).toMatch(new RegExp(`${id} .* read +running +shop .*WITH RECURSIVE`));
  expect(stdout).not.toContain('424242');
  expect(stdout).not.toContain('\u001b');
  expect(JSON.parse((await cli('list', '--json')).stdout).statements).toMatchObject([{ id }]);

  expect(await cli('cancel', id)).toMatchObject({ code: 0 });
  expect(await read).toMatchObject({ code: 'ABORTED', outcome: 'not-applied' });
  expect(await cli('cancel', id)).toMatchObject({ code: 1 });
  expect(await cli('cancel')).toMatchObject({ code: 2 });
  expect(await cli('cancle', id)).toMatchObject({ code: 2 });
});

test('a cancel over HTTP rolls back a transaction, and is audited', async () => {
  const tx = await app.begin();
  await tx.execute('CREATE TABLE t (a)');
  const [{ id } = { id: '' }] = await list();
  audited.length = 0;
  const response = await http('DELETE', `/v1/statements/${id}`);
  expect(await response.json()).toMatchObject({
    id,
    kind: 'transaction',
    mode: 'immediate',
    token: 'shop',
  });
  await expect(tx.commit()).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
  expect(await app.query("SELECT 1 FROM sqlite_schema WHERE name = 't'")).toEqual([]);
  expect((await http('DELETE', `/v1/statements/${id}`)).status).toBe(404);
  expect((await http('DELETE', '/v1/statements/all')).status).toBe(400);
  await list();
  expect(audited).toMatchObject([
    { op: 'statements.cancel', on: id, code: 'OK' },
    { op: 'statements.cancel', on: id, code: 'NOT_FOUND' },
    { op: 'statements.cancel', on: 'all', code: 'BAD_REQUEST' },
  ]);
});
