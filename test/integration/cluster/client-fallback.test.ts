/** The client falls back to plain HTTP requests behind proxies that do not support WebSockets. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer, request, type Server } from 'node:http';
import { type AddressInfo, connect as connectTcp, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import type { Client } from '../../../src/client/contract.ts';
import type { ConnectOptions } from '../../../src/runtime/connect.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import { connect } from '../../../src/runtime/servers/connect.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { freePorts } from '../../support/process-cluster.ts';

const TOKEN = 'the API secret of this suite';

/** A proxy's handling of WebSocket upgrades. */
type Upgrades = 'pass' | 'refuse' | 'ignore';

/** A proxy in front of a node. */
class Middleman {
  readonly #server: Server = createServer();
  readonly #sockets: Set<Socket> = new Set();
  readonly #target: URL;
  upgrades: Upgrades;
  /** Discards responses, so the client never learns the outcome. */
  deaf = false;
  /**
   * Simulates a slow proxy: requests get no response, and upgrades wait until a request has
   * arrived.
   */
  busy = false;
  seen = { upgrades: 0, posts: 0 };

  constructor(target: string, upgrades: Upgrades) {
    this.#target = new URL(target);
    this.upgrades = upgrades;
    this.#server.on('request', (incoming, outgoing) => {
      this.seen.posts++;
      if (this.busy) return;
      const { hostname, port } = this.#target;
      const { url: path, method, headers } = incoming;
      const onward = request({ hostname, port, path, method, headers }, (answer) => {
        outgoing.writeHead(answer.statusCode ?? 502, answer.headers);
        answer.pipe(outgoing);
      });
      onward.on('error', () => outgoing.destroy());
      outgoing.on('close', () => onward.destroy());
      incoming.pipe(onward);
    });
    this.#server.on('upgrade', async (incoming, socket, head) => {
      this.seen.upgrades++;
      this.#sockets.add(socket as Socket);
      socket.on('error', () => {});
      if (this.upgrades === 'refuse') socket.end('HTTP/1.1 502 Bad Gateway\r\n\r\n');
      if (this.upgrades !== 'pass') return;
      if (this.busy) await once(this.#server, 'request');
      const onward = connectTcp(Number(this.#target.port), this.#target.hostname);
      this.#sockets.add(onward);
      const lines = incoming.rawHeaders.map((text, i) => text + (i % 2 === 0 ? ': ' : '\r\n'));
      onward.write(`GET ${incoming.url} HTTP/1.1\r\n${lines.join('')}\r\n`);
      onward.write(head);
      onward.on('data', (bytes) => {
        if (!this.deaf) socket.write(bytes);
      });
      onward.on('error', () => socket.destroy());
      socket.on('data', (bytes: Buffer) => onward.write(bytes));
      onward.on('close', () => socket.destroy());
      socket.on('close', () => onward.destroy());
    });
  }

  async listen(): Promise<string> {
    await new Promise<void>((resolve) => this.#server.listen(0, '127.0.0.1', resolve));
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Closes all WebSockets. */
  cut(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#sockets.clear();
  }

  async close(): Promise<void> {
    this.cut();
    this.#server.closeAllConnections();
    await new Promise((resolve) => this.#server.close(resolve));
  }
}

let node: RunningNode;
let nodeUrl = '';
let dataDir = '';
const open: { close(): Promise<void> }[] = [];

beforeAll(async () => {
  dataDir = mkdtempSync(join(tmpdir(), 'quorlite-fallback-'));
  // The advertised URL is unreachable, so clients must use the proxy.
  const advertise = 'http://127.0.0.1:9';
  const [port] = await freePorts(1);
  const settings = { dataDir, listen: `127.0.0.1:${port}`, advertise, secretApi: TOKEN };
  nodeUrl = `http://${settings.listen}`;
  node = await startNode({ ...settings, log: 'silent' });
  await node.client.execute('CREATE TABLE t (n INTEGER PRIMARY KEY, v)');
});
afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.close();
});
afterAll(async () => {
  await node?.shutdown();
  rmSync(dataDir, { recursive: true });
});

