/** Tests how `quorlite proxy` routes and retries requests in a healthy cluster. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { helloOf } from '../../../src/tools/proxy/stream/frames.ts';
import { eventually, ProcessCluster } from '../../support/process-cluster.ts';
import {
  clientOf,
  launchProxy,
  post,
  startProxy,
  whoReads,
  wiresTo,
} from '../../support/proxies.ts';
import { NEWEST_RELEASE, releasedClient } from '../../support/released.ts';
import { quorliteOn, SERVER_RUNTIMES } from '../../support/runtimes.ts';

let cluster: ProcessCluster;

beforeAll(async () => {
  cluster = await ProcessCluster.create(3, ['--election-ms', '10000']);
  await cluster.start();
  await post(`${cluster.urls[0]}/v1/execute`, { sql: 'CREATE TABLE t (v TEXT)' });
});
afterAll(() => cluster?.dispose());

function insert(v: string): object {
  return { sql: 'INSERT INTO t VALUES (?) RETURNING v', params: [v] };
}

async function rowsWith(v: string): Promise<number> {
  const sql = 'SELECT 1 FROM t WHERE v = ?';
  const { body } = await post(`${cluster.urls[0]}/v1/query`, { sql, params: [v] });
  return (body['rows'] as unknown[]).length;
}

function sendRaw(url: string, bytes: string): Promise<string> {
  const socket = connect(Number(new URL(url).port), '127.0.0.1');
  socket.write(bytes);
  return text(socket);
}

for (const runtime of SERVER_RUNTIMES) {
  test.skipIf(runtime.missing)(
    `the proxy forwards HTTP, WebSocket and events on ${runtime.name}`,
    async () => {
      const proxy = await startProxy(cluster.urls, [], quorliteOn(runtime));
      await proxy.says(new RegExp(`^ready ${proxy.url}$`, 'm'));
      const events = (await fetch(`${proxy.url}/v1/topics/news/events`)).body!.getReader();
      await post(`${proxy.url}/v1/topics/news`, 'extra');
      await eventually(async () => Buffer.from((await events.read()).value!).includes('extra'));
      const long = 'x'.repeat(1_500_000);
      const echoed = await post(`${proxy.url}/v1/query`, { sql: 'SELECT ?', params: [long] });
      expect(String(echoed.body['rows']) === long).toBe(true);
      const body = new Blob([JSON.stringify({ sql: 'SELECT length(?)', params: [long] })]).stream();
      const chunked = {
        method: 'POST',
        headers: { 'content-type': 'application/json' },
        body,
        duplex: 'half',
      };
      expect(await (await fetch(`${proxy.url}/v1/query`, chunked)).text()).toContain('[[1500000]]');
      const db = clientOf(proxy.url);
      expect((await db.queryOne('SELECT ? AS v', [long]))['v'] === long).toBe(true);
      const hrana = new WebSocket(proxy.url, 'hrana2');
      hrana.once('open', () => hrana.send('{"type":"hello","jwt":null}'));
      expect(String(await once(hrana, 'message'))).toContain('hello_ok');
      proxy.child.kill('SIGTERM');
      expect(await proxy.ended).toBe(0);
    },
  );
}

test('over HTTP the leader gets writes and linearizable reads, and followers share other reads', async () => {
  const { url } = await startProxy(cluster.urls);
  const leader = await cluster.leader();
  const written = await post(`${url}/v1/execute`, insert('fresh'));
  expect(written.node).toBe(leader.id);
  async function readers(freshness: object): Promise<number[]> {
    const nodes = new Set<number>();
    for (let i = 0; i < 6; i++) {
      const sql = "SELECT v FROM t WHERE v = 'fresh'";
      const { node, body } = await post(`${url}/v1/query`, { sql, ...freshness });
      expect(body['rows']).toEqual([['fresh']]);
      nodes.add(node);
    }
    return [...nodes].sort();
  }
  const followers = (await cluster.followers()).map(({ id }) => id);
  const minIndex = written.body['index'];
  expect(await readers({ consistency: 'session', minIndex })).toEqual(followers);
  expect(await readers({ consistency: 'stale' })).toEqual(followers);
  expect(await readers({ consistency: { maxLagMs: 60_000 } })).toEqual(followers);
  expect(await readers({ consistency: 'session' })).toEqual([leader.id]);
  expect(await readers({})).toEqual([leader.id]);
});

test('a WebSocket reads at a follower, survives its loss, and follows the leader', async () => {
  const wires = await wiresTo(cluster.urls);
  const db = clientOf((await startProxy(wires.urls)).url);
  const { id } = await cluster.leader();
  await eventually(async () => !(await whoReads(db, wires)).includes(id));
  const session = { consistency: 'session' } as const;
  await db.execute("INSERT INTO t VALUES ('own write')");
  await db.queryOne("SELECT v FROM t WHERE v = 'own write'", [], session);
  const many = `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000)
    SELECT 'streamed', zeroblob(1000) FROM n`;
  let rows = 0;
  for await (const _ of db.stream(many, [], session)) rows++;
  expect(rows).toBe(2000);
  expect([...wires.answered('own write'), ...wires.answered('streamed')]).not.toContain(id);
  wires.lose = 'lost read';
  await db.queryOne("SELECT 'lost read'", [], session);
  expect(wires.answered('lost read')).toHaveLength(2);

  const { leader } = await db.cluster.transfer();
  let writes = 0;
  await eventually(async () => {
    const mark = `<write ${writes++}>`;
    await db.execute('INSERT INTO t VALUES (?) RETURNING v', [mark]);
    return wires.answered(mark).includes(leader!);
  });
});

test('the proxy hides node addresses from clients', async () => {
  const { url } = await startProxy(cluster.urls);
  async function greeting(at: string): Promise<string> {
    const headers = { 'content-type': 'application/octet-stream' };
    const body = Buffer.from(helloOf());
    return (await fetch(`${at}/v1/stream`, { method: 'POST', headers, body })).text();
  }
  expect(await greeting(cluster.urls[0]!)).toContain('http://');
  expect(await greeting(url)).not.toContain('http://');
  await clientOf(url, { webSocket: false }).execute("INSERT INTO t VALUES ('plain')");
});

test('clients of this and the last release cannot bypass a stopped proxy', async () => {
  const proxy = await startProxy(cluster.urls);
  const clients = [clientOf(proxy.url), await releasedClient(NEWEST_RELEASE, [proxy.url])];
  for (const db of clients) await db.query('SELECT 1', [], { consistency: 'stale' });
  proxy.child.kill('SIGKILL');
  await proxy.ended;
  for (const db of clients) {
    await expect(db.query('SELECT 1', [], { timeoutMs: 400 })).rejects.toThrow(proxy.url);
    await db.close();
  }
}, 240_000);

test('a write whose response is lost is retried only if it stays exactly-once', async () => {
  const wires = await wiresTo(cluster.urls);
  const { url, says } = await startProxy(wires.urls, ['--metrics', '127.0.0.1:0']);
  wires.lose = 'unkeyed';
  expect(await post(`${url}/v1/execute`, insert('unkeyed'))).toMatchObject({
    status: 503,
    body: { code: 'LEADER_CHANGED', outcome: 'unknown' },
  });
  wires.lose = 'with key';
  const keyed = await post(`${url}/v1/execute`, insert('with key'), { 'idempotency-key': 'k' });
  expect([keyed.body['rows'], wires.lose]).toEqual([[['with key']], null]);
  wires.lose = 'in session';
  await clientOf(url).execute("INSERT INTO t VALUES ('in session') RETURNING v");
  expect(wires.lose).toBeNull();
  for (const v of ['unkeyed', 'with key', 'in session']) expect(await rowsWith(v)).toBe(1);
  wires.lose = 'only read';
  expect((await post(`${url}/v1/query`, { sql: "SELECT 'only read'" })).status).toBe(200);
  const [, metrics] = await says(/serving metrics.*"url":"(.*?)"/);
  expect(await (await fetch(metrics!)).text()).toMatch(/^quorlite_proxy_retries_total [1-9]/m);
});

test('transactions, Hrana streams and rqlite requests reach the right node', async () => {
  const [one, two] = await Promise.all([startProxy(cluster.urls), startProxy(cluster.urls)]);
  const { body } = await post(`${one.url}/v1/transactions`, {});
  await post(`${two.url}/v1/transactions/${body['id']}/execute`, insert('carried'));
  await post(`${one.url}/v1/transactions/${body['id']}/commit`, {});
  const tx = await clientOf(one.url).begin();
  const sql = "INSERT INTO t VALUES ('carried')";
  await tx.execute(sql);
  await tx.commit();

  const [follower] = await cluster.followers();
  const step = (sql: string): object => ({ type: 'execute', stmt: { sql } });
  const begun = await post(`${follower!.url}/v2/pipeline`, {
    requests: [step('BEGIN'), step(sql)],
  });
  const last = { requests: [step('COMMIT')], baton: begun.body['baton'] };
  expect((await post(`${two.url}/v2/pipeline`, last)).body['base_url']).toBeNull();
  await post(`${one.url}/db/execute?redirect`, [sql]);
  expect(await rowsWith('carried')).toBe(4);
  const told = (await (await fetch(`${one.url}/nodes`)).json()) as Record<
    string,
    { api_addr: string }
  >;
  expect(Object.values(told).map((node) => node.api_addr)).toEqual([one.url, one.url, one.url]);
  await expect(once(new WebSocket(one.url, 'hrana9'), 'open')).rejects.toThrow('400');
});

test('an interrupted export fails instead of appearing complete', async () => {
  const wires = await wiresTo(cluster.urls);
  const { url } = await startProxy(wires.urls);
  await post(`${url}/v1/execute`, insert(`${'y'.repeat(900_000)}${'the end '.repeat(9)}`));
  wires.lose = 'the end';
  await expect((await fetch(`${url}/v1/export?format=sql`)).text()).rejects.toThrow();
});

test('with one URL the proxy discovers the members from responses to clients', async () => {
  const [follower] = await cluster.followers();
  const proxy = await startProxy([follower!.url]);
  await clientOf(proxy.url).execute("INSERT INTO t VALUES ('one URL')");
  await proxy.says(/following the leader/);
  expect((await post(`${proxy.url}/v1/execute`, insert('x'))).node).not.toBe(follower!.id);
});

test('nodes still check origins, and the peer endpoint is not forwarded', async () => {
  const { url } = await startProxy(cluster.urls);
  const origin = 'https://other.example';
  expect((await post(`${url}/v1/query`, { sql: 'SELECT 1' }, { origin })).status).toBe(403);
  expect((await post(`${url}/v1/query`, { sql: 'SELECT 1' }, { origin: url })).status).toBe(200);
  const page = new WebSocket(`${url}/v1/stream`, { origin });
  page.once('open', () => page.send(helloOf()));
  expect(String(await once(page, 'message'))).toContain('this origin are not allowed');
  for (const path of ['/raft', '/databases/main/raft']) {
    await expect(once(new WebSocket(url + path), 'open')).rejects.toThrow('404');
  }
});

test('a cluster without tokens is not exposed to other machines', async () => {
  // Loopback, in a spelling that counts as any other address.
  const proxy = await launchProxy([...cluster.urls, '--listen', '127.1:0', '--timeout', '100']);
  await proxy.says(/(does not require a token.*){3}/s);
  expect((await post(`${proxy.url}/v1/execute`, insert('exposed'))).status).toBe(503);
  expect(await rowsWith('exposed')).toBe(0);
});

test('slow, malformed and oversized requests are rejected without affecting others', async () => {
  const { url } = await startProxy(cluster.urls, ['--limits', 'headersMs=1000']);
  const head = 'HTTP/1.1\r\nHost: localhost\r\n';
  const last = `${head}Connection: close\r\n\r\n`;
  const answers = await Promise.all([
    sendRaw(url, `GET /v1/version ${head}`),
    sendRaw(url, 'no HTTP\r\n\r\n'),
    sendRaw(url, `GET /v1/x/%2e./version ${last}`),
    sendRaw(
      url,
      `GET /v1/version ${head}Transfer-Encoding: chunked\r\n\r\n1\r\n!\r\n0\r\n\r\nGET /v1/none ${last}`,
    ),
  ]);
  const statuses = answers.map((answer) => String(answer.match(/(?<=HTTP\/1.1 )\d+/g)));
  expect(statuses).toEqual(['408', '400', '400', '200,404']);
  for (const length of [0, 3, 20, 200_000]) {
    const socket = new WebSocket(`${url}/v1/stream`);
    socket.once('open', () => socket.send(Buffer.alloc(length, 255)));
    await once(socket, 'close');
  }
  expect((await post(`${url}/v1/execute`, insert('z'.repeat(40_000_000)))).status).toBe(413);
  expect((await post(`${url}/v1/execute`, insert('after'))).status).toBe(200);
});
