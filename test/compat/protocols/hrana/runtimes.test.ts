/** Tests Hrana on each runtime, since each has its own HTTP server and WebSockets. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { expect, onTestFinished, test } from 'vitest';
import { startNode } from '../../../../src/exports/index.ts';
import { freePorts, ProcessCluster } from '../../../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../../../support/runtimes.ts';
import { MISSING_WORKERD, WorkerdProcess } from '../../../support/workerd-kit.ts';
import { clientOf, counting, rowsOf, socketTo } from './kit.ts';

async function speaksHrana(url: string): Promise<void> {
  const long = 'ž'.repeat(200_000);
  // The first request is long, and directly follows the WebSocket hello.
  for (const scheme of ['ws', 'http']) {
    const db = clientOf(`${url}/`, scheme);
    await db.batch([
      `CREATE TABLE ${scheme} (a)`,
      { sql: `INSERT INTO ${scheme} VALUES (?)`, args: [long] },
    ]);
    const tx = await db.transaction('write');
    await tx.execute(`INSERT INTO ${scheme} VALUES (2)`);
    await tx.commit();
    const named = clientOf(`${url}/databases/main/`, scheme);
    expect(await rowsOf(named, `SELECT a FROM ${scheme}`)).toEqual([[long], [2]]);
  }
  const body = JSON.stringify({ batch: { steps: [{ stmt: { sql: counting(5000) } }] } });
  const lines = await (await fetch(`${url}/v3/cursor`, { method: 'POST', body })).text();
  expect(lines.trimEnd().split('\n').length).toBe(5003);
  expect((await socketTo(url, ['hrana3-protobuf', 'hrana3'])).socket.protocol).toBe('hrana3');
  await expect(socketTo(url, ['hrana4'])).rejects.toThrow('400');
}

for (const runtime of [serverRuntime('deno'), serverRuntime('bun')]) {
  test.skipIf(runtime.missing !== '')(`Hrana works on ${runtime.name}`, async () => {
    const cluster = await ProcessCluster.create(1, [], [quorliteOn(runtime)]);
    onTestFinished(() => cluster.dispose());
    await cluster.start();
    await speaksHrana(cluster.urls[0]!);
  });
}

test('a mounted node handles libSQL WebSockets and leaves other upgrades to the host server', async () => {
  const [port] = await freePorts(1);
  const url = `http://127.0.0.1:${port}/db`;
  const node = await startNode({
    storage: 'memory',
    listen: false,
    advertise: url,
    log: 'silent',
    secretApi: 'none',
  });
  const server = createServer().listen(port, '127.0.0.1');
  server.on('upgrade', (request, socket, head) => {
    if (!node.handleUpgrade(request, socket, head)) socket.end('HTTP/1.1 418 Mine\r\n\r\n');
  });
  onTestFinished(() => node.shutdown().then(() => void server.close()));
  await once(server, 'listening');
  expect(await rowsOf(clientOf(url, 'ws'), 'SELECT 1')).toEqual([[1]]);
  await expect(socketTo(url, ['chat'])).rejects.toThrow('418');
});

test.skipIf(MISSING_WORKERD !== '')(
  'Hrana works in a Worker that calls enableLibsql()',
  async () => {
    const worker = await WorkerdProcess.create({ entry: 'test/compat/protocols/hrana/worker.ts' });
    onTestFinished(() => worker.destroy());
    await worker.start();
    await speaksHrana(worker.url);
  },
);

test.skipIf(MISSING_WORKERD !== '')(
  'a Worker without enableLibsql() returns an error that names it',
  async () => {
    const worker = await WorkerdProcess.create({});
    onTestFinished(() => worker.destroy());
    await worker.start();
    await expect(clientOf(worker.url).execute('SELECT 1')).rejects.toThrow('enableLibsql()');
    await expect(socketTo(worker.url)).rejects.toThrow('501');
  },
);
