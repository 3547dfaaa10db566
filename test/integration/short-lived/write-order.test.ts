/** Writes that are separate HTTP requests take effect in call order, whatever happens to their requests. */
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connectSql } from '../../../src/client/remote/sql-client.ts';
import { connect } from '../../../src/exports/client.ts';
import { d1 } from '../../../src/exports/d1.ts';
import { connectRqlite } from '../../../src/features/compat/rqlite/client/connect.ts';
import { SECRET } from '../../support/access.ts';
import type { Interference } from '../../support/mock-binding.ts';
import { endOf, INSERT, type ServedNode, servedNode } from './served-node.ts';

const NUMBERS = [1, 2, 3, 4, 5, 6];
const OWN_URL = 'http://localhost';

/** The request never reaches the node. */
function loseRequest(): never {
  const cause = { code: 'ECONNREFUSED' };
  throw Object.assign(new Error('Network connection lost.', { cause }), { retryable: true });
}

async function delay(forward: () => Promise<Response>): Promise<Response> {
  await sleep(30);
  return forward();
}

/** A `fetch` to the node. Each of `next` handles one of the next requests that have an INSERT. */
function fetchOf({ node }: ServedNode, next: Interference[]): typeof fetch {
  return async (url, init) => {
    const forward = async (): Promise<Response> => node.fetch(new Request(String(url), init));
    const isWrite = (await new Response(init?.body).text()).includes('INSERT');
    return (isWrite && next.shift()?.(forward)) || forward();
  };
}

type Insert = (value: number) => Promise<unknown>;

function closed<T extends { close(): Promise<void> }>(client: T): T {
  onTestFinished(() => client.close());
  return client;
}

const CLIENTS: { readonly [name: string]: (served: ServedNode, send: typeof fetch) => Insert } = {
  connectSql(_, fetch) {
    const db = connectSql(OWN_URL, { token: SECRET, fetch });
    return (value) => db.execute(INSERT, [value]);
  },
  'd1(binding)'(_, fetch) {
    const stub = {
      fetch: (url: unknown, init?: RequestInit) =>
        fetch(`${OWN_URL}/v1/stream`, init ?? (url as never)),
    };
    const DB = d1(() => stub, { token: SECRET });
    return (value) => DB.prepare(INSERT).bind(value).run();
  },
  'd1(connectSql)'(_, fetch) {
    const DB = d1(connectSql(OWN_URL, { token: SECRET, fetch }));
    return (value) => DB.prepare(INSERT).bind(value).run();
  },
  'connect over HTTP'(_, fetch) {
    const db = closed(
      connect(OWN_URL, { token: SECRET, fetch, webSocket: false, followLeader: false }),
    );
    return (value) => db.execute(INSERT, [value]);
  },
  'the rqlite client'(_, fetch) {
    const db = closed(
      connectRqlite('rqlite://localhost', { token: SECRET, fetch, followLeader: false }),
    );
    return (value) => db.execute(INSERT, [value]);
  },
};

describe.each(Object.keys(CLIENTS))('%s', (name) => {
  test('keeps the order of writes whose requests are delayed or lost', async () => {
    const served = await servedNode();
    const next: Interference[] = [];
    const insert = CLIENTS[name]!(served, fetchOf(served, next));
    const expected: number[] = [];
    for (const faults of [[delay], [loseRequest], [delay, loseRequest, delay, loseRequest]]) {
      next.push(...faults);
      const writes: Promise<unknown>[] = [];
      for (const value of NUMBERS) {
        writes.push(insert(value));
        // Some writes start in a later tick.
        if (value % 2 === 0) await sleep(1);
      }
      await Promise.all(writes);
      expected.push(...NUMBERS);
      expect(await served.values()).toEqual(expected);
    }
  });
});

test.each(['connectSql', 'd1(binding)', 'd1(connectSql)'])(
  '%s sends concurrent writes once each, without waiting for a response',
  async (name) => {
    const served = await servedNode();
    const arrived: (() => void)[] = [];
    // The node gets them only when all have been sent, and in reverse order.
    async function gather(forward: () => Promise<Response>): Promise<Response> {
      await new Promise<void>((resolve) => {
        if (arrived.unshift(resolve) === NUMBERS.length) for (const release of arrived) release();
      });
      return forward();
    }
    const next: Interference[] = [...NUMBERS.map(() => gather), loseRequest];
    await Promise.all(NUMBERS.map(CLIENTS[name]!(served, fetchOf(served, next))));
    expect(await served.values()).toEqual(NUMBERS);
    expect(next).toEqual([loseRequest]);
  },
);

