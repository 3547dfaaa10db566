/**
 * Tests that many long reads on one connection run with limited concurrency, while other clients
 * are served.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect as connectSocket } from 'node:net';
import { getRequestListener } from '@hono/node-server';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { DEFAULT_LIMITS } from '../../../src/config/limits.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { ciOrCampaign } from '../../support/campaign.ts';

const READS = 12;
/** Ten slices. A short read waits for one slice of each running read. */
const LONG_MS = 200;

let node: RunningNode;
let longRead: string;

/** Gives 20 rows, each after `steps` iterations. */
function counting(steps: number): string {
  return `WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT ${20 * steps}) SELECT x FROM c WHERE x % ${steps} = 0`;
}

/** A read that takes at least `LONG_MS` here. Processor time is not inflated by other processes. */
async function calibratedRead(): Promise<string> {
  const steps = 10_000;
  let fastestMs = LONG_MS;
  for (let run = 0; run < 10; run++) {
    const [cpu, start] = [process.cpuUsage(), performance.now()];
    await node.client.query(counting(steps), [], { consistency: 'stale' });
    const { user, system } = process.cpuUsage(cpu);
    fastestMs = Math.min(fastestMs, performance.now() - start, (user + system) / 1000);
  }
  return counting(Math.ceil((steps * LONG_MS) / fastestMs));
}

beforeAll(async () => {
  // Without threads, a row must arrive within a quarter of this, even on a stalled machine.
  const electionMs = 20_000;
  node = await startNode({
    listen: '127.0.0.1:0',
    storage: 'memory',
    log: 'silent',
    secretApi: 'none',
    electionMs,
  });
  await node.client.ready();
  longRead = await calibratedRead();
});
afterAll(() => node.shutdown());

function metric(name: string): number {
  return node.service.metrics().find((one) => one.name === `quorlite_${name}`)!.value;
}

/** Reads of another client, one after the other, until `isDone`; gives how many, and the most long ones that ran. */
async function readBeside(isDone: () => boolean): Promise<{ short: number; running: number }> {
  const other = connect(node.url);
  let short = 0;
  let running = 0;
  while (!isDone()) {
    await other.queryOne('SELECT 1 AS one', [], { consistency: 'stale' });
    short++;
    running = Math.max(running, metric('reads_running'));
  }
  await other.close();
  return { short, running };
}

function expectFair({
  short,
  running,
}: {
  readonly short: number;
  readonly running: number;
}): void {
  expect(running).toBeGreaterThan(0);
  expect(running).toBeLessThanOrEqual(DEFAULT_LIMITS.maxClientReads);
  expect(short).toBeGreaterThan(READS);
  expect([metric('reads_running'), metric('reads_queued')]).toEqual([0, 0]);
}

test('a loop of awaited reads does not starve timers and sockets', async () => {
  let turns = 0;
  const timer = setInterval(() => turns++, 1);
  const until = performance.now() + 300;
  while (performance.now() < until) {
    await node.client.query('SELECT 1', [], { consistency: 'stale' });
  }
  clearInterval(timer);
  expect(turns).toBeGreaterThan(3);
});

/** Whether the event loop runs during a loop of awaited calls. */
async function yields(call: () => Promise<unknown>): Promise<boolean> {
  let hasYielded = false;
  setImmediate(() => {
    hasYielded = true;
  });
  for (let calls = 0; calls < 1000 && !hasYielded; calls++) await call().catch(() => {});
  return hasYielded;
}

test('polling the status does not starve the event loop', async () => {
  expect(await yields(() => node.client.status())).toBe(true);
});

test('retrying the calls that a shutdown refuses does not starve the event loop', async () => {
  const stopped = await startNode({ storage: 'memory', log: 'silent' });
  const clients = [stopped.client, stopped.client.database('other')];
  await stopped.shutdown();
  for (const db of clients) {
    await expect(db.query('SELECT 1')).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
    expect(await yields(() => db.query('SELECT 1'))).toBe(true);
    expect(await yields(() => db.execute('DELETE FROM notes'))).toBe(true);
  }
});

test('no kind of client starves the event loop, before or after it is closed', async () => {
  const config = { observe: [node.url], storage: 'memory', log: 'silent' } as const;
  const device = await startNode({ ...config, offline: true });
  onTestFinished(() => device.shutdown());
  await device.client.ready();
  const remote = connect(node.url);
  const handle = remote.database('other');
  for (const db of [device.client, device.online]) expect(await yields(db.status)).toBe(true);
  for (const db of [handle, remote, device.client, device.online]) {
    await db.close();
    await expect(db.status()).rejects.toMatchObject({ code: 'SHUTTING_DOWN' });
    const calls = [
      db.status,
      db.ready,
      () => db.query('SELECT 1'),
      () => db.execute('DELETE FROM notes'),
    ];
    for (const call of calls) expect(await yields(call)).toBe(true);
  }
});

test('long reads over the client protocol do not starve other clients', async () => {
  const greedy = connect(node.url, { timeoutMs: 60_000 });
  await greedy.ready();
  let done = false;
  const reads = Array.from({ length: READS }, () =>
    greedy.query(longRead, [], { consistency: 'stale' }),
  );
  const all = Promise.all(reads).finally(() => {
    done = true;
  });
  const beside = await readBeside(() => done);
  for (const rows of await all) expect(rows).toHaveLength(20);
  await greedy.close();
  expectFair(beside);
}, 60_000);

async function pipelineTo(url: string): Promise<void> {
  const { hostname, port } = new URL(url);
  const body = JSON.stringify({ sql: longRead, consistency: 'stale', timeoutMs: 60_000 });
  const head = `POST /v1/query HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: ${body.length}\r\n\r\n`;
  const socket = connectSocket(Number(port), hostname);
  let answers = '';
  socket.setEncoding('utf8').on('data', (text: string) => {
    answers += text;
  });
  socket.write(`${head}${body}`.repeat(READS));
  const statuses = (): string[] => answers.match(/HTTP\/1\.1 \d+/g) ?? [];
  const beside = await readBeside(() => statuses().length === READS && answers.endsWith('}'));
  socket.destroy();
  expect(new Set(statuses())).toEqual(new Set(['HTTP/1.1 200']));
  expectFair(beside);
}

test(
  'long reads pipelined over HTTP do not starve other clients',
  () => pipelineTo(node.url),
  60_000,
);

test('long reads pipelined to a mounted node do not starve other clients', async () => {
  const server = createServer(getRequestListener(node.fetch, { overrideGlobalObjects: false }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  await pipelineTo(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
}, 60_000);

test.each<[string, (port: number) => unknown]>([
  ['Deno', (port) => ({ remoteAddr: { hostname: '127.0.0.1', port } })],
  ['Bun', (port) => ({ requestIP: () => ({ address: '127.0.0.1', port }) })],
])(
  'each connection that %s identifies is limited to its share',
  async (_, besideOf) => {
    const body = JSON.stringify({ sql: longRead, consistency: 'stale', timeoutMs: 60_000 });
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
    let done = false;
    const length = ciOrCampaign(DEFAULT_LIMITS.maxClientReads + 3, READS);
    const asked = Array.from({ length }, (_, i) =>
      node.fetch(new Request(`${node.url}/v1/query`, init), besideOf(i === 0 ? 1 : 2)),
    );
    const all = Promise.all(asked).finally(() => {
      done = true;
    });
    const { running } = await readBeside(() => done);
    expect((await all).every(({ ok }) => ok)).toBe(true);
    expect(running).toBeLessThanOrEqual(DEFAULT_LIMITS.maxClientReads + 1);
  },
  60_000,
);
