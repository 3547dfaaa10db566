/** `connectSql` and the proxy leave a silent node together with the nodes and clients of the newest release. */
import { once } from 'node:events';
import { createServer, request as forward } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { startProxy } from '../../support/proxies.ts';
import { NEWEST_RELEASE, releasedBuild, releasedPackage } from '../../support/released.ts';

const ORIGIN = 'https://app.example';
const INSERT = 'INSERT INTO t VALUES (?)';
let node: RunningNode;

beforeAll(async () => {
  const { startNode } = await releasedPackage(NEWEST_RELEASE);
  node = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    log: 'silent',
    origins: [ORIGIN],
  });
  await node.client.execute('CREATE TABLE t (v)');
}, 300_000);
afterAll(() => node?.shutdown());

/** A way to the node that goes silent for good once the node has applied a write. */
async function failingWay(): Promise<string> {
  let isSilent = false;
  const server = createServer((request, response) => {
    if (isSilent) return;
    const { method, headers } = request;
    const sent = forward(node.url + request.url, { method, headers }, (answer) => {
      isSilent ||= method === 'POST';
      if (!isSilent) answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
    });
    request.pipe(sent.on('error', () => response.destroy()));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

function rowsWith(v: string): Promise<unknown> {
  return node.client.queryValue('SELECT count(*) FROM t WHERE v = ?', [v]);
}

test('connectSql repeats a write at such a node, with headers that its CORS rules allow', async () => {
  const names = new Set<string>();
  const db = connectSql([await failingWay(), node.url], {
    timeoutMs: 50_000,
    fetch(url, init) {
      for (const name of new Headers(init!.headers).keys()) names.add(name);
      return fetch(url, init);
    },
  });
  await db.execute(INSERT, ['new']);
  expect(await rowsWith('new')).toBe(1);
  const init = { method: 'OPTIONS', headers: { origin: ORIGIN } };
  const { headers } = await fetch(`${node.url}/v1/execute`, init);
  const allowed = [
    'accept',
    ...headers.get('access-control-allow-headers')!.toLowerCase().split(', '),
  ];
  expect(allowed).toEqual(expect.arrayContaining([...names]));
}, 60_000);

test('the proxy repeats the write of such a connectSql', async () => {
  const entry = join(releasedBuild(NEWEST_RELEASE), 'dist', 'node', 'client-sql.js');
  const released = await import(/* @vite-ignore */ pathToFileURL(entry).href);
  const way = await failingWay();
  const proxy = await startProxy([way, node.url], ['--timeout', '60000']);
  await released.connectSql(proxy.url, { timeoutMs: 50_000 }).execute(INSERT, ['old']);
  expect(await rowsWith('old')).toBe(1);
  await proxy.says(new RegExp(`node down.*${way}"`));
}, 120_000);
