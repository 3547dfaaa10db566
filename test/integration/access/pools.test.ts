/** One token cannot fill a pool that the node's clients share, and holds nothing once it has ended. */
import { once } from 'node:events';
import { request as httpRequest } from 'node:http';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import type { Client } from '../../../src/client/contract.ts';
import type { TokenOptions } from '../../../src/client/modules/tokens.ts';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { connect, startNode } from '../../../src/exports/index.ts';
import { Claim, type SharedPool } from '../../../src/node/pools.ts';
import { ask, codeOf, ENDLESS, SECRET, secured } from '../../support/access.ts';
import { Provider } from '../../support/jwt-provider.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const BODY_BYTES = MIB;
const ONE = { sql: 'SELECT 1' };
const PATIENT = { timeout: 20_000 };

async function start(limits: NodeConfig['limits'] = {}, more: NodeConfig = {}) {
  const node = await startNode({
    listen: '127.0.0.1:0',
    storage: 'memory',
    log: 'silent',
    secretApi: SECRET,
    limits: {
      maxBodyBytes: BODY_BYTES,
      maxPendingBytes: 2 * MIB,
      transactionIdleMs: 600_000,
      transactionMs: 600_000,
      shutdownMs: 500,
      ...limits,
    },
    ...more,
  });
  onTestFinished(() => node.shutdown());
  const { url, client: admin } = node;
  await admin.execute('CREATE TABLE t (a, b)');
  const token = async (name: string, what: Partial<TokenOptions> = {}) =>
    (await admin.tokens.create(name, { rights: ['write'], ...what })).token;
  /** `OK`, or the code of the error. A string or a stream is sent as it is. */
  async function post(key: string, path: string, body: unknown): Promise<string> {
    const response = await fetch(url + path, {
      method: 'POST',
      headers: { authorization: `Bearer ${key}`, 'content-type': 'application/json' },
      body:
        typeof body === 'string' || body instanceof ReadableStream ? body : JSON.stringify(body),
      duplex: 'half',
    } as RequestInit);
    const text = await response.text();
    return response.ok ? 'OK' : response.status === 413 ? 'ENTRY_TOO_LARGE' : JSON.parse(text).code;
  }
  /** Sends `sent` of `declared` bytes. Resolves with the status, and never reads the response. */
  function open(key: string, path: string, sent: string, declared = sent.length): Promise<number> {
    const headers = {
      authorization: `Bearer ${key}`,
      'content-type': 'application/json',
      'content-length': declared,
    };
    const request = httpRequest(url + path, { method: 'POST', headers, agent: false });
    onTestFinished(() => void request.destroy());
    request.write(sent);
    return new Promise((resolve) => {
      request.on('error', () => resolve(0));
      request.on('response', (response) => resolve(response.on('error', () => {}).statusCode!));
    });
  }
  function client(key: string, options: object = {}): Client {
    const db = connect(url, { token: key, ...options });
    onTestFinished(() => db.close());
    return db;
  }
  async function hrana(key: string) {
    const socket = new WebSocket(url.replace('http', 'ws'), 'hrana3').on('error', () => {});
    onTestFinished(() => socket.terminate());
    const exchange = async (message: object) => {
      socket.send(JSON.stringify(message));
      return JSON.parse((await once(socket, 'message'))[0]).error?.code ?? 'OK';
    };
    await once(socket, 'open');
    await exchange({ type: 'hello', jwt: key });
    return {
      socket,
      send: (request: object) => exchange({ type: 'request', request_id: 1, request }),
    };
  }
  return { url, admin, token, post, open, client, hrana };
}

/** Returns a function that sums all pools that are charged from now on. */
function watchPools(): () => number {
  const force = vi.spyOn(Claim.prototype, 'force');
  onTestFinished(() => force.mockRestore());
  return () =>
    [...new Set<SharedPool>(force.mock.calls.map(([pool]) => pool))].reduce(
      (sum, { used }) => sum + used,
      0,
    );
}

/** A query of exactly `bytes` bytes. */
function queryOf(bytes: number): string {
  const head = '{"sql":"SELECT length(?)","params":["';
  return `${head}${'x'.repeat(bytes - head.length - 3)}"]}`;
}

