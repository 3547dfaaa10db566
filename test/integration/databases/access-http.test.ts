/** Selecting and managing databases over HTTP, and the grant `databases`. */

import { once } from 'node:events';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import WebSocket from 'ws';
import { createOriginPolicy } from '../../../src/api/access/origins.ts';
import { startNode } from '../../../src/exports/index.ts';
import { inDatabase } from '../../../src/node/in-database.ts';
import { operationBytes, writeOf } from '../../../src/node/writes/encode-command.ts';
import {
  type Endpoint,
  endpointsOf,
  routeUpgrade,
} from '../../../src/runtime/servers/upgrade-rules.ts';
import { readGrant } from '../../../src/wire/access/grant.ts';
import { REHEARSAL_PREFIX } from '../../../src/wire/databases.ts';
import { LIST } from '../../../src/wire/modules/databases.ts';
import { writeOperation } from '../../../src/wire/operation.ts';
import { ask, codeOf, gateAt, SECRET, secured } from '../../support/access.ts';
import { MARKERS, Tenants } from './access-kit.ts';

const tenants = new Tenants();
const OWNER = { sql: 'SELECT a FROM owner' };
const ONE = { sql: 'SELECT 1' };

async function send(token: string | null, route: string, body?: unknown, headers?: object) {
  const response = await ask(tenants.node.url, token, route, body, headers);
  return { ...(await response.json()), status: response.status };
}

describe('selecting a database', () => {
  test.each([
    ['', 'acme', { rows: [[MARKERS.acme]] }],
    ['/databases/acme', 'acme', { rows: [[MARKERS.acme]] }],
    ['/databases/acme', 'globex', { code: 'BAD_REQUEST' }],
    ['/databases/main', 'acme', { code: 'BAD_REQUEST' }],
    ['/databases/a%2Fb', null, { code: 'BAD_REQUEST' }],
    ['/databases/', null, { code: 'NOT_FOUND' }],
    ['/databases/Acme', null, { code: 'NOT_FOUND' }],
    ['', '', { code: 'BAD_REQUEST' }],
  ])('by the prefix %j and the header %j', async (prefix, name, expected) => {
    const headers = name === null ? {} : { 'x-namespace': name };
    expect(await send(SECRET, `${prefix}/v1/query`, OWNER, headers)).toMatchObject(expected);
  });

  test('comes after authentication', async () => {
    for (const name of ['acme', 'missing'])
      expect((await send(null, `/databases/${name}/v1/query`, ONE)).status).toBe(401);
  });

  test('refuses a WebSocket with two names', async () => {
    const headers = { 'x-namespace': 'globex' };
    const socket = new WebSocket(`${tenants.urlOf('acme')}/v1/stream`, { headers });
    await expect(once(socket, 'open')).rejects.toThrow('400');
  });

  test('applies to Hrana 1, event streams and the addresses of the rqlite API', async () => {
    const executed = await send(SECRET, '/databases/acme/v1/execute', { stmt: OWNER });
    expect(executed.result.rows).toMatchObject([[{ value: MARKERS.acme }]]);
    expect((await send(SECRET, '/databases/acme/leader')).api_addr).toBe(tenants.urlOf('acme'));
    for (const path of [
      'live?sql=SELECT+a+FROM+owner',
      'changes?tables=mine',
      'topics/mine/events',
    ]) {
      const response = await ask(tenants.urlOf('acme'), SECRET, `/v1/${path}`);
      await tenants.fill('main');
      await tenants.fill('acme');
      let text = '';
      for await (const chunk of response.body!) {
        text += Buffer.from(chunk);
        if (text.includes(MARKERS.acme) || text.includes(MARKERS.main)) break;
      }
      expect(text).toContain(MARKERS.acme);
      expect(text).not.toContain(MARKERS.main);
    }
  });

  test('an observer serves only the database that it follows', async () => {
    const observer = await startNode({
      observe: [tenants.urlOf('acme')],
      token: await tenants.token(['acme']),
      storage: 'memory',
      listen: '127.0.0.1:0',
      secretApi: SECRET,
      log: 'silent',
    });
    onTestFinished(() => observer.shutdown());
    await observer.client.ready();
    const query = async (prefix: string) =>
      (await ask(observer.url + prefix, SECRET, '/v1/query', OWNER)).json();
    for (const prefix of ['', '/databases/acme'])
      expect((await query(prefix)).rows).toEqual([[MARKERS.acme]]);
    expect((await query('/databases/main')).code).toBe('NOT_SUPPORTED');
  });

  test('the upgrade rules of Deno and Bun pass on the name below a mount path', () => {
    const onStream = vi.fn();
    const origins = createOriginPolicy({ origins: [], url: '', authenticated: true });
    const sizes = { raftMessageBytes: 1, streamMessageBytes: 1 };
    const endpoints = endpointsOf({ origins, onStream, basePaths: ['/db'], ...sizes });
    const headers = { upgrade: 'websocket', 'sec-websocket-key': 'key' };
    const request = new Request('http://localhost/db/databases/acme/v1/stream', { headers });
    (routeUpgrade(request, endpoints, origins, false) as Endpoint).accept(null!, 'remote');
    expect(onStream).toHaveBeenCalledWith(null, 'remote', undefined, 'acme');
  });

  test('applies to an import', async () => {
    await fetch(`${tenants.urlOf('acme')}/v1/import?name=imported.csv`, {
      method: 'POST',
      headers: { authorization: `Bearer ${SECRET}`, 'content-type': 'application/octet-stream' },
      body: 'a,b\n1,2\n',
    });
    const query = { sql: 'SELECT * FROM imported' };
    expect((await send(SECRET, '/databases/acme/v1/query', query)).rows).toEqual([[1, 2]]);
    expect((await send(SECRET, '/v1/query', query)).code).toBe('SQL_ERROR');
  });

  test('a baton, a transaction and an idempotency key belong to one database', async () => {
    const requests = [{ type: 'execute', stmt: { sql: 'BEGIN' } }];
    const { baton } = await send(SECRET, '/databases/acme/v3/pipeline', { requests });
    const close = { baton, requests: [{ type: 'close' }] };
    expect((await send(SECRET, '/v3/pipeline', close)).code).toBe('STREAM_EXPIRED');
    expect((await send(SECRET, '/databases/acme/v3/pipeline', close)).status).toBe(200);

    const { id } = await send(SECRET, 'POST /databases/acme/v1/transactions');
    const step = `/v1/transactions/${id}/execute`;
    expect((await send(SECRET, `/databases/globex${step}`, OWNER)).code).toBe('TRANSACTION_ENDED');
    expect((await send(SECRET, `/databases/acme${step}`, OWNER)).rows).toEqual([[MARKERS.acme]]);
    await send(SECRET, `DELETE /databases/acme/v1/transactions/${id}`);

    const update = { sql: 'UPDATE owner SET a = a RETURNING a' };
    for (const [name, marker] of Object.entries(MARKERS)) {
      const path = `/databases/${name}/v1/execute`;
      expect((await send(SECRET, path, update, { 'idempotency-key': 'k' })).rows).toEqual([
        [marker],
      ]);
    }
  });

  test('the audit log names the database', async () => {
    const token = await tenants.token(['acme']);
    tenants.audited.length = 0;
    await send(token, '/databases/acme/v1/query', ONE);
    await send(token, '/databases/acme/v1/execute', { sql: 'DELETE FROM mine' });
    await send(token, '/databases/globex/v1/query', ONE);
    await send(token, '/v1/query', ONE);
    expect(tenants.audited).toMatchObject([
      { database: 'acme', op: 'query', code: 'OK' },
      { database: 'acme', op: 'execute', code: 'OK' },
      { database: 'globex', op: 'open', code: 'FORBIDDEN' },
      { database: undefined, op: 'query', code: 'FORBIDDEN' },
    ]);
  });
});

