/**
 * Tests a node mounted in an application's server on each runtime, with the guide's program and
 * only its port and secret changed.
 */
import { once } from 'node:events';
import { describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { fencedBlocks } from '../support/doc-blocks.ts';
import { freePorts, patientClient } from '../support/process-cluster.ts';
import { startProgram } from '../support/program-kit.ts';
import { proves } from '../support/proves.ts';
import { serverRuntime } from '../support/runtimes.ts';

const GUIDES = [
  { name: 'node', guide: 'node', below: '/db', hono: false },
  { name: 'node', guide: 'node', below: '/db', hono: true },
  { name: 'deno', guide: 'deno', below: '', hono: false },
  { name: 'deno', guide: 'deno', below: '/db', hono: true },
  { name: 'bun', guide: 'bun', below: '', hono: false },
  { name: 'bun', guide: 'bun', below: '/db', hono: true },
] as const;

// These run one by one, while the test below waits.
describe.concurrent('the guides', () => {
  for (const { name, guide, below, hono } of GUIDES) {
    const runtime = serverRuntime(name);
    test.skipIf(runtime.missing !== '')(
      `the guide's server${hono ? ' with Hono' : ''} works: ${name} ${runtime.missing}`,
      {
        timeout: 60_000,
        concurrent: false,
        ...proves('Mounted in your server or Durable Object', runtime.column),
      },
      async ({ onTestFinished }) => {
        const program = fencedBlocks(`docs/guides/${guide}.md`).find(
          ({ code }) => /listen: false/.test(code) && /new Hono/.test(code) === hono,
        );
        const [port] = await freePorts(1);
        const token = 'the API secret of this test';
        const code = program!.code
          .replaceAll(/\b(8000|3000)\b/g, String(port))
          .replace('env:QUORLITE_SECRET_API', token);
        onTestFinished(startProgram(runtime, code));

        const url = `http://127.0.0.1:${port}${below}`;
        const client = patientClient(url, { token });
        onTestFinished(() => client.close());
        await client.execute('CREATE TABLE t (n INTEGER)');
        await client.execute('INSERT INTO t VALUES (?)', [1]);
        const body = JSON.stringify({ sql: 'SELECT n FROM t' });
        const headers = { 'content-type': 'application/json', authorization: `Bearer ${token}` };
        const answer = await fetch(`${url}/v1/query`, { method: 'POST', headers, body });
        expect(await answer.json()).toMatchObject({ rows: [[1]] });
        // Clients fall back to HTTP, so the WebSocket needs its own check.
        const socket = new WebSocket(`${url.replace('http', 'ws')}/v1/stream`);
        await once(socket, 'open');
        socket.terminate();
      },
    );
  }
});

/** With Bun's server, without it, and with a copy of the request, as Hono's `mount` passes. */
const MOUNTS = `
  import { startNode } from 'quorlite';
  const node = await startNode({ storage: 'memory', log: 'silent', secretApi: 'none' });
  const handlers = [
    (request, server) => node.fetch(request, server),
    (request) => node.fetch(request),
    (request, server) => node.fetch(new Request(request.url, request), server),
  ];
  for (const [at, port] of PORTS.entries())
    Bun.serve({ hostname: '127.0.0.1', port, fetch: handlers[at], websocket: node.websocket });
  setInterval(() => Bun.gc(true), 3000);`;

const bun = serverRuntime('bun');
test
  .skipIf(bun.missing)
  .concurrent(
    `quiet streams and long requests outlast the idle timeout of Bun.serve ${bun.missing}`,
    { timeout: 120_000 },
    async ({ onTestFinished }) => {
      const ports = await freePorts(3);
      onTestFinished(startProgram(bun, MOUNTS.replace('PORTS', JSON.stringify(ports))));
      const urls = ports.map((port) => `http://127.0.0.1:${port}`);
      const client = patientClient(urls[0]!);
      onTestFinished(() => client.close());
      await client.execute('CREATE TABLE t (a PRIMARY KEY)');
      await client.settings.set({ changeMs: 3_600_000 });
      const paths = ['topics/quiet/events', 'changes', 'live?sql=SELECT+a+FROM+t'];
      const streams = await Promise.all(
        urls.flatMap((url) => paths.map((path) => fetch(`${url}/v1/${path}`))),
      );
      const delivered = streams.map(async ({ body }) => {
        let text = '';
        for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
          text += chunk;
          if (text.includes('at last')) return true;
        }
        return text;
      });
      // Bun's default timeout closes a silent connection within 12 seconds.
      const waiting = 'v1/live?sql=SELECT+1&minIndex=1000000&timeoutMs=13000';
      const long = urls.slice(0, 2).map(async (url) => (await fetch(`${url}/${waiting}`)).json());
      const finished = Promise.all(long).then(async (problems) => {
        await client.execute("INSERT INTO t VALUES ('at last')");
        await client.notify('quiet', 'at last');
        return problems;
      });
      expect(await Promise.all([finished, ...delivered])).toMatchObject([
        Array(2).fill({ code: 'TIMEOUT' }),
        ...Array(9).fill(true),
      ]);
    },
  );