describe('uploads', () => {
  test('a declared length reserves nothing', async () => {
    const { token, post, open } = await start();
    const held = watchPools();
    const weak = await token('weak');
    for (let i = 0; i < 4; i++) void open(weak, '/v1/query', '{', BODY_BYTES);
    await expect.poll(held, PATIENT).toBe(4);
    expect(await post(weak, '/v1/query', queryOf(BODY_BYTES))).toBe('OK');
  });

  test('stalled bytes count towards a share, leave the reserves, and end with their token', async () => {
    const { admin, token, post, open } = await start();
    const held = watchPools();
    const [a, b, c] = [await token('a'), await token('b'), await token('c')];
    const stalled = [a, b].map((key) =>
      open(key, '/v1/query', ' '.repeat(BODY_BYTES - 1), BODY_BYTES),
    );
    await expect.poll(held, PATIENT).toBeGreaterThanOrEqual(2 * BODY_BYTES - 2);
    expect(await post(a, '/v1/query', queryOf(500 * KIB))).toBe('RATE_LIMITED');
    expect(await post(c, '/v1/query', queryOf(200 * KIB))).toBe('OVERLOADED');
    expect(await post(c, '/v1/query', ONE)).toBe('OK');
    expect(await post(SECRET, '/v1/query', queryOf(200 * KIB))).toBe('OK');
    await Promise.all([admin.tokens.revoke('a'), admin.tokens.revoke('b')]);
    for (const status of await Promise.all(stalled)) expect([0, 401]).toContain(status);
    expect(held()).toBe(0);
  });

  test('of competing uploads of the largest size, one completes and the others get a refusal', async () => {
    const { token, post } = await start();
    const key = await token('app');
    // Without a declared length, none can be refused before it has begun.
    const chunked = () => new Blob([queryOf(BODY_BYTES)]).stream();
    const codes = await Promise.all(
      Array.from({ length: 8 }, () => post(key, '/v1/query', chunked())),
    );
    expect(new Set(codes.filter((code) => code !== 'RATE_LIMITED'))).toEqual(new Set(['OK']));
  });

  test('an import that has stalled ends with its token', async () => {
    const { admin, token, open, url } = await start();
    const key = await token('ops', { rights: ['admin'] });
    // It may arrive during one of the imports below.
    const stall = (): Promise<unknown> =>
      open(key, '/v1/import?name=a.csv', 'a,b\n', 100).then((status) => status === 409 && stall());
    const stalled = stall();
    const next = async () => (await ask(url, SECRET, '/v1/import?name=a.sql', 'x')).status;
    await expect.poll(next, PATIENT).toBe(409);
    await admin.tokens.revoke('ops');
    await stalled;
    await expect.poll(next, PATIENT).not.toBe(409);
  });

  test('unfinished WebSocket messages of both protocols share the pool', async () => {
    const { token, post, client, hrana } = await start();
    const held = watchPools();
    const key = await token('app');
    const sockets: WebSocket[] = [];
    class Observed extends WebSocket {
      constructor(url: string) {
        super(url);
        sockets.push(this);
      }
    }
    await client(key, { webSocket: Observed }).query('SELECT 1');
    const unfinished = (socket: WebSocket) =>
      socket.send(' '.repeat(BODY_BYTES), { fin: false, binary: true });
    unfinished(sockets[0]!);
    await expect.poll(held, PATIENT).toBeGreaterThan(BODY_BYTES);
    const { socket } = await hrana(key);
    unfinished(socket);
    await once(socket, 'close');
    expect(await post(await token('other'), '/v1/query', queryOf(500 * KIB))).toBe('OK');
    sockets[0]!.terminate();
    await expect.poll(held, PATIENT).toBeLessThan(2);
  });
});

