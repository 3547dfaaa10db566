/** A client whose URL is not a Quorlite node fails immediately, on every runtime and transport. */
import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { WebSocketServer } from 'ws';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import { ensureBuilt } from '../../support/build.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { serverRuntime } from '../../support/runtimes.ts';
import { ROOT } from '../../support/source.ts';

const undo: (() => unknown)[] = [];
afterEach(async () => {
  for (const step of undo.splice(0).reverse()) await step();
});

interface Stranger {
  readonly url: string;
  readonly server: Server;
  readonly asked: IncomingMessage[];
}

/** Starts an HTTP server that is not a Quorlite node. */
async function stranger(answer: RequestListener): Promise<Stranger> {
  const asked: IncomingMessage[] = [];
  const server = createServer((request, response) => {
    asked.push(request);
    answer(request, response);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  undo.push(() => {
    server.closeAllConnections();
    return new Promise((resolve) => server.close(resolve));
  });
  const { port } = server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}`, server, asked };
}

const notFound: RequestListener = (_, response) => {
  response.writeHead(404, { 'content-type': 'text/html', server: 'nginx' }).end('<h1>Not Found');
};

/** A client that retried until this timeout would fail the test. */
const PATIENT = { timeoutMs: 60_000 };

describe.each([
  ['a WebSocket', (url: string) => connect(url, PATIENT)],
  ['plain requests', (url: string) => connect(url, { ...PATIENT, webSocket: false })],
  ['the SQL client', (url: string) => connectSql(url, PATIENT)],
])('over %s', (_way, open) => {
  test.each([
    ['404', notFound, 'nginx responded with status 404 and text/html'],
    [
      'a page for everything',
      ((_, response) => response.end('hello')) as RequestListener,
      'another server responded with status 200',
    ],
    [
      'problems of its own',
      ((_, response) => {
        response.writeHead(400, { 'content-type': 'application/problem+json' });
        response.end('{"type":"about:blank","title":"Bad Request"}');
      }) as RequestListener,
      'responded with status 400',
    ],
  ])('%s', async (_name, answer, says) => {
    const { url, asked } = await stranger(answer);
    const db = open(url);
    undo.push(() => db.close());
    await expect(db.query('SELECT 1')).rejects.toMatchObject({
      code: 'NOT_SUPPORTED',
      message: expect.stringContaining(`no Quorlite node at ${url}: `),
    });
    await expect(db.execute('SELECT 1')).rejects.toThrow(says);
    expect(asked.length).toBeLessThan(6);
  });

  test('a proxy whose node is down is retried until the node is back', async () => {
    const node = await startNode({ listen: '127.0.0.1:0', storage: 'memory', log: 'silent' });
    undo.push(() => node.shutdown());
    let away = 3;
    const { url } = await stranger(async (request, response) => {
      if (away-- > 0) {
        response.writeHead(502).end();
        return;
      }
      const chunks: Uint8Array[] = [];
      for await (const chunk of request) chunks.push(chunk);
      const headers = { 'content-type': request.headers['content-type'] ?? '' };
      const body = Buffer.concat(chunks);
      const answer = await fetch(node.url + request.url, { method: 'POST', headers, body });
      response.writeHead(answer.status, Object.fromEntries(answer.headers));
      response.end(new Uint8Array(await answer.arrayBuffer()));
    });
    const db = open(url);
    undo.push(() => db.close());
    expect(await db.query('SELECT 1 AS n')).toEqual([{ n: 1 }]);
  });
});

test('a WebSocket server with another protocol is rejected', async () => {
  const { url, server } = await stranger(notFound);
  const sockets = new WebSocketServer({ server });
  sockets.on('connection', (socket) => socket.send('{"type":"connected"}'));
  const db = connect(url, PATIENT);
  undo.push(() => db.close());
  await expect(db.query('SELECT 1')).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    message: expect.stringContaining('sends text messages'),
  });
});

test('a wrong URL beside a correct one is harmless, even if the node starts later', async () => {
  const { url } = await stranger(notFound);
  const [port] = await freePorts(1);
  const db = connect([url, `http://127.0.0.1:${port}`], PATIENT);
  undo.push(() => db.close());
  const answer = db.query('SELECT 1 AS n');
  const node = await startNode({ listen: `127.0.0.1:${port}`, storage: 'memory', log: 'silent' });
  undo.push(() => node.shutdown());
  expect(await answer).toEqual([{ n: 1 }]);
});

test('a wrong URL path fails with NOT_FOUND', async () => {
  const node = await startNode({ listen: '127.0.0.1:0', storage: 'memory', log: 'silent' });
  undo.push(() => node.shutdown());
  const db = connect(`${node.url}/db`, PATIENT);
  undo.push(() => db.close());
  await expect(db.query('SELECT 1')).rejects.toMatchObject({
    code: 'NOT_FOUND',
    message: `${node.url}/db reaches a Quorlite node, but the path is wrong`,
  });
});

test.for(['node', 'deno', 'bun'] as const)('%s', { timeout: 60_000 }, async (name, { skip }) => {
  const runtime = serverRuntime(name);
  skip(runtime.missing !== '', runtime.missing);
  ensureBuilt();
  const { url } = await stranger(notFound);
  const program = `
    import { connect } from 'quorlite';
    for (const webSocket of [undefined, false]) {
      const db = connect('${url}', { timeoutMs: 60000, ...(webSocket === false && { webSocket }) });
      await db.query('SELECT 1').catch(({ code }) => console.log(code));
      await db.close();
    }`;
  const [command, ...flags] = runtime.command;
  const folder = mkdtempSync(join(tmpdir(), 'quorlite-strangers-'));
  undo.push(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'node_modules'));
  symlinkSync(ROOT, join(folder, 'node_modules', 'quorlite'));
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  const file = join(folder, 'program.mjs');
  writeFileSync(file, program);
  const child = spawn(command!, [...flags, file], {
    cwd: folder,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  undo.push(() => child.kill('SIGKILL'));
  let out = '';
  for await (const chunk of child.stdout) out += chunk;
  expect(out.trim().split('\n')).toEqual(['NOT_SUPPORTED', 'NOT_SUPPORTED']);
});
