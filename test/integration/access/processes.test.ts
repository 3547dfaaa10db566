/** Tokens on three real processes, from the CLI to the disk. */
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import WebSocket from 'ws';
import type { Client } from '../../../src/client/contract.ts';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import { keysOfRandomToken } from '../../../src/wire/access/token-proof.ts';
import { all, ask, codeOf, ENDLESS, SECRET } from '../../support/access.ts';
import { runHere } from '../../support/cli.ts';
import { eventually, ProcessCluster, patientClient } from '../../support/process-cluster.ts';

let cluster: ProcessCluster;
let admin: Client;
let url = '';

beforeAll(async () => {
  cluster = await ProcessCluster.create(3, ['--secret-api', SECRET, '--audit', 'writes']);
  await cluster.start();
  url = cluster.urls[0]!;
  admin = patientClient(cluster.urls, { token: SECRET });
  await admin.batch('CREATE TABLE mine (a); CREATE TABLE other (a)');
});
afterAll(async () => {
  await admin?.close();
  await cluster?.dispose();
});

async function holder(name: string, what: Partial<TokenOptions>): Promise<[string, Client]> {
  const { token } = await admin.tokens.create(name, { rights: ['write'], ...what });
  const db = patientClient(cluster.urls, { token });
  onTestFinished(() => db.close());
  return [token, db];
}

function everywhere(token: string): Promise<number[]> {
  return Promise.all(cluster.urls.map((one) => verdictOf(one, token)));
}

/** The status of a query, once the node is available. A 503 neither accepts nor rejects the token. */
function verdictOf(node: string, token: string): Promise<number> {
  return eventually(async () => {
    const { status } = await ask(node, token, '/v1/query', { sql: 'SELECT * FROM mine' });
    return status === 503 ? null : status;
  });
}

test('the CLI creates, lists and revokes tokens, with immediate effect on all nodes', async () => {
  const run = (words: string) => runHere(['token', ...words.split(' '), url, '--token', SECRET]);
  const token = (
    await run('create reports --tables mine --expires 30d --limits bytes=1KiB')
  ).stdout.trim();
  expect(await everywhere(token)).toEqual([200, 200, 200]);
  expect(await (await ask(url, token, '/v1/whoami')).json()).toMatchObject({
    name: 'reports',
    rights: ['read'],
    tables: ['mine'],
    narrowed: true,
  });
  expect((await run('list')).stdout).toMatch(/reports.*read.*tables=mine.*bytes=1024.*20\d\d-/);
  expect((await run('create other --expires 30')).stderr).toContain('with a unit');
  expect((await run('revoke reports')).code).toBe(0);
  expect(await everywhere(token)).toEqual([401, 401, 401]);
  expect((await run('revoke reports')).stderr).toContain('no token named reports');
});

test('a ticket opens an event stream on another node; revoking its token closes streams and exports', async () => {
  await admin.execute(`CREATE VIEW endless AS ${ENDLESS}`);
  const { token } = await (
    await ask(url, SECRET, '/v1/tokens', { name: 'page', rights: ['read'] })
  ).json();
  const { token: ticket } = await (await ask(url, token, 'POST /v1/tokens/sse')).json();
  const events = await fetch(`${cluster.urls[1]}/v1/topics/news/events?access_token=${ticket}`);
  await admin.execute('CREATE TABLE large AS SELECT * FROM endless LIMIT 1500');
  const exported = await ask(url, token, '/v1/export?format=sql');
  expect([events.status, exported.status]).toEqual([200, 200]);
  await ask(url, SECRET, 'DELETE /v1/tokens/page');
  await admin.notify('news', 'too late');
  expect(await events.text()).not.toContain('too late');
  await expect(exported.arrayBuffer()).rejects.toThrow();
  await admin.execute('DROP TABLE large');
});