describe('parsed size', () => {
  const objects = `[${'{},'.repeat(300_000)}{}]`;

  test('every JSON endpoint refuses too many values, and releases what it held', async () => {
    const { token, post, hrana } = await start();
    const held = watchPools();
    const key = await token('app');
    const inObject = `{"params":${objects}}`;
    for (const path of [
      '/v1/query',
      '/v1/txn',
      '/v1/live',
      '/v2/pipeline',
      '/v3/cursor',
      '/v1/topics/news',
    ])
      expect(await post(key, path, inObject), path).toBe('ENTRY_TOO_LARGE');
    expect(await post(key, '/db/query', objects)).toBe('ENTRY_TOO_LARGE');
    expect(await post(key, '/v1/query', objects)).toBe('BAD_REQUEST');
    const { socket } = await hrana(key);
    socket.send(inObject);
    expect(String((await once(socket, 'close'))[1])).toContain('too many values');
    await expect.poll(held, PATIENT).toBe(0);
  });

  test('a body full of small rows is applied', async () => {
    const { admin, token, post } = await start();
    const many = Array.from({ length: 65_000 }, (_, n) => [100_000 + n, 'name']);
    const body = JSON.stringify({ statements: [{ sql: 'INSERT INTO t VALUES (?, ?)', many }] });
    expect(body.length).toBeGreaterThan(0.99 * BODY_BYTES);
    expect(await post(await token('app'), '/v1/txn', body)).toBe('OK');
    expect(await admin.queryColumn('SELECT count(*) FROM t')).toEqual([65_000]);
  });

  test('binary requests with too many values are refused before they are decoded in full', async () => {
    const { token, client } = await start();
    const db = client(await token('app'));
    const blobs = (count: number) => Array(count).fill(new Uint8Array(0));
    const tx = await db.begin({ mode: 'readonly' });
    const refused = [
      () => db.query('SELECT ?', blobs(100_000)),
      () => db.live('SELECT ?', blobs(100_000)).next(),
      () => db.execute('SELECT ?', blobs(100_000)),
      () => db.txn([{ sql: 'SELECT ?', params: blobs(100_000) }]),
      () => tx.query('SELECT ?', blobs(100_000)),
    ];
    for (const send of refused) expect(await codeOf(send()), String(send)).toBe('ENTRY_TOO_LARGE');
    await db.query('SELECT ?32766', blobs(32_766));
    await db.txn([{ sql: 'INSERT INTO t (a) VALUES (?)', many: Array(50_000).fill(blobs(1)) }]);
  });
});

describe('retained state', () => {
  test('stored SQL has one share over HTTP and WebSocket, and ends with its token', async () => {
    const { admin, url, token, hrana } = await start();
    const held = watchPools();
    const [weak, other] = [await token('weak'), await token('other')];
    const store = { type: 'store_sql', sql_id: 1, sql: 'x'.repeat(400 * KIB) };
    const overHttp = async (key: string) =>
      (await (await ask(url, key, '/v2/pipeline', { requests: [store] })).json()).results[0].error
        ?.code ?? 'OK';
    const socket = await hrana(weak);
    expect([await overHttp(weak), await socket.send(store)]).toEqual(['OK', 'OK']);
    expect([await overHttp(weak), await socket.send({ ...store, sql_id: 2 })]).toEqual([
      'RATE_LIMITED',
      'RATE_LIMITED',
    ]);
    expect(await overHttp(other)).toBe('OK');
    await Promise.all([admin.tokens.revoke('weak'), admin.tokens.revoke('other')]);
    await expect.poll(held, PATIENT).toBe(0);
  });

  test('results that a token does not read count towards its share, until it is revoked', async () => {
    const { admin, token, post, open } = await start({
      maxReadBytes: 8 * MIB,
      maxClientBufferBytes: MIB,
    });
    const held = watchPools();
    const key = await token('weak');
    // Escapes make the response larger than any socket buffer.
    const large = {
      sql: `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 700) SELECT printf('%.10000c', char(1)) FROM n`,
    };
    const statuses: number[] = [];
    for (let i = 0; i < 10; i++) statuses.push(await open(key, '/v1/query', JSON.stringify(large)));
    expect(statuses).toEqual([...Array(9).fill(200), 429]);
    expect(await post(await token('other'), '/v1/query', ONE)).toBe('OK');
    await admin.tokens.revoke('weak');
    await expect.poll(held, PATIENT).toBe(0);
  });

  test('a cursor that is not read releases its snapshot when its token is revoked', async () => {
    const { admin, token, open } = await start({ maxOpenStreams: 1, pinIdleMs: 600_000 });
    const body = JSON.stringify({ batch: { steps: [{ stmt: { sql: ENDLESS } }] } });
    expect(await open(await token('weak'), '/v3/cursor', body)).toBe(200);
    const stream = async () => {
      for await (const _ of admin.stream('SELECT 1'));
    };
    expect(await codeOf(stream())).toBe('OVERLOADED');
    await admin.tokens.revoke('weak');
    await expect.poll(() => codeOf(stream()), PATIENT).toBe('OK');
  });

  test('live queries of one token leave memory for another', async () => {
    const { holder } = await secured('live bytes');
    const [weak, other] = [
      await holder('weak', { rights: ['read'] }, 1),
      await holder('other', { rights: ['read'] }, 1),
    ];
    async function follow(db: Client, n: number): Promise<void> {
      const live = db.live("SELECT printf('%*s', 1000000, ?) FROM json_each('[1, 2, 3, 4]')", [n]);
      await live.next();
      live.next().catch(() => {});
    }
    const codes: string[] = [];
    for (let n = 0; n < 9; n++) codes.push(await codeOf(follow(weak, n)));
    expect(codes).toEqual([...Array(8).fill('OK'), 'RATE_LIMITED']);
    await follow(other, 9);
  });

  test('reads that wait for a log index leave places for other clients', async () => {
    const { url, token, post } = await start({ maxPendingReads: 8 });
    const key = await token('weak');
    const waiting = Array.from({ length: 6 }, () =>
      post(key, '/v1/query', { ...ONE, minIndex: 1e9, timeoutMs: 60_000 }).catch(() => ''),
    );
    expect(await Promise.race(waiting)).toBe('RATE_LIMITED');
    expect((await ask(url, await token('other'), '/v1/query', ONE)).status).toBe(200);
  });
});