describe('/v1/databases', () => {
  test('forks, limits and deletes', async () => {
    const fork = { name: 'a@b', from: 'acme', limits: { locks: 5 } };
    expect(await send(SECRET, '/v1/databases', fork)).toMatchObject({ limits: { locks: 5 } });
    expect(tenants.audited.at(-1)).toMatchObject({ op: 'databases.fork', on: 'acme', to: 'a@b' });
    expect((await send(SECRET, '/v1/databases', { name: 'a@b' })).code).toBe('CONFLICT');
    expect((await send(SECRET, '/databases/a%40b/v1/query', OWNER)).rows).toEqual([[MARKERS.acme]]);
    const patch = { limits: { locks: null, counters: 2 } };
    expect((await send(SECRET, 'PATCH /v1/databases/a@b', patch)).limits).toEqual({ counters: 2 });
    for (const deleted of [true, false])
      expect(await send(SECRET, 'DELETE /v1/databases/a@b')).toMatchObject({ deleted });
  });

  test.each([
    [{ name: 'v2' }, 'BAD_REQUEST'],
    [{ name: 'new', at: '1m ago' }, 'BAD_REQUEST'],
    [{ name: 'new', limits: { maxBytes: 1 } }, 'BAD_REQUEST'],
    [{ name: 'new', from: 'missing' }, 'NOT_FOUND'],
    [{ name: 'new', from: 'acme', at: '1m ago' }, 'NOT_SUPPORTED'],
  ])('refuses %j', async (body, code) => {
    expect((await send(SECRET, '/v1/databases', body)).code).toBe(code);
  });

  test('fills each result page with the databases of the token', async () => {
    for (const name of ['b1', 'm1', 'mz', `${REHEARSAL_PREFIX}1`])
      await send(SECRET, '/v1/databases', { name });
    const token = await tenants.token(['globex', 'm*', '_*'], { rights: ['read'], tables: ['t'] });
    const list = async (query: string, who = token) =>
      (await send(who, `/v1/databases?${query}`)).databases;
    expect(await list('limit=2')).toMatchObject([{ name: 'globex' }, { name: 'm1' }]);
    expect(await list('limit=1&after=m1')).toMatchObject([{ name: 'mz' }]);
    expect(await list('prefix=b')).toEqual([]);
    expect(await list('', await tenants.token(['*']))).toEqual(await list('', SECRET));
  });
});

