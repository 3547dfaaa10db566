/** D1's `meta.size_after` is the size of the database after the call. */
import { expect, onTestFinished, test } from 'vitest';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { connect } from '../../../src/exports/client.ts';
import { type D1Database, d1 } from '../../../src/exports/d1.ts';
import { SIZE_HEADER, SIZE_INDEX_HEADER } from '../../../src/wire/size-headers.ts';
import { SECRET } from '../../support/access.ts';
import { INSERT, type ServedNode, servedNode } from './served-node.ts';

const GROW = 'INSERT INTO t VALUES (zeroblob(20000))';

async function sizeOf({ admin }: ServedNode): Promise<number> {
  return 4096 * (await admin.queryValue<number>('PRAGMA page_count'));
}

async function limitedToken({ admin }: ServedNode): Promise<string> {
  return (await admin.tokens.create('app', { rights: ['write'], tables: ['t', 'search'] })).token;
}

const FORMS: { readonly [name: string]: (served: ServedNode) => Promise<D1Database> } = {
  'a binding': async ({ binding }) => d1(binding, { token: SECRET }),
  'a binding and a limited token': async (served) =>
    d1(served.binding, { token: await limitedToken(served) }),
  'an embedded client': async ({ admin }) => d1(admin),
  async 'a remote client and a limited token'(served) {
    const client = connect(served.node.url, { token: await limitedToken(served) });
    onTestFinished(() => client.close());
    return d1(client);
  },
  connectSql: async ({ node }) => d1(connectSql(node.url, { token: SECRET })),
};

test.each(Object.keys(FORMS))('with %s', async (name) => {
  const served = await servedNode();
  await served.admin.execute('CREATE VIRTUAL TABLE search USING fts5 (text)');
  const words = Array.from({ length: 5000 }, (_, i) => `word${i}`).join(' ');
  const DB = await FORMS[name]!(served);
  const read = DB.prepare('SELECT count(*) FROM t');
  const calls = [
    () => DB.batch([read, read, read, read, read]),
    () => DB.batch(Array.from({ length: 65 }, () => read)),
    () => DB.batch([DB.prepare(GROW), read]),
    async () => [await read.all()],
    async () => [await DB.prepare(GROW).run()],
    async () => [await DB.withSession().prepare(GROW).run()],
    async () => [await DB.prepare(`WITH unused AS (SELECT 1) ${GROW}`).run()],
    async () => [await DB.prepare(INSERT).bind('x'.repeat(300_000)).run()],
    async () => [await DB.prepare('INSERT INTO search VALUES (?)').bind(words).run()],
  ];
  for (const call of calls) {
    await served.admin.execute(GROW);
    const sizes = new Set((await call()).map(({ meta }) => meta.size_after));
    expect.soft([...sizes], String(call)).toEqual([await sizeOf(served)]);
  }
});

test('a usual call is one request', async () => {
  const served = await servedNode();
  const { binding } = served;
  const DB = d1(binding, { token: await limitedToken(served) });
  await DB.prepare(GROW).run();
  await DB.prepare('SELECT a FROM t').all();
  await d1(binding.connect()).prepare(GROW).run();
  await d1(binding.connect()).prepare('SELECT 1').first();
  expect(binding.counts).toEqual({ single: 4, connected: 0 });
  let requests = 0;
  const counted: typeof fetch = (url, init) => {
    requests++;
    return fetch(url, init);
  };
  await d1(connectSql(served.node.url, { token: SECRET, fetch: counted }))
    .prepare(GROW)
    .run();
  expect(requests).toBe(1);
});

test('a write whose response begins before it runs reports the later size', async () => {
  const served = await servedNode();
  const tx = await served.admin.begin({ mode: 'immediate' });
  served.binding.next.push(async (forward) => {
    const response = await forward();
    await tx.rollback();
    return response;
  });
  const { meta } = await d1(served.binding, { token: SECRET }).prepare(GROW).run();
  expect(meta.size_after).toBe(await sizeOf(served));
});

test('a size that cannot be read is NaN, and the call succeeds', async () => {
  const { binding, admin } = await servedNode();
  const { token } = await admin.tokens.create('app', { rights: ['read'] });
  binding.next.push(async (forward) => {
    const response = await forward();
    const headers = new Headers(response.headers);
    headers.set(SIZE_INDEX_HEADER, '1');
    await admin.tokens.revoke('app');
    return new Response(response.body, { headers });
  });
  const { meta, results } = await d1(binding, { token }).prepare('SELECT 1 AS a').all();
  expect([meta.size_after, results]).toEqual([Number.NaN, [{ a: 1 }]]);
});

test('a token of another database does not learn the size of main', async () => {
  const { binding, admin } = await servedNode();
  await admin.databases.create('shop');
  const { token } = await admin.tokens.create('app', { rights: ['read'], databases: ['shop'] });
  let size: string | null | undefined;
  binding.next.push(async (forward) => {
    const response = await forward();
    size = response.headers.get(SIZE_HEADER);
    return response;
  });
  await binding.connect({ token }).database('shop').query('SELECT 1');
  expect(size).toBeNull();
});
