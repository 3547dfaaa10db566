/**
 * Tests that `quorlite proxy` terminates TLS and never lends callers its token or certificate, even
 * when it reads from its own replica.
 */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { run } from '../../support/cli.ts';
import { eventually, ProcessCluster } from '../../support/process-cluster.ts';
import {
  type Answered,
  clientOf,
  launchProxy,
  post,
  startProxy,
  whoReads,
  wiresTo,
} from '../../support/proxies.ts';
import { NODE, quorliteOn } from '../../support/runtimes.ts';
import {
  AUTO,
  FINGERPRINT,
  MIXED,
  OwnAuthority,
  SECRET,
  secureNodes,
  serialAt,
} from '../../support/tls.ts';

const ADMIN = 'the-secret-that-opens-everything';
const STALE = { consistency: 'stale' } as const;
const FORBIDDEN = { code: 'FORBIDDEN' };

test('callers keep their own rights through a proxy that has the API secret and a replica', async () => {
  const cluster = await ProcessCluster.create(2, ['--secret-api', ADMIN]);
  onTestFinished(() => cluster.dispose());
  await cluster.start();
  const admin = clientOf(cluster.urls, { token: ADMIN });
  await admin.batch(
    'CREATE TABLE open (v); CREATE TABLE hidden (v); INSERT INTO hidden VALUES (7)',
  );
  const create = async (name: string, more = {}): Promise<string> =>
    (await admin.tokens.create(name, { rights: ['read'], ...more })).token;
  const reader = await create('reader');
  const narrow = await create('narrow', { tables: ['open'] });
  const limited = await create('limited', { limits: { rows: 1 } });
  const wires = await wiresTo(cluster.urls);
  const flags = ['--token', ADMIN, '--copy', join(cluster.directory, 'copy')];
  const proxy = await startProxy(wires.urls, flags);
  const read = (token: string, sql = 'SELECT v FROM hidden', more = {}): Promise<Answered> =>
    post(`${proxy.url}/v1/query`, { sql, ...STALE }, { authorization: `Bearer ${token}`, ...more });

  await eventually(async () => (await read(reader)).node === 0);
  expect((await read(reader)).body['rows']).toEqual([[7]]);
  expect((await post(`${proxy.url}/v1/query`, { sql: 'SELECT 1', ...STALE })).status).toBe(401);
  expect((await read('a wrong token')).status).toBe(401);
  expect((await read(narrow)).body).toMatchObject(FORBIDDEN);
  expect((await read(reader, 'SELECT 1', { origin: 'https://other.example' })).status).toBe(403);
  expect((await read(limited, 'VALUES (1), (2)')).body['code']).toBe('RESULT_TOO_LARGE');
  expect((await read(reader, 'DELETE FROM hidden')).body['code']).toBe('SQL_READ_ONLY');
  const { body } = await post(
    `${proxy.url}/v1/tokens/sse`,
    {},
    { authorization: `Bearer ${reader}` },
  );
  expect([401, 403]).toContain((await read(body['token'] as string)).status);

  await expect(clientOf(proxy.url).query('SELECT 1', [], STALE)).rejects.toThrow(/token/);
  const db = clientOf(proxy.url, { token: reader });
  for (const one of [db, clientOf(proxy.url, { token: reader, webSocket: false })]) {
    await eventually(async () => (await whoReads(one, wires)).length === 0);
    await expect(one.execute('DELETE FROM hidden')).rejects.toMatchObject(FORBIDDEN);
  }
  const narrowed = clientOf(proxy.url, { token: narrow });
  const follower = (await admin.cluster.status()).leader === 1 ? 2 : 1;
  await eventually(async () => (await whoReads(narrowed, wires)).includes(follower));
  await expect(narrowed.query('SELECT v FROM hidden', [], STALE)).rejects.toMatchObject(FORBIDDEN);

  await admin.tokens.revoke('reader');
  await eventually(async () => (await read(reader)).status === 401);
  await expect(db.query('SELECT 1', [], STALE)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
  for (const token of [ADMIN, reader]) expect(proxy.output()).not.toContain(token);

  proxy.child.kill('SIGKILL');
  await proxy.ended;
  await admin.execute('UPDATE hidden SET v = 8');
  const again = await startProxy(wires.urls.slice(0, 1), [
    ...flags,
    '--listen',
    new URL(proxy.url).host,
  ]);
  await again.says(new RegExp(`node ready.*${cluster.urls[1]}`));
  await eventually(async () => (await read(ADMIN)).node === 0);
  expect((await read(ADMIN)).body['rows']).toEqual([[8]]);
}, 90_000);

test('the proxy terminates TLS, loads a renewed certificate, and verifies those of the nodes', async () => {
  const { all, urls, nodes } = await secureNodes([NODE]);
  await all[0]!.start({ args: [...nodes, ...AUTO] });
  const authority = new OwnAuthority('public');
  const { cert, key } = authority.issue('localhost');
  const flags = [
    '--tls',
    FINGERPRINT,
    '--listen-tls',
    `cert=${cert},key=${key}`,
    '--copy',
    'memory',
  ];
  const runtimes = MIXED.filter(({ missing }) => !missing);
  const proxies = await Promise.all(
    runtimes.map((one) => startProxy(urls, flags, quorliteOn(one))),
  );
  for (const { url, says } of proxies) {
    await says(/local replica in use/);
    await clientOf(url, { tls: { ca: authority.ca } }).query('SELECT 1');
    await clientOf(url, { tls: { ca: authority.ca }, webSocket: false }).query(
      'SELECT 1',
      [],
      STALE,
    );
  }
  const before = await serialAt(proxies[0]!.url);
  const renewed = authority.issue('localhost');
  copyFileSync(renewed.cert, cert);
  copyFileSync(renewed.key, key);
  const wary = await launchProxy([...urls, '--tls', `ca=${authority.ca}`]);
  await wary.says(/node down.*certificate/);
  await eventually(async () => (await serialAt(proxies[0]!.url)) !== before);
}, 90_000);

test('nodes that require client certificates get one only for callers that presented theirs', async () => {
  const { all, urls, nodes } = await secureNodes([NODE]);
  const authority = new OwnAuthority('clients');
  const mutual = `ca=${authority.ca},clients=app`;
  const auto = `auto=true,secret=${SECRET}`;
  await all[0]!.start({ args: [...nodes, '--tls', `${auto},${mutual}`] });
  const app = authority.issue('app');
  const refused = await run([
    'proxy',
    ...urls,
    '--listen',
    '0',
    '--tls',
    `cert=${app.cert},key=${app.key}`,
  ]);
  expect(refused.stderr).toContain('every client would be authenticated');
  const open = await startProxy(urls, ['--tls', auto, '--copy', 'memory']);
  await open.says(/local replica in use/);
  expect((await post(`${open.url}/v1/query`, { sql: 'SELECT 1', ...STALE })).status).toBe(403);
  const { url } = await startProxy(urls, ['--tls', auto, '--listen-tls', `${auto},${mutual}`]);
  await clientOf(url, { tls: { fingerprint: FINGERPRINT, ...app } }).query('SELECT 1');
  const stranger = clientOf(url, { tls: { fingerprint: FINGERPRINT } });
  await expect(stranger.query('SELECT 1')).rejects.toThrow(/certificate/);
}, 90_000);
