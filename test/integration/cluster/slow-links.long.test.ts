/** Remote clients on slow links, with real sockets. The tests count bytes and connections, not time. */
import { randomBytes } from 'node:crypto';
import { buffer } from 'node:stream/consumers';
import { describe, expect, type TestContext, test } from 'vitest';
import { connect, startNode } from '../../../src/exports/index.ts';
import { eventually, freePorts } from '../../support/process-cluster.ts';
import { startProxy } from '../../support/proxies.ts';
import { SlowLink } from '../../support/slow-link.mjs';

const SLOW = { bitsPerSecond: 4e6, rttMs: 40 };
/** It takes three seconds on the slow link. */
const BLOB = randomBytes(1_500_000);
const INSERT = 'INSERT INTO t VALUES (?)';
/** Behaves like the default timeout, and is shorter than the transfer. */
const RESTARTING = { timeoutMs: 2500, waitForLongWrites: true };
const PATIENT = { timeout: 90_000 };

async function proxyOf(t: TestContext, url: string): Promise<string> {
  return (await startProxy([url], [], undefined, t)).url;
}

const ROUTES = {
  direct: { isNodeFar: true, urlOf: async (_t: TestContext, _: SlowLink, url: string) => url },
  'before a proxy': {
    isNodeFar: false,
    urlOf: async (t: TestContext, link: SlowLink, url: string) => link.relay(await proxyOf(t, url)),
  },
  'after a proxy': {
    isNodeFar: true,
    urlOf: (t: TestContext, _: SlowLink, url: string) => proxyOf(t, url),
  },
};

async function open(t: TestContext, route = ROUTES.direct, profile: object = SLOW, options = {}) {
  const [port] = await freePorts(1);
  const link = new SlowLink(profile);
  const url = `http://127.0.0.1:${port}`;
  // Otherwise a client or proxy would learn an address that avoids the link.
  const advertise = route.isNodeFar ? await link.relay(url) : url;
  const node = await startNode({
    storage: 'memory',
    listen: `127.0.0.1:${port}`,
    advertise,
    log: 'silent',
    // On a busy machine, a thread takes longer to start than the short timeouts of these tests.
    limits: { readerThreads: 0 },
  });
  await node.client.execute('CREATE TABLE t (b)');
  const db = connect(await route.urlOf(t, link, advertise), { followLeader: false, ...options });
  t.onTestFinished(async () => {
    await db.close();
    await link.close();
    await node.shutdown();
  });
  await db.execute('DELETE FROM t');
  const isStored = async (options = {}) => {
    const { b } = await db.queryOne<{ b: Uint8Array }>('SELECT b FROM t', [], options);
    return BLOB.equals(b);
  };
  return { db, link, node, advertise, isStored };
}

// The tests that only wait for their links run concurrently. Those that keep this process busy would delay them.
describe.concurrent.each(Object.entries(ROUTES))('a slow link %s', PATIENT, (_, route) => {
  test('large calls outlast their timeout, are sent once, and let small calls pass', async (t) => {
    const { db, link, isStored } = await open(t, route);
    const write = db.execute(INSERT, [BLOB], RESTARTING);
    await eventually(() => link.bytesUp > 100_000);
    expect(await db.query('SELECT count(*) AS n FROM t')).toEqual([{ n: 0 }]);
    await write;
    const read = isStored(RESTARTING);
    await eventually(() => link.bytesDown > 200_000);
    expect(await Promise.race([read, db.query('SELECT 1 AS n')])).toEqual([{ n: 1 }]);
    expect(await read).toBe(true);
    expect(link.bytesUp + link.bytesDown).toBeGreaterThan(2 * BLOB.length);
    expect(link.bytesUp + link.bytesDown).toBeLessThan(2.2 * BLOB.length);
  });

  test.for([true, false])('an export resumes after a cut; WebSocket: %s', async (webSocket, t) => {
    const options = webSocket ? {} : { webSocket };
    const { db, link, node } = await open(t, route, { ...SLOW, bitsPerSecond: 16e6 }, options);
    await node.client.execute(INSERT, [BLOB]);
    const expected = await buffer(node.client.export());
    const chunks: Uint8Array[] = [];
    for await (const chunk of db.export()) {
      if (chunks.push(chunk) !== 8) continue;
      link.cut();
      await node.client.execute('DELETE FROM t');
    }
    expect(Buffer.concat(chunks).equals(expected)).toBe(true);
  });

  test('a write and a read resume after a cut', async (t) => {
    const { db, link, isStored } = await open(t, route, { ...SLOW, bitsPerSecond: 8e6 });
    void eventually(() => link.bytesUp > 0.6 * BLOB.length).then(() => link.cut());
    await db.execute(INSERT, [BLOB]);
    void eventually(() => link.bytesDown > 0.6 * BLOB.length).then(() => link.cut());
    expect(await isStored()).toBe(true);
    expect(link.cuts).toBe(2);
    expect(Math.max(link.bytesUp, link.bytesDown)).toBeLessThan(1.5 * BLOB.length);
  });
});

