/** `connectSql` against a real node: when it uses a short key, and when it may replace a refused one. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { startNode } from '../../runtime/node/start-node.ts';
import type { RunningNode } from '../../runtime/servers/running-node.ts';
import { dateOfShortKey, SHORT_KEY_RETRY_MS, shortKey } from '../../wire/short-key.ts';
import { connectSql, type SqlClient } from './sql-client.ts';

type Network = (send: () => Promise<Response>, attempt: number) => Promise<Response>;

const token = 'a secret of sixteen characters';
const INSERT = 'INSERT INTO t VALUES (?)';
const IN_DOUBT = { code: 'KEY_REFUSED', outcome: 'unknown', retryable: false };
let node: RunningNode;
/** The key of each attempt. */
let keys: string[];

beforeAll(async () => {
  node = await startNode({
    storage: 'memory',
    listen: '127.0.0.1:0',
    secretApi: token,
    log: 'silent',
  });
  await node.client.execute('CREATE TABLE t (v)');
});
beforeEach(async () => {
  keys = [];
  await node.client.execute('DELETE FROM t');
});
afterEach(() => vi.restoreAllMocks());
afterAll(() => node.shutdown());

function clientOn(network: Network = (send) => send()): SqlClient {
  return connectSql(node.url, {
    token,
    fetch(url, init) {
      const key = new Headers(init!.headers).get('idempotency-key');
      const send = (): Promise<Response> => fetch(url, init);
      return key === null ? send() : network(send, keys.push(key));
    },
  });
}

function losingResponse(lost: number): Network {
  return async (send, attempt) => {
    const response = await send();
    if (attempt === lost) throw new TypeError('fetch failed');
    return response;
  };
}

function kinds(): string[] {
  return keys.map((key) => (dateOfShortKey(key) === null ? 'ordinary' : 'short'));
}

function rows(): Promise<unknown> {
  return node.client.queryValue('SELECT count(*) FROM t');
}

test('a database with the preset untrusted takes more writes than it has keys', {
  timeout: 120_000,
}, async () => {
  await node.client.databases.create('team', { limits: { preset: 'untrusted' } });
  const team = node.client.database('team');
  await team.execute('CREATE TABLE t (v)');
  const members = Array.from({ length: 12 }, async (_, member) => {
    const { token } = await node.client.tokens.create(`member${member}`, {
      rights: ['edit'],
      databases: ['team'],
    });
    const db = connectSql(`${node.url}/databases/team`, { token });
    for (let n = 0; n < 100; n++) await db.execute(INSERT, [n]);
  });
  await Promise.all(members);
  expect(await team.queryValue('SELECT count(*) FROM t')).toBe(1200);
});

test('a retry repeats the short key, and is applied once', async () => {
  await clientOn(losingResponse(1)).execute(INSERT, [1]);
  expect(kinds()).toEqual(['short', 'short']);
  expect(await rows()).toBe(1);
});

test('a long timeout or a large body gets an ordinary key', async () => {
  const db = clientOn();
  await db.execute(INSERT, [1], { timeoutMs: SHORT_KEY_RETRY_MS });
  await db.execute(INSERT, [1], { timeoutMs: SHORT_KEY_RETRY_MS + 1 });
  await db.execute(INSERT, ['x'.repeat(120_000)]);
  expect(kinds()).toEqual(['short', 'ordinary', 'ordinary']);
});

describe('a refused short key', () => {
  /** The horizon is at least this date. */
  let horizon: number;

  // A full budget raises the horizon without a wait.
  beforeAll(async () => {
    await node.client.settings.set({ shortKeyBytes: 65_536 });
    horizon = Date.now();
    for (let n = 0; ; n++) {
      const response = await fetch(`${node.url}/v1/execute`, {
        method: 'POST',
        headers: {
          authorization: `Bearer ${token}`,
          'content-type': 'application/json',
          'idempotency-key': shortKey(horizon, String(n)),
        },
        body: JSON.stringify({ sql: 'DELETE FROM t' }),
      });
      const body = await response.json();
      if (!response.ok) return void expect(body).toMatchObject({ code: 'KEY_REFUSED' });
    }
  });
  beforeEach(() => void vi.spyOn(Date, 'now').mockReturnValue(horizon));

  test('is replaced by an ordinary key, which the retries keep', async () => {
    await clientOn(losingResponse(2)).execute(INSERT, [1]);
    expect(kinds()).toEqual(['short', 'ordinary', 'ordinary']);
    expect(await rows()).toBe(1);
  });

  test('is not replaced after an attempt without a response', async () => {
    await expect(clientOn(losingResponse(1)).execute(INSERT, [1])).rejects.toMatchObject(IN_DOUBT);
    expect(keys).toEqual([keys[0], keys[0]]);
  });

  test('is not replaced if the node reports an unknown outcome', async () => {
    const db = clientOn(async (send) => {
      const response = await send();
      const body = (await response.text()).replace('not-applied', 'unknown');
      return new Response(body, response);
    });
    await expect(db.execute(INSERT, [1])).rejects.toMatchObject(IN_DOUBT);
    expect(kinds()).toEqual(['short']);
  });

  test.each<[string, { now(): number }]>([
    ['date', Date],
    ['monotonic clock', performance],
  ])('is not replaced a minute later by the %s', async (_, clock) => {
    const db = clientOn(async (send) => {
      const response = await send();
      const body = await response.text();
      const later = clock.now() + SHORT_KEY_RETRY_MS;
      vi.spyOn(clock, 'now').mockReturnValue(later);
      return new Response(body, response);
    });
    await expect(db.execute(INSERT, [1], { timeoutMs: 30_000 })).rejects.toMatchObject(IN_DOUBT);
    expect(kinds()).toEqual(['short']);
  });
});