describe('connectSql', () => {
  test('orders all kinds of writes, and continues after those that fail', async () => {
    const served = await servedNode();
    const db = connectSql(OWN_URL, { token: SECRET, fetch: fetchOf(served, [loseRequest]) });
    const abort = new AbortController();
    const writes = [
      db.execute('INSERT INTO t SELECT 1 WHERE ? NOTNULL', [new Date()]),
      db.execute(INSERT, ['aborted'], { signal: abort.signal }),
      db.batch('INSERT INTO t VALUES (2)'),
      db.execute('INSERT INTO missing VALUES (0)'),
      db.txn([{ sql: INSERT, params: [3] }]),
      db.execute(INSERT, ['invalid'], { slow: 'yes' as never }),
      db.execute(INSERT, [4]),
    ];
    abort.abort();
    const ends = await Promise.all(writes.map(endOf));
    expect(ends.filter((end) => end !== 'OK')).toEqual([
      'ABORTED not-applied',
      'SQL_ERROR not-applied',
      'BAD_REQUEST not-applied',
    ]);
    expect(await served.values()).toEqual([1, 2, 3, 4]);
  });

  test('keeps the order around a long write', async () => {
    const served = await servedNode();
    await served.admin.settings.set({ hardSteps: 100_000 });
    const db = connectSql(OWN_URL, { token: SECRET, fetch: fetchOf(served, []) });
    const long = 'INSERT INTO t SELECT ? + 0 * count(*) FROM generate_series(1, 500000)';
    await Promise.all(NUMBERS.map((value) => db.execute(value % 3 === 1 ? long : INSERT, [value])));
    expect(await served.values()).toEqual(NUMBERS);
  });

  test('sends writes serially to a node that refuses predecessors', async () => {
    const served = await servedNode();
    const send = fetchOf(served, [loseRequest]);
    let refused = 0;
    const db = connectSql(OWN_URL, {
      token: SECRET,
      fetch(url, init) {
        const body = String(init?.body).replace('"predecessor"', () => `"unknown${++refused}"`);
        return send(url, init?.body ? { ...init, body } : init);
      },
    });
    await Promise.all(NUMBERS.map((value) => db.execute(INSERT, [value])));
    expect(await served.values()).toEqual(NUMBERS);
    expect(refused).toBeLessThanOrEqual(2 * NUMBERS.length);
  });
});

test('the cluster refuses a write whose predecessor has not run, and records nothing', async () => {
  const { node, values } = await servedNode();
  async function post(key: string | null, value: number, predecessor?: string): Promise<unknown> {
    const headers = {
      authorization: `Bearer ${SECRET}`,
      'content-type': 'application/json',
      ...(key && { 'idempotency-key': key }),
    };
    const body = JSON.stringify({ sql: INSERT, params: [value], predecessor });
    return (
      await node.fetch(new Request(`${OWN_URL}/v1/execute`, { method: 'POST', headers, body }))
    ).json();
  }
  expect(await post('b', 2, 'a')).toMatchObject({
    sqliteCode: 'QUORLITE_OUT_OF_ORDER',
    outcome: 'not-applied',
  });
  await post('a', 1);
  await post('b', 2, 'a');
  await post('b', 2);
  expect(await post(null, 3, 'b')).toMatchObject({ code: 'BAD_REQUEST' });
  expect(await values()).toEqual([1, 2]);
});

test.each(['binding', 'client'])('d1(%s) orders calls that need several requests', async (form) => {
  const { binding, values } = await servedNode();
  const options = { doubleQuotedStrings: true, dialect: 'quorlite' } as const;
  for (const given of [{}, options]) {
    const DB =
      form === 'client' ? d1(binding.connect(), given) : d1(binding, { ...given, token: SECRET });
    await DB.exec('DELETE FROM t');
    const calls = [
      () => DB.prepare('WITH one AS (SELECT 1) INSERT INTO t SELECT * FROM one').run(),
      () => DB.prepare('INSERT INTO t VALUES (2)').run(),
      () => DB.exec('INSERT INTO t VALUES (3)\nINSERT INTO t VALUES (4)'),
      () => DB.prepare('INSERT INTO t SELECT 5 WHERE length(?)').bind('x'.repeat(300_000)).run(),
      () =>
        DB.prepare(`INSERT INTO t SELECT 6 WHERE ${given === options ? '"a"' : "'a'"} = 'a'`).run(),
      () => DB.prepare('INSERT INTO t VALUES (7)').run(),
    ];
    const pending: Promise<unknown>[] = [];
    for (const call of calls) {
      pending.push(call());
      await Promise.resolve();
      await Promise.resolve();
    }
    await Promise.all(pending);
    expect(await values()).toEqual([...NUMBERS, 7]);
  }
});
