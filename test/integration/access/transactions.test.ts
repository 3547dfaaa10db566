/** Interactive transactions belong to one token, whose rights apply to each statement. */
import { expect, test } from 'vitest';
import { holderOfClaims } from '../../../src/api/access/credentials/claims.ts';
import { SQL_BEGIN } from '../../../src/client/interactive/begin.ts';
import { connect } from '../../../src/exports/index.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { readGrant } from '../../../src/wire/access/grant.ts';
import { boundsOf } from '../../../ui/console/logic/grant-labels.ts';
import { ask, codeOf, SECRET, secured } from '../../support/access.ts';
import { runHere } from '../../support/cli.ts';

test('rights, tables and step limits apply to each statement, and a revoked token cannot commit', async () => {
  const { cluster, admin, holder } = await secured(
    'begin',
    'CREATE TABLE t (a); CREATE TABLE other (a)',
  );
  const reading = await (await holder('reader', { rights: ['read'], tables: ['t'] })).begin({
    mode: 'immediate',
  });
  expect(await codeOf(reading.execute('DELETE FROM t'))).toBe('SQL_READ_ONLY');
  expect(await codeOf(reading.query('SELECT * FROM other'))).toBe('FORBIDDEN');
  const db = await holder('app', { rights: ['write'], tables: ['t'] });
  const tx = await db.begin();
  await tx.batch('SAVEPOINT a; INSERT INTO t VALUES (1)');
  for (const sql of ['SELECT * FROM other', 'DELETE FROM other', 'DROP TABLE t'])
    expect(await codeOf(tx.execute(sql)), sql).toBe('FORBIDDEN');
  await tx.commit();
  await reading.commit();
  const revoked = await db.begin();
  await revoked.execute('INSERT INTO t VALUES (2)');
  await admin.tokens.revoke('app');
  expect(await codeOf(revoked.commit())).toBe('UNAUTHENTICATED');
  expect(await admin.queryColumn('SELECT a FROM t')).toEqual([1]);
  const limited = await (
    await holder('brief', { rights: ['read'], limits: { timeMs: 100 } })
  ).begin();
  const long =
    'WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) SELECT sum(i) FROM n;';
  expect(await codeOf(limited.batch(long.repeat(100)))).toBe('SQL_TIMEOUT');
  cluster.converge();
});

test('another token cannot use a transaction id', async ({ onTestFinished }) => {
  const node = await startNode({
    listen: '127.0.0.1:0',
    storage: 'memory',
    log: 'silent',
    secretApi: SECRET,
  });
  onTestFinished(() => node.shutdown());
  const { token } = await node.client.tokens.create('app', { rights: ['write'] });
  const { id } = (await (await ask(node.url, token, '/v1/transactions', {})).json()) as {
    id: string;
  };
  const path = `/v1/transactions/${id}`;
  const create = { sql: 'CREATE TABLE t (a)' };
  expect((await ask(node.url, token, `${path}/execute`, create)).status).toBe(200);
  expect((await ask(node.url, SECRET, `${path}/execute`, { sql: 'SELECT 1' })).status).toBe(409);
  expect((await ask(node.url, SECRET, `${path}/commit`, {})).status).toBe(409);
  await ask(node.url, SECRET, `DELETE ${path}`);
  expect((await ask(node.url, token, `${path}/commit`, {})).status).toBe(200);
});