describe('the grant databases', () => {
  test('is validated, and keeps a token without main from the replica of a proxy', async () => {
    const create = (grant: object) =>
      send(SECRET, '/databases/acme/v1/tokens', { name: 'new', rights: ['write'], ...grant });
    for (const databases of [[], ['a*b'], [''], 'acme', null]) {
      expect((await create({ databases })).code).toBe('BAD_REQUEST');
      expect((await send(tenants.jwt(databases), '/v1/query', ONE)).status).toBe(401);
    }
    const databases = ['acme'];
    expect((await create({ databases, rights: ['admin'] })).code).toBe('BAD_REQUEST');
    expect((await create({ databases: ['missing'] })).code).toBe('NOT_FOUND');
    const { token } = await create({ databases });
    expect(await send(token, '/v1/whoami')).toMatchObject({ databases, narrowed: true });
    expect((await send(tenants.jwt(['acme', 'main']), '/v1/whoami')).narrowed).toBe(false);
  });

  test('is refused by feature level 3', async () => {
    expect(() => readGrant({ rights: ['read'], databases: ['main'] }, 3)).toThrow(
      /^a token has no field "databases"/,
    );
  });

  test('of a stored token does not open a later database of the same name', async () => {
    const { databases } = tenants.node.client;
    await databases.create('again');
    const exact = await tenants.token(['again']);
    const query = (token: string) => send(token, '/databases/again/v1/query', ONE);
    expect((await query(exact)).status).toBe(200);
    await databases.delete('again');
    const [missing, prefix] = [await query(exact), await tenants.token(['ag*'])];
    await databases.create('again');
    expect(await query(exact)).toEqual({ ...missing, status: 404 });
    expect((await send(exact, '/v1/databases')).databases).toEqual([]);
    for (const token of [prefix, tenants.jwt(['again'])])
      expect((await query(token)).status).toBe(200);
  });

  test('of a JWT does not open a database that is newer than the JWT', async () => {
    const { createdAt } = await tenants.node.client.databases.create('newer');
    const second = Math.floor(createdAt! / 1000);
    const jwtOf = (iat: number | undefined, databases = ['newer']) =>
      tenants.provider.issue({ iat, quorlite: { rights: ['write'], databases } });
    const query = (token: string) => send(token, '/databases/newer/v1/query', ONE);
    const earlier = jwtOf(second - 1);
    expect(await query(earlier)).toMatchObject({ status: 403, code: 'FORBIDDEN' });
    expect((await send(earlier, '/v1/databases')).databases).toEqual([]);
    for (const iat of [undefined, (second - 1) * 1000, second + 30 * 86_400])
      expect((await query(jwtOf(iat))).status).toBe(401);
    for (const token of [jwtOf(second), jwtOf(second - 1, ['new*']), jwtOf(undefined, ['new*'])])
      expect((await query(token)).status).toBe(200);
  });

  test('separates JWTs with the same subject', async () => {
    const [wide, narrow] = [tenants.jwt(['acme', 'globex']), tenants.jwt(['acme'])];
    const { id } = await send(wide, 'POST /databases/acme/v1/transactions');
    const step = `/databases/acme/v1/transactions/${id}/execute`;
    expect((await send(narrow, step, ONE)).code).toBe('TRANSACTION_ENDED');
    expect((await send(wide, step, ONE)).status).toBe(200);
    expect((await send(narrow, '/databases/globex/v1/query', ONE)).status).toBe(404);
  });

  test('is checked in every call of the guarded service', async () => {
    const { admin, cluster } = await secured('guarded');
    const { id } = await admin.databases.create('other');
    const { token } = await admin.tokens.create('old', { rights: ['write', 'observe'] });
    const { service } = await gateAt(cluster.leader()!).admit(token);
    const other = inDatabase(service, id);
    for (const call of [
      () => other.feed!(),
      () => other.settings(),
      () => other.openExport(),
      () => other.databaseHash(),
      () => other.tablesRead('SELECT 1'),
      () => other.onApplied(() => {}, null),
    ]) {
      expect(call, String(call)).toThrow(expect.objectContaining({ code: 'NOT_FOUND' }));
    }
    const read = { ...ONE, consistency: 'stale', timeoutMs: 1000 } as const;
    for (const run of [other.query, other.stream])
      expect(await codeOf(new Promise((_, reject) => run(read, reject)))).toBe('NOT_FOUND');
    for (const [to, given, code] of [
      [other, { op: 'execute', sql: 'CREATE TABLE t (a)' }, 'NOT_FOUND'],
      [service, { op: 'call', code: LIST.code, params: [] }, 'FORBIDDEN'],
    ] as const) {
      const operation = operationBytes((out) => writeOperation(out, given));
      const outcome = await new Promise((done) =>
        to.write({ ...writeOf(operation), timeoutMs: 1000 }, done),
      );
      expect(outcome).toMatchObject({ error: { code } });
    }
  });
});
