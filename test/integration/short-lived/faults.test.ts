/** A short-lived client applies a write at most once, and reports its outcome truthfully, whatever happens to its requests. */
import { afterEach, describe, expect, test, vi } from 'vitest';
import { QuorliteError } from '../../../src/util/error.ts';
import { problemResponse } from '../../../src/wire/problem.ts';
import * as StreamFrame from '../../../src/wire/stream/frames.ts';
import { SINGLE_CALL_MEDIA_TYPE } from '../../../src/wire/stream/single-call.ts';
import { all, SECRET } from '../../support/access.ts';
import { type Interference, loseResponse, type MockBinding } from '../../support/mock-binding.ts';
import { endOf, INSERT, recordMinIndexes, type ServedNode, servedNode } from './served-node.ts';

afterEach(() => void vi.restoreAllMocks());

/** The node runs the call, and the client gets another response. */
function replacing(replace: (body: ArrayBuffer, response: Response) => Response): Interference {
  return async (forward) => {
    const response = await forward();
    return replace(await response.arrayBuffer(), response);
  };
}

/** Holds the next request back until the returned function is called. */
function delayNext(binding: MockBinding): () => void {
  let release!: () => void;
  const released = new Promise<void>((resolve) => (release = resolve));
  binding.next.push((forward) => released.then(forward));
  return release;
}

test('a write whose response is lost in any way is applied once, and returns its result', async () => {
  const { binding, values } = await servedNode();
  const losses: Interference[] = [
    loseResponse,
    replacing(() => new Response('bad gateway', { status: 502 })),
    replacing(() => new Response('a page')),
    replacing((body, response) => new Response(body.slice(0, -3), response)),
    replacing(() => {
      throw new Error('a bug in a subclass');
    }),
    replacing(() => {
      throw Object.assign(new Error('too busy'), { overloaded: true });
    }),
  ];
  for (const [a, loss] of losses.entries()) {
    binding.next.push(loss, loss);
    expect((await binding.connect().execute(`${INSERT} RETURNING a`, [a])).rows).toEqual([{ a }]);
  }
  expect(await values()).toEqual([...losses.keys()]);
  expect(binding.counts).toEqual({ single: 3 * losses.length, connected: 0 });
});

test('a write in doubt is repeated after a request that did not arrive in time', async () => {
  const { binding, values } = await servedNode();
  const late = new QuorliteError('BAD_REQUEST', 'late');
  binding.next.push(loseResponse, () => problemResponse(late, { status: 408 }));
  await binding.connect().execute(INSERT, [1]);
  expect(await values()).toEqual([1]);
});

describe.each<[string, Interference]>([
  ['a subclass', () => new Response('no', { status: 403 })],
  ['the node', () => problemResponse(new QuorliteError('BAD_REQUEST', 'unknown content type'))],
])('after a refusal by %s', (_, refuse) => {
  test('calls continue on a connection, except a write in doubt', async () => {
    const { binding, values } = await servedNode();
    binding.next.push(loseResponse, refuse);
    expect(await endOf(binding.connect().execute(INSERT, [1]))).toMatch(/ unknown$/);
    expect(binding.counts.connected).toBe(0);
    const db = binding.connect();
    binding.next.push(refuse);
    await Promise.all([2, 3].map((a) => db.execute(INSERT, [a])));
    binding.next.push(loseResponse, refuse);
    expect(await binding.connect().queryValue('SELECT count(*) FROM t')).toBe(3);
    expect(await values()).toEqual([1, 2, 3]);
    expect(binding.counts.single).toBe(5);
  });
});

describe('a refused key', () => {
  /** Writes until the budget of short keys is full, and one write has used a session. */
  async function fullNode(): Promise<ServedNode & { written: number }> {
    const served = await servedNode();
    await served.admin.settings.set({ shortKeyBytes: 16 * 1024 });
    const { binding } = served;
    let written = 0;
    while (binding.counts.connected === 0) await binding.connect().execute(INSERT, [written++]);
    return { ...served, written };
  }

  test('moves the write to a session, unless it is in doubt', async () => {
    const { binding, values, written } = await fullNode();
    binding.next.push(loseResponse);
    expect(await endOf(binding.connect().execute(INSERT, [0]))).toBe('KEY_REFUSED unknown');
    expect(await values()).toEqual([...Array(written).keys()]);
  });

  test('leaves it in doubt if the node has resent it, or after a minute', async () => {
    const { binding, values, written } = await fullNode();
    binding.next.push(() =>
      problemResponse(new QuorliteError('KEY_REFUSED', 'resent', { outcome: 'unknown' })),
    );
    expect(await endOf(binding.connect().execute(INSERT, [0]))).toBe('KEY_REFUSED unknown');
    // The first reading is the start of the call.
    vi.spyOn(performance, 'now').mockReturnValueOnce(performance.now() - 60_000);
    expect(await endOf(binding.connect().execute(INSERT, [0]))).toBe('KEY_REFUSED unknown');
    expect(await values()).toHaveLength(written);
  });
});

test('a wrong clock does not double a write', async () => {
  const { binding, values } = await servedNode();
  for (const days of [-400, 400]) {
    binding.next.push(loseResponse);
    vi.spyOn(Date, 'now').mockReturnValueOnce(Date.now() + days * 86_400_000);
    await binding.connect().execute(INSERT, [days]);
  }
  expect(await values()).toEqual([-400, 400]);
});

test('an observer reads in one request, and writes in a session', async () => {
  const { node } = await servedNode();
  const { binding, values } = await servedNode({ observe: [node.url], token: SECRET });
  const db = binding.connect();
  expect(await db.query('SELECT * FROM t')).toEqual([]);
  expect(binding.counts).toEqual({ single: 1, connected: 0 });
  await db.execute(INSERT, [1]);
  expect(binding.counts.connected).toBeGreaterThan(0);
  expect(await values()).toEqual([1]);
});