describe.concurrent('timeouts', PATIENT, () => {
  describe('a proxy far from its node', () => {
    test('a timeout names the link between them', async (t) => {
      const { db } = await open(t, ROUTES['after a proxy'], { bitsPerSecond: 1e6, rttMs: 600 });
      await expect(db.execute(INSERT, [BLOB], { timeoutMs: 4000 })).rejects.toMatchObject({
        code: 'TIMEOUT',
        message: expect.stringMatching(/slow link \(.*\d{3} ms per round trip/),
      });
    });

    test('a login may exceed connectMs, and a cut does not take the node out of use', async (t) => {
      const { advertise, link } = await open(t, ROUTES.direct, {});
      link.set({ rttMs: 800 });
      const proxy = await startProxy([advertise], [], undefined, t);
      // The challenge takes three round trips.
      const db = connect(proxy.url, { limits: { connectMs: 2350 }, timeoutMs: 30_000 });
      t.onTestFinished(() => db.close());
      await db.query('SELECT 1');
      const { bytesUp } = link;
      // A probe has reached the node, and its response is in flight.
      await eventually(() => link.bytesUp > bytesUp + 50);
      link.cut();
      await db.query('SELECT 1');
      expect(proxy.output()).not.toContain('node down');
    });
  });

  test('an explicit timeout is a deadline, names the link, and stops the transfer', async (t) => {
    const { db, link } = await open(t, ROUTES.direct, { ...SLOW, bitsPerSecond: 1e6 });
    await expect(db.execute(INSERT, [BLOB], { timeoutMs: 4000 })).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining('slow link'),
    });
    await db.execute(INSERT, [1]);
    expect(await db.query('SELECT b FROM t')).toEqual([{ b: 1 }]);
    expect(link.bytesUp).toBeLessThan(BLOB.length);
  });

  test('a result that changes with each attempt does not restart its timeout forever', async (t) => {
    const { db } = await open(t, ROUTES.direct, { ...SLOW, cutEveryMs: 900 });
    await expect(db.query('SELECT randomblob(3e6) AS b', [], RESTARTING)).rejects.toMatchObject({
      outcome: 'not-applied',
    });
  });

  test('a lock is renewed during an upload that exceeds its TTL', async (t) => {
    const { db } = await open(t);
    const lock = await db.lock('job', { ttlMs: 2500 });
    await db.execute(INSERT, [BLOB]);
    expect(lock.signal.aborted).toBe(false);
  });

  test('a transaction is not idle while its statement is in transit', async (t) => {
    const { db } = await open(t, ROUTES.direct, { ...SLOW, bitsPerSecond: 2e6 });
    const tx = await db.begin({ mode: 'immediate' });
    await tx.execute(INSERT, [BLOB]);
    await tx.commit();
    expect(await db.query('SELECT length(b) AS n FROM t')).toEqual([{ n: BLOB.length }]);
  });

  test('a listener receives an update that takes longer than its poll', async (t) => {
    const { db, link, node } = await open(t, ROUTES.direct, { ...SLOW, bitsPerSecond: 1.5e6 });
    const live = db.live('SELECT b FROM t', [], { timeoutMs: 1500 });
    await live.next();
    await node.client.execute(INSERT, [BLOB]);
    expect((await live.next()).value).toHaveLength(1);
    expect(link.bytesDown).toBeLessThan(1.2 * BLOB.length);
    await live.return?.();
  });

  test('a slow handshake does not use up the default timeout', async (t) => {
    const { node } = await open(t, ROUTES.direct, {});
    const far = new SlowLink({ rttMs: 600 });
    const db = connect(await far.relay(node.url!));
    t.onTestFinished(() => db.close().then(() => far.close()));
    // Four round trips to log in, and one each for the session and the write.
    const written = await db.execute(INSERT, [1], { ...RESTARTING, timeoutMs: 3500 });
    expect(written.rowsAffected).toBe(1);
  });
});

test('a row stream fails at a cut, and its error says how to continue', async (t) => {
  const { db, link } = await open(t, ROUTES.direct, {});
  const rows = db.stream(
    'WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i FROM s) SELECT i FROM s',
  );
  async function read(): Promise<void> {
    for await (const _ of rows) if (link.cuts === 0) link.cut();
  }
  await expect(read()).rejects.toMatchObject({
    code: 'LEADER_CHANGED',
    message: expect.stringContaining('a row stream cannot resume'),
    hint: expect.stringContaining('continue after the last row'),
  });
});

test('an import does not start over after a cut', async (t) => {
  const { db, link } = await open(t, ROUTES.direct, { ...SLOW, bitsPerSecond: 16e6 });
  const rows = Array.from(
    { length: 3000 },
    () => `INSERT INTO u VALUES (x'${randomBytes(1000).toString('hex')}');`,
  );
  const dump = Buffer.from(['CREATE TABLE u (b);', ...rows].join('\n'));
  void eventually(() => link.bytesUp > 2e6).then(() => link.cut());
  await db.import(dump, { format: 'sql' });
  expect(await db.queryValue('SELECT count(*) FROM u')).toBe(3000);
  expect(link.cuts).toBe(1);
  expect(link.bytesUp).toBeLessThan(4.9e6);
});

test('text is compressed in both directions', async (t) => {
  const { db, link } = await open(t, ROUTES.direct, { ...SLOW, bitsPerSecond: 1e6 });
  const text = Array.from({ length: 30_000 }, (_, i) => `order ${i} is paid`).join();
  await db.execute(INSERT, [text]);
  expect(await db.query('SELECT b FROM t')).toEqual([{ b: text }]);
  expect(Math.max(link.bytesUp, link.bytesDown)).toBeLessThan(text.length / 2);
});