test('a rate-limited request gets Retry-After, and a query stops at its time limit', async () => {
  const [token] = await holder('rated', { limits: { readsPerSecond: 1 } });
  const answers = await Promise.all(
    Array.from({ length: 40 }, () => ask(url, token, '/v1/query', { sql: 'SELECT 1' })),
  );
  expect(answers.find(({ status }) => status === 429)?.headers.get('retry-after')).toBe('1');
  const [, db] = await holder('timed', { limits: { timeMs: 1 } });
  const long = `SELECT max(i) FROM (${ENDLESS.replace('9000', '0')} LIMIT 500000)`;
  const ways = [admin.query(long), db.query(long), all(db.stream(long))];
  expect(await Promise.all(ways.map(codeOf))).toEqual(['OK', 'SQL_TIMEOUT', 'SQL_TIMEOUT']);
});

test('the connection limit spans all protocols, and a flood of wrong tokens does not block valid ones', async () => {
  const { token } = await admin.tokens.create('single', {
    rights: ['read'],
    limits: { connections: 1 },
  });
  async function hello(): Promise<[string, WebSocket]> {
    const socket = new WebSocket(url.replace('http', 'ws'), 'hrana2');
    onTestFinished(() => socket.terminate());
    await once(socket, 'open');
    socket.send(JSON.stringify({ type: 'hello', jwt: token }));
    return [String(await once(socket, 'message')), socket];
  }
  const [answer, socket] = await hello();
  expect(answer).toContain('hello_ok');
  expect((await hello())[0]).toContain('its connections limit');
  socket.close();
  const db = patientClient([url], { token, followLeader: false });
  onTestFinished(() => db.close());
  await db.query('SELECT 1');
  expect((await hello())[0]).toContain('its connections limit');

  const wrong = Array.from({ length: 400 }, () => ask(url, `qlt_${'0'.repeat(44)}`, '/v1/whoami'));
  expect((await ask(url, token, '/v1/whoami')).status).toBe(200);
  for (const { status } of await Promise.all(wrong)) expect([401, 429]).toContain(status);
});

test('table restrictions apply to a write that moves to a thread', async () => {
  const [, db] = await holder('long', { tables: ['mine'] });
  const long = {
    sql: `INSERT INTO mine SELECT max(i) FROM (${ENDLESS.replace('9000', '0')} LIMIT 30000)`,
  };
  await expect(db.txn([long, { sql: 'DELETE FROM other' }])).rejects.toMatchObject({
    code: 'FORBIDDEN',
    statement: 1,
  });
  await db.txn([long]);
});

test('the audit log records the token and the operation, but no values', async () => {
  const [token] = await holder('audited', { tables: ['mine'] });
  await ask(url, token, '/v1/execute', {
    sql: "INSERT INTO mine VALUES ('private'), (?)",
    params: ['private'],
  });
  await ask(url, token, '/v1/tokens');
  const node = cluster.nodes[0]!;
  await node.says(/audited.*INSERT INTO mine VALUES \(\?\), \(\?\).*OK/);
  await node.says(/audited.*GET \/v1\/tokens.*FORBIDDEN/);
  expect(node.output).not.toMatch(/private|qlt_/);
});

test('tokens and revocations survive a crash, and no usable credential is stored on disk', async () => {
  const [[kept], [revoked]] = [await holder('kept', {}), await holder('revoked', {})];
  await Promise.all(cluster.urls.map((one) => ask(one, SECRET, '/v1/snapshot', {})));
  await admin.tokens.revoke('revoked');
  await cluster.stop('SIGKILL');
  const files = readdirSync(cluster.directory, { recursive: true, withFileTypes: true })
    .filter((file) => file.isFile())
    .map((file) => readFileSync(join(file.parentPath, file.name)));
  const { storedKey, clientKey } = keysOfRandomToken(kept);
  const parts = [
    storedKey,
    clientKey,
    kept.slice(-32),
    Buffer.from(kept.slice(-32), 'hex'),
    SECRET,
  ];
  expect(parts.map((part) => files.some((file) => file.includes(part as Buffer)))).toEqual([
    true,
    false,
    false,
    false,
    false,
  ]);
  await cluster.start();
  await admin.query('SELECT 1');
  expect(await everywhere(revoked)).toEqual([401, 401, 401]);
  expect(await everywhere(kept)).toEqual([200, 200, 200]);
}, 90_000);
