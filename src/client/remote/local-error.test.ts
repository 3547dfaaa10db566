/** APIs that exist but throw are replaced, and other local exceptions fail the call without a retry. */
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { connectRqlite } from '../../features/compat/rqlite/client/connect.ts';
import { connect } from '../../runtime/connect.ts';
import { readText } from '../../runtime/local-files.ts';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import type { Client } from '../contract.ts';
import { findHashing, plainHashing } from './hashing.ts';
import type { ClientRuntime } from './runtime.ts';
import { connectSql } from './sql-client.ts';
import { webClock } from './web-clock.ts';
import { webRuntime } from './web-runtime.ts';

const token = 'a secret of sixteen characters';
const bug = new Error('not supported here');
let node: RunningNode;
const clients: Pick<Client, 'close'>[] = [];

function unsupported(): never {
  throw bug;
}

function closedLater<C extends Pick<Client, 'close'>>(client: C): C {
  clients.push(client);
  return client;
}

beforeAll(async () => {
  node = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    secretApi: token,
    log: 'silent',
  });
  await node.client.execute('CREATE TABLE t (a)');
});
afterEach(async () => {
  vi.unstubAllGlobals();
  vi.restoreAllMocks();
  await Promise.all(clients.splice(0).map((client) => client.close()));
});
afterAll(() => node.shutdown());

describe('an API that only throws', () => {
  test('setImmediate and MessageChannel are replaced by a timer', async () => {
    vi.stubGlobal('setImmediate', unsupported);
    vi.stubGlobal('MessageChannel', unsupported);
    const { soon } = webClock().timers;
    const order: number[] = [];
    soon(() => order.push(1));
    soon(() => order.push(2));
    vi.unstubAllGlobals();
    await new Promise<void>((resolve) => soon(resolve));
    expect(order).toEqual([1, 2]);
  });

  test('WebSocket is replaced by HTTP', async () => {
    const db = closedLater(connect(node.url, { token, webSocket: unsupported as never }));
    expect(await db.queryValue('SELECT 7')).toBe(7);
  });

  test('WebSocket fails the call if the token may not be sent over HTTP', async () => {
    vi.stubGlobal('fetch', unsupported);
    const db = closedLater(
      connect('http://db.invalid', { token, webSocket: unsupported as never }),
    );
    await expect(db.query('SELECT 7')).rejects.toMatchObject({ code: 'CORRUPT', cause: bug });
  });

  test('WebCrypto is replaced by JavaScript', async () => {
    vi.spyOn(crypto.subtle, 'importKey').mockImplementation(unsupported);
    const bytes = Uint8Array.of(1, 2, 3);
    const derived = await (await findHashing()).pbkdf2(bytes, bytes, 2);
    expect(derived).toEqual(await plainHashing.pbkdf2(bytes, bytes, 2));
  });

  test('getBuiltinModule counts as no file system', () => {
    vi.spyOn(process, 'getBuiltinModule').mockImplementation(unsupported);
    expect(() => readText('a.sql')).toThrow(expect.objectContaining({ code: 'NOT_SUPPORTED' }));
  });
});

describe('an exception of the runtime', () => {
  const LOCAL = { code: 'CORRUPT', retryable: false, cause: bug };

  /** A client whose runtime throws in the part that `broken.part` names. */
  function breakable(part: string) {
    const broken = { part, thrown: 0 };
    const check = (name: string): void => {
      if (broken.part !== name) return;
      broken.thrown++;
      unsupported();
    };
    const real = webRuntime({ webSocket: WebSocket });
    const runtime: ClientRuntime = {
      ...real,
      timers: {
        ...real.timers,
        soon(callback) {
          check('soon');
          real.timers.soon(callback);
        },
      },
      async findHashing() {
        check('hashing');
        return findHashing();
      },
      dial(url, events) {
        check('dial');
        const link = real.dial(url, events);
        return {
          bufferedBytes: 0,
          close: (reason) => link.close(reason),
          send(bytes) {
            check('send');
            link.send(bytes);
          },
        };
      },
    };
    return { broken, db: closedLater(connect(node.url, { token, runtime })) };
  }

  test.each(['dial', 'send', 'hashing', 'soon'])('in %s fails the first call', async (part) => {
    const { broken, db } = breakable(part);
    await expect(db.query('SELECT 7')).rejects.toMatchObject({ ...LOCAL, outcome: 'not-applied' });
    expect(broken.thrown).toBe(1);
    await expect(db.execute('INSERT INTO t VALUES (1)')).rejects.toMatchObject({ code: 'CORRUPT' });
    broken.part = '';
    expect(await db.queryValue('SELECT count(*) FROM t WHERE a = 1')).toBe(0);
  });

  test.each(['send', 'soon'])(
    'in %s leaves a write on an open connection in doubt',
    async (part) => {
      const { broken, db } = breakable('');
      await db.execute('INSERT INTO t VALUES (2)');
      broken.part = part;
      const failure = { code: 'CORRUPT', retryable: false, outcome: 'unknown' };
      await expect(db.execute('INSERT INTO t VALUES (2)')).rejects.toMatchObject(failure);
      expect(broken.thrown).toBe(1);
      broken.part = '';
      expect((await db.execute('INSERT INTO t VALUES (2)')).rowsAffected).toBe(1);
    },
  );

  test('ends a live query and a leader election', async () => {
    const { broken, db } = breakable('');
    await db.execute('INSERT INTO t VALUES (3)');
    broken.part = 'send';
    await expect(db.lead('job', async () => {})).rejects.toMatchObject({ code: 'CORRUPT' });
    await expect(db.live('SELECT a FROM t').next()).rejects.toMatchObject(LOCAL);
  });
});

describe.each<
  [
    string,
    (fetch: typeof globalThis.fetch, secret?: string) => Pick<Client, 'queryValue' | 'close'>,
  ]
>([
  ['connectSql', (fetch, secret = token) => connectSql(node.url, { token: secret, fetch })],
  [
    'connect over HTTP',
    (fetch, secret = token) =>
      connect(node.url, {
        token: secret,
        webSocket: false,
        fetch,
      }),
  ],
  [
    'the rqlite client',
    (fetch) => connectRqlite(node.url.replace('http', 'rqlite'), { token, fetch }),
  ],
])('fetch in %s', (name, open) => {
  test.each([
    ['a synchronous exception', unsupported],
    ['a programming error', () => Promise.reject(new TypeError('send is not a function'))],
    [
      'a denied permission',
      () => Promise.reject(Object.assign(new Error('no'), { name: 'NotCapable' })),
    ],
  ])('%s is not retried', async (_, fail) => {
    const fetch = vi.fn(fail);
    const failure = { code: 'CORRUPT', retryable: false, outcome: 'not-applied' };
    await expect(closedLater(open(fetch)).queryValue('SELECT 7')).rejects.toMatchObject(failure);
    expect(fetch).toHaveBeenCalledOnce();
  });

  test('a network error is retried', async () => {
    const failsOnce = vi.fn(fetch).mockRejectedValueOnce(new Error('Network connection lost.'));
    expect(await closedLater(open(failsOnce)).queryValue('SELECT 7')).toBe(7);
  });

  if (name === 'the rqlite client') return;
  test('a token that no header can carry is neither retried nor shown', async () => {
    const db = closedLater(open(fetch, 'hidden\nsecret'));
    const error = await db.queryValue('SELECT 7').catch((thrown) => thrown);
    expect(error).toMatchObject({ code: 'BAD_REQUEST', retryable: false });
    expect(JSON.stringify(error) + error.cause).not.toContain('hidden');
  });
});