test.for(['immediate', 'concurrent'] as const)(
  'a token with begin: %s gives that mode to transactions that state none, on every protocol',
  async (begin, { onTestFinished }) => {
    const node = await startNode({
      listen: '127.0.0.1:0',
      storage: 'memory',
      log: 'silent',
      secretApi: SECRET,
    });
    const create = [
      'token',
      'create',
      'app',
      '--write',
      '--begin',
      begin,
      node.url!,
      '--token',
      SECRET,
    ];
    const token = (await runHere(create)).stdout.trim();
    const reader = await node.client.tokens.create('reader', { rights: ['read'], begin });
    const db = connect(node.url, { token });
    onTestFinished(() => db.close().then(() => node.shutdown()));
    expect(await (await ask(node.url, token, '/v1/whoami')).json()).toMatchObject({ begin });
    /** Returns the mode of the transaction that `begun` opens, and cancels it. */
    async function modeOf(begun: Promise<unknown>): Promise<unknown> {
      await begun;
      const listed = await (await ask(node.url, SECRET, '/v1/statements')).json();
      const [{ id, mode }] = (listed as { statements: [{ id: string; mode: string }] }).statements;
      await ask(node.url, SECRET, `DELETE /v1/statements/${id}`);
      return mode;
    }
    const post = async (path: string, body: object, by = token) =>
      (await ask(node.url, by, path, body)).text();
    const libsql = (sql: string) =>
      post('/v2/pipeline', { requests: [{ type: 'execute', stmt: { sql } }] });
    expect(await modeOf(libsql('BEGIN'))).toBe(begin);
    expect(await modeOf(libsql('begin transaction'))).toBe(begin);
    expect(await modeOf(libsql('BEGIN DEFERRED'))).toBe('deferred');
    expect(await modeOf(libsql('BEGIN TRANSACTION READONLY'))).toBe('readonly');
    expect(await modeOf(post('/v1/transactions', {}))).toBe(begin);
    expect(await modeOf(post('/v1/transactions', { mode: 'deferred' }))).toBe('deferred');
    expect(await modeOf(post('/v1/transactions', { mode: 'concurrent' }))).toBe('concurrent');
    expect(await modeOf(post('/v1/transactions', {}, reader.token))).toBe('readonly');
    expect(await modeOf(post('/v1/transactions', {}, SECRET))).toBe('deferred');
    for (const mode of [undefined, 'deferred', undefined] as const)
      expect(await modeOf((await db.begin({ mode })).query('SELECT 1'))).toBe(mode ?? begin);
    const modes = () => node.client.statements.list().then((list) => list.statements[0]!.mode);
    expect(await db.transaction((tx) => tx.query('SELECT 1').then(modes))).toBe('concurrent');
  },
);

test("without a token's mode, begin() is immediate and SQL's BEGIN is deferred", async () => {
  const { admin, holder } = await secured('default modes', 'CREATE TABLE t (a)');
  const mode = async () => (await admin.statements.list()).statements[0]!.mode;
  const writer = await holder('writer', { rights: ['write'] });
  const reader = await holder('reader', { rights: ['read'] });
  for (const [db, options, expected] of [
    [writer, {}, 'immediate'],
    [writer, { [SQL_BEGIN]: true } as object, 'deferred'],
    [reader, {}, 'readonly'],
  ] as const) {
    const tx = await db.begin(options);
    await tx.query('SELECT 1');
    expect(await mode()).toBe(expected);
    await tx.rollback();
  }
  expect(await reader.transaction((tx) => tx.query('SELECT * FROM t').then(mode))).toBe('readonly');
  const write = reader.transaction(async (tx) => void tx.execute('INSERT INTO t VALUES (1)'));
  expect(await codeOf(write)).toBe('SQL_READ_ONLY');
});

test('the begin option needs a known mode and feature level 3', () => {
  const refusal = expect.objectContaining({ code: 'BAD_REQUEST' });
  expect(() => readGrant({ rights: ['write'], begin: 'exclusive' })).toThrow(refusal);
  expect(() => readGrant({ rights: ['write'], begin: 'immediate' }, 2)).toThrow(refusal);
});

test('a JWT can have the begin option, and the console shows it', () => {
  const claims = { sub: 'app', exp: 1, quorlite: { rights: ['write'], begin: 'immediate' } };
  const { grant } = holderOfClaims(claims, { claim: 'quorlite', rights: ['write'] } as never);
  expect(boundsOf(grant).map(([, value]) => value)).toEqual(['immediate']);
});