async function behind(
  upgrades: Upgrades,
  options: ConnectOptions = {},
): Promise<{ proxy: Middleman; db: Client; url: string }> {
  const proxy = new Middleman(nodeUrl, upgrades);
  const url = await proxy.listen();
  const db = connect(url, { token: TOKEN, followLeader: false, ...options });
  open.push(proxy, db);
  return { proxy, db, url };
}

async function uses(db: Client, name: string): Promise<void> {
  await db.execute(`CREATE TABLE ${name} (id INTEGER PRIMARY KEY, v)`);
  await db.execute(`INSERT INTO ${name} (v) VALUES (?), (?)`, ['a', new Uint8Array([0, 255])]);
  const rows = await db.query(`SELECT v FROM ${name} ORDER BY id`);
  expect(rows).toEqual([{ v: 'a' }, { v: new Uint8Array([0, 255]) }]);
  const n = await db.transaction(async (tx) => {
    const { n } = await tx.queryOne<{ n: number }>(`SELECT count(*) AS n FROM ${name}`);
    tx.execute(`INSERT INTO ${name} (v) VALUES (?)`, [n]);
    return n;
  });
  expect(n).toBe(2);
  expect(await db.queryOne(`SELECT v FROM ${name} WHERE id = 3`)).toEqual({ v: 2 });
  await expect(db.query('SELECT nonsense')).rejects.toMatchObject({ code: 'SQL_ERROR' });
  const { members } = await db.status();
  expect(members).toHaveLength(1);
}

describe.each<[Upgrades, number]>([
  ['refuse', 1],
  ['ignore', 1],
])('a proxy that will %s upgrades', (upgrades, attempts) => {
  test('the client falls back to HTTP requests and stops trying to upgrade', async () => {
    const { proxy, db } = await behind(upgrades);
    await uses(db, `over_${upgrades}`);
    expect(proxy.seen.upgrades).toBe(attempts);
    expect(proxy.seen.posts).toBeGreaterThan(5);
  });
});

test('a slow upgrade wins over the HTTP request that is tried in parallel', async () => {
  const { proxy, db } = await behind('pass');
  proxy.busy = true;
  await uses(db, 'over_slow');
  expect(proxy.seen.posts).toBe(proxy.seen.upgrades);
});

test('no HTTP requests are sent when upgrades succeed', async () => {
  const { proxy, db } = await behind('pass');
  await uses(db, 'over_pass');
  expect(proxy.seen).toEqual({ upgrades: 1, posts: 0 });
});

test('one failed upgrade does not move a client from its WebSocket to HTTP', async () => {
  const { proxy, db } = await behind('pass');
  await db.query('SELECT 1');
  Object.defineProperty(proxy, 'upgrades', {
    get: () => (proxy.seen.upgrades === 2 ? 'refuse' : 'pass'),
  });
  proxy.cut();
  await uses(db, 'over_again');
  expect(proxy.seen).toEqual({ upgrades: 3, posts: 1 });
});

test('a node that starts between the upgrade and the first request gets a WebSocket', async () => {
  const [closed] = await freePorts(1);
  let dials = 0;
  class RefusedOnce extends WebSocket {
    constructor(url: string) {
      super(dials++ === 0 ? `ws://127.0.0.1:${closed}` : url);
    }
  }
  const { proxy, db } = await behind('pass', { webSocket: RefusedOnce });
  await uses(db, 'over_start');
  expect(proxy.seen).toEqual({ upgrades: 1, posts: 1 });
});

test('webSocket: undefined is the default', async () => {
  const { proxy, db } = await behind('pass', { webSocket: undefined });
  await db.query('SELECT 1');
  expect(proxy.seen).toEqual({ upgrades: 1, posts: 0 });
});

test('webSocket: false sends no upgrades', async () => {
  const { proxy, db } = await behind('pass', { webSocket: false });
  await uses(db, 'over_none');
  expect(proxy.seen.upgrades).toBe(0);
});