describe('the write lock', () => {
  const INSERT = 'INSERT INTO t (a) VALUES (1)';

  /** The idle timeout is ten minutes, so only the end of the token can release the lock. */
  async function lock(url: string, key: string): Promise<void> {
    const { id } = await (await ask(url, key, '/v1/transactions', { mode: 'immediate' })).json();
    expect((await ask(url, key, `/v1/transactions/${id}/execute`, { sql: INSERT })).status).toBe(
      200,
    );
  }

  test('is released when its token is revoked', async () => {
    const { url, admin, token } = await start();
    await lock(url, await token('job'));
    await admin.tokens.revoke('job');
    await admin.execute(INSERT);
    expect(await admin.queryColumn('SELECT count(*) FROM t')).toEqual([1]);
  });

  test('is released when its token expires', async () => {
    const { admin, holder, cluster } = await secured('expiry');
    const tx = await (await holder('job', { rights: ['write'], ttlMs: 2000 })).begin({
      mode: 'immediate',
    });
    await tx.execute('INSERT INTO t VALUES (1)');
    const { clock } = cluster.leader()!.process.platform;
    const since = clock.monotonicMs();
    await admin.execute('INSERT INTO t VALUES (2)');
    // In virtual time. The idle timeout is 5000 ms.
    expect(clock.monotonicMs() - since).toBeLessThan(4000);
  });

  test('is released when its JWT expires', async () => {
    const provider = new Provider();
    onTestFinished(() => provider.close());
    const { url, admin } = await start({}, { jwt: await provider.listen() });
    await lock(
      url,
      provider.issue({ quorlite: { rights: ['write'] }, exp: Date.now() / 1000 + 4 }),
    );
    await admin.execute(INSERT, [], { timeoutMs: 25_000 });
    expect(await admin.queryColumn('SELECT count(*) FROM t')).toEqual([1]);
  });

  test("a token's writes that wait for it stay in the token's queue, and leave capacity for others", async () => {
    const { admin, token, post } = await start();
    const held = watchPools();
    const key = await token('job');
    const tx = await admin.begin({ mode: 'immediate' });
    const body = {
      sql: 'INSERT INTO t (a) VALUES (?)',
      params: ['x'.repeat(500 * KIB)],
      timeoutMs: 60_000,
    };
    const writes: Promise<string>[] = [];
    while (writes.length < 6) {
      writes.push(post(key, '/v1/execute', body));
      await expect.poll(held, PATIENT).toBeGreaterThan(writes.length * 500 * KIB);
    }
    await token('other');
    await tx.rollback();
    expect(await Promise.all(writes)).toEqual(Array(6).fill('OK'));
  });
});