test('a refusal that records no key does not rule out a delayed attempt', async () => {
  const { binding, admin } = await servedNode();
  await admin.databases.create('shop');
  await admin.databases.setReadOnly('shop', true);
  const shop = binding.connect().database('shop');
  expect(await endOf(shop.execute('CREATE TABLE t (a)'))).toBe('READ_ONLY not-applied');
  binding.next.push(() => new Response('gateway timeout', { status: 504 }));
  expect(await endOf(shop.execute('CREATE TABLE t (a)'))).toBe('READ_ONLY unknown');
});

test('a write in doubt is not repeated with the token of someone else', async () => {
  const { binding, admin, values } = await servedNode();
  const { token } = await admin.tokens.create('first', { rights: ['write'] });
  binding.next.push(loseResponse, (forward) => admin.tokens.revoke('first').then(forward));
  const db = binding.connect({ token: ({ refused }) => (refused ? SECRET : token) });
  expect(await endOf(db.execute(INSERT, [1]))).toBe('FORBIDDEN unknown');
  expect(await values()).toEqual([1]);
});

test('later writes and transactions wait for the write in flight, and reads do not', async () => {
  const { binding, values } = await servedNode();
  const db = binding.connect();
  const release = delayNext(binding);
  const params = [2];
  const writes = [
    db.execute(INSERT, [1]),
    db.execute(INSERT, params),
    db.transaction((tx) => tx.execute(INSERT, [3]), { mode: 'immediate' }),
  ];
  params[0] = 0;
  expect(await endOf(db.execute(INSERT, [0], { timeoutMs: 50 }))).toBe('TIMEOUT not-applied');
  expect(await db.query('SELECT * FROM t')).toEqual([]);
  release();
  await Promise.all(writes);
  expect(await values()).toEqual([1, 2, 3]);
});

test('a timeout, a signal and close leave only the write in flight unknown', async () => {
  const { binding } = await servedNode();
  const db = binding.connect();
  const controller = new AbortController();
  const { signal } = controller;
  for (let i = 0; i < 3; i++) delayNext(binding);
  expect(await endOf(db.execute(INSERT, [1], { timeoutMs: 20 }))).toBe('TIMEOUT unknown');
  const ends = [{ signal }, { signal }, {}, {}].map((options) =>
    endOf(db.execute(INSERT, [1], options)),
  );
  controller.abort();
  await db.close();
  expect(await Promise.all(ends)).toEqual([
    'ABORTED unknown',
    'ABORTED not-applied',
    'SHUTTING_DOWN unknown',
    'SHUTTING_DOWN not-applied',
  ]);
  expect(await endOf(db.query('SELECT 1'))).toBe('SHUTTING_DOWN not-applied');
  expect(binding.counts).toEqual({ single: 3, connected: 0 });
});

test('a slow call gets a streamed response, which an abort closes', async () => {
  const { binding, admin, values } = await servedNode();
  const lock = await admin.begin({ mode: 'immediate' });
  const bodies: Promise<string>[] = [];
  const watch: Interference = async (forward) => {
    const response = await forward();
    const { readable, writable } = new TransformStream();
    bodies.push(
      response.body!.pipeTo(writable).then(
        () => 'complete',
        () => 'closed',
      ),
    );
    return new Response(readable, response);
  };
  binding.next.push(watch, watch);
  const controller = new AbortController();
  const { signal } = controller;
  const end = endOf(binding.connect().execute('DELETE FROM t WHERE 0', [], { signal }));
  const patient = binding.connect().execute(INSERT, [1]);
  await expect.poll(() => bodies.length).toBe(2);
  controller.abort();
  expect(await end).toBe('ABORTED unknown');
  expect(await Promise.race(bodies)).toBe('closed');
  await lock.rollback();
  await patient;
  expect(await values()).toEqual([1]);
});

test('a session read waits for the writes of its client, also on a connection', async () => {
  const served = await servedNode();
  const db = served.binding.connect();
  const { index } = await db.execute(INSERT, [1]);
  const asked = recordMinIndexes(served);
  await db.query('SELECT 1', [], { consistency: 'session' });
  await all(db.stream('SELECT 1', [], { consistency: 'session' }));
  expect(asked).toEqual([index, index]);
});

test('a report of a long write restarts the timeouts that wait for one', async () => {
  const { binding } = await servedNode();
  const { readable, writable } = new TransformStream<Uint8Array>();
  binding.next.push(
    () => new Response(readable, { headers: { 'content-type': SINGLE_CALL_MEDIA_TYPE } }),
  );
  const writer = writable.getWriter();
  const db = binding.connect();
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  try {
    const ends = [{}, {}, { timeoutMs: 10_000 }].map((options) =>
      endOf(db.execute(INSERT, [1], options)),
    );
    for (let i = 0; i < 3; i++) {
      await writer.write(Uint8Array.of(StreamFrame.waiting, 0, 0, 0, 0, 0));
      await vi.advanceTimersByTimeAsync(6_000);
    }
    await db.close();
    expect(await Promise.all(ends)).toEqual([
      'SHUTTING_DOWN unknown',
      'SHUTTING_DOWN not-applied',
      'TIMEOUT not-applied',
    ]);
  } finally {
    vi.useRealTimers();
  }
});

test('a client does not continue in a database that has replaced its own', async () => {
  const [{ binding }, other] = [await servedNode(), await servedNode()];
  const db = binding.connect();
  await db.query('SELECT 1');
  binding.node = other.node;
  expect(await endOf(db.execute(INSERT, [1]))).toBe('CLUSTER_MISMATCH not-applied');
  expect(await other.values()).toEqual([]);
});