test('a write whose response was lost with its WebSocket is applied once, and its result arrives over HTTP', async () => {
  const { proxy, db } = await behind('pass');
  await db.execute('INSERT INTO t VALUES (0, 0)');
  const before = await node.client.status();
  proxy.deaf = true;
  const writes = Array.from({ length: 50 }, (_, i) =>
    db.execute('INSERT INTO t (v) VALUES (?) RETURNING n', [i]),
  );
  // Wait until the node has applied all writes. The client has received no response.
  while ((await node.client.queryOne<{ n: number }>('SELECT count(*) AS n FROM t')).n < 51) {
    await node.client.execute('UPDATE t SET v = v WHERE n = 0');
  }
  proxy.deaf = false;
  proxy.upgrades = 'refuse';
  proxy.cut();
  const results = await Promise.all(writes);
  expect(new Set(results.map(({ rows }) => rows[0]?.['n'])).size).toBe(50);
  expect(await db.queryOne('SELECT count(*) AS n FROM t')).toEqual({ n: 51 });
  expect(proxy.seen.posts).toBeGreaterThan(0);
  expect((await db.status()).term).toBe(before.term);
});

test('rows stream on demand, and leaving the loop cancels the read', async () => {
  const { db } = await behind('refuse');
  const many =
    'WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c WHERE i < 20000) ' +
    "SELECT i, printf('%0500d', i) AS text FROM c";
  let sum = 0;
  for await (const { i } of db.stream<{ i: number }>(many)) sum += i;
  expect(sum).toBe((20000 * 20001) / 2);
  for (let round = 0; round < 8; round++) {
    for await (const { i } of db.stream<{ i: number }>(many)) {
      // An open stream does not block other calls.
      if (i === 3) await db.execute('UPDATE t SET v = v WHERE n = 0');
      if (i === 3) break;
    }
  }
  let bytes = 0;
  for await (const chunk of db.export()) bytes += chunk.length;
  expect(bytes % 4096).toBe(0);
  expect(bytes).toBeGreaterThan(0);
});

test('a large value round-trips', async () => {
  const { db } = await behind('refuse');
  const large = crypto.getRandomValues(new Uint8Array(60_000));
  const all = new Uint8Array(1_500_000).map((_, i) => large[i % large.length]!);
  await Promise.all([
    db.execute('INSERT INTO t (v) VALUES (?)', [all]),
    db.execute('INSERT INTO t (v) VALUES (?)', [all]),
  ]);
  const found = await db.query<{ v: Uint8Array }>('SELECT v FROM t WHERE length(v) > 1000000');
  expect(found.map(({ v }) => Buffer.compare(v, all))).toEqual([0, 0]);
});

test('concurrent calls share requests', async () => {
  const { proxy, db } = await behind('refuse');
  await db.query('SELECT 1');
  const before = proxy.seen.posts;
  const answers = await Promise.all(
    Array.from({ length: 500 }, (_, i) => db.queryOne<{ i: number }>('SELECT ? AS i', [i])),
  );
  expect(answers.map(({ i }) => i)).toEqual(Array.from({ length: 500 }, (_, i) => i));
  expect(proxy.seen.posts - before).toBeLessThan(100);
});

test('a wrong token is rejected immediately', async () => {
  const { db } = await behind('refuse', { token: 'x'.repeat(20) });
  await expect(db.query('SELECT 1')).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
});

test('aborting a call does not affect other calls', async () => {
  const { db } = await behind('refuse');
  const life = new AbortController();
  const endless = 'WITH RECURSIVE c(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM c) SELECT i FROM c';
  async function read(): Promise<void> {
    for await (const { i } of db.stream<{ i: number }>(endless, [], { signal: life.signal })) {
      if (i === 1000) life.abort();
    }
  }
  await expect(read()).rejects.toMatchObject({ code: 'ABORTED' });
  expect(await db.queryOne('SELECT 2 AS n')).toEqual({ n: 2 });
});
