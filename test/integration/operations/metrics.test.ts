/**
 * Tests that every protocol counts requests under the same metric names, and that operator commands
 * work with TLS and a read-only token.
 */
import { once } from 'node:events';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { startNode } from '../../../src/exports/index.ts';
import { parseScrape } from '../../../src/tools/cli/survey/scrape.ts';
import { runHere } from '../../support/cli.ts';
import { MIXED, OwnAuthority, secureNodes, tlsFlag } from '../../support/tls.ts';
import { clientOf, clusterOf, metric, post, SECRET, scrape } from './kit.ts';

const WRITE = 'INSERT INTO t VALUES (1)';
const BROKEN = 'INSERT INTO t VALUES (NULL)';
const READ = 'SELECT * FROM t';
const TABLE = 'CREATE TABLE t (a NOT NULL)';
const WRONG = { authorization: 'Bearer not-the-secret-at-all' };

function counts(text: string): { [labels: string]: number } {
  const samples = parseScrape(text).filter(({ name }) => name === 'requests_total');
  return Object.fromEntries(
    samples.map(({ labels, value }) => [Object.values(labels).join(' '), value]),
  );
}

async function overHranaSocket(url: string, jwt: string, sql?: string): Promise<void> {
  const socket = new WebSocket(url.replace('http', 'ws'), 'hrana2');
  await once(socket, 'open');
  const requests = sql
    ? [
        { type: 'open_stream', stream_id: 1 },
        { type: 'execute', stream_id: 1, stmt: { sql } },
      ]
    : [];
  for (const message of [
    { type: 'hello', jwt },
    ...requests.map((request, request_id) => ({ type: 'request', request_id, request })),
  ]) {
    socket.send(JSON.stringify(message));
    await once(socket, 'message');
  }
  socket.close();
}

test('each request is counted once, by protocol, operation and code', async () => {
  const cluster = await clusterOf(1, ['--secret-api', SECRET]);
  await cluster.start();
  const url = cluster.urls[0]!;
  const db = clientOf(url, { token: SECRET });
  await db.execute(TABLE);
  await Promise.allSettled([db.execute(BROKEN), db.query(READ), db.counter('c').add(1)]);
  await expect(clientOf(url, { token: 'not-the-secret-at-all' }).query(READ)).rejects.toThrow();
  for (const [sql, kind, headers] of [
    [WRITE, 'execute'],
    [BROKEN, 'execute'],
    [READ, 'query'],
    [READ, 'query', WRONG],
  ] as const) {
    await post(`${url}/v1/${kind}`, { sql }, headers);
    await post(`${url}/db/${kind}`, [sql], headers);
    await post(
      `${url}/v2/pipeline`,
      { requests: [{ type: 'execute', stmt: { sql } }, { type: 'close' }] },
      headers,
    );
  }
  const counted = counts(await scrape(url));
  for (const protocol of ['stream', 'http', 'rqlite', 'hrana']) {
    const series = ['write OK', 'write SQL_CONSTRAINT', 'query OK', 'refused UNAUTHENTICATED'];
    expect(counted).toMatchObject(
      Object.fromEntries(series.map((one) => [`${protocol} ${one}`, 1])),
    );
  }
  expect(Object.keys(counted).join()).not.toContain('embedded');

  await overHranaSocket(url, SECRET, WRITE);
  await overHranaSocket(url, 'not-the-secret-at-all');
  const reader = (
    await runHere(['token', 'create', 'reader', '--read', url, '--token', SECRET])
  ).stdout.trim();
  const tx = await db.begin();
  await expect(tx.execute(BROKEN)).rejects.toThrow();
  await tx.rollback();
  await expect(clientOf(url, { token: reader }).execute(WRITE)).rejects.toThrow();
  const text = await scrape(url);
  expect(counts(text)).toMatchObject({
    'hrana write OK': 2,
    'hrana refused UNAUTHENTICATED': 2,
    'stream counters.add OK': 1,
    'stream transaction SQL_CONSTRAINT': 1,
  });
  expect(text).toMatch(/protocol="stream".*code="FORBIDDEN"} 1/);
  expect(text).toContain('duration_seconds_count{protocol="http",operation="write"} 2');
  for (const what of ['sync', 'apply'])
    expect(await metric(url, `${what}_duration_seconds_sum`)).toBeGreaterThan(0);
});

test('calls of the embedded client are counted', async () => {
  const node = await startNode({ storage: 'memory', log: 'silent', secretApi: 'none' });
  onTestFinished(() => node.shutdown());
  await node.client.execute(TABLE);
  await Promise.allSettled([node.client.execute(BROKEN), node.client.query(READ)]);
  const answer = await node.fetch(new Request('http://127.0.0.1/metrics'));
  expect(counts(await answer.text())).toEqual({
    'embedded write OK': 1,
    'embedded write SQL_CONSTRAINT': 1,
    'embedded query OK': 1,
  });
});

test('over TLS a read-only token can run doctor and top, but cannot reload', async () => {
  const authority = new OwnAuthority('operations');
  const { all, urls, nodes } = await secureNodes(MIXED.slice(0, 1));
  const pair = authority.issue('node', { to: 3 });
  await all[0]!.start({
    args: [
      ...nodes,
      '--secret-api',
      SECRET,
      '--slow-query-ms',
      '0',
      ...tlsFlag({ ...pair, ca: authority.ca }),
    ],
  });
  const as = (token: string, ...words: string[]) =>
    runHere([...words, ...urls, '--token', token, ...tlsFlag({ ca: authority.ca })]);
  const reader = (await as(SECRET, 'token', 'create', 'reader', '--read')).stdout.trim();
  await as(SECRET, 'sql', '-c', 'SELECT 1 AS of_an_admin');
  expect((await as(reader, 'doctor')).stdout).toContain('its certificate expires in 3.0 days');
  expect((await as(SECRET, 'top', '--interval', '100')).stdout).toContain('of_an_admin');
  expect(await as(reader, 'top', '--interval', '100')).toMatchObject({
    code: 0,
    stdout: expect.not.stringContaining('of_an_admin'),
  });
  expect((await as(reader, 'config', 'reload')).stderr).toContain('FORBIDDEN');
  expect((await as(SECRET, 'config', 'reload')).stdout).toMatch(/applied no changes\n/);
  expect((await runHere(['doctor', ...urls])).stdout).toContain('--tls');
});
