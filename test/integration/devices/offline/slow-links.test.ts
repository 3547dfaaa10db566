/** Tests observers and devices on slow and unreliable links, in virtual time. */
import { describe, expect, test } from 'vitest';
import type { SyncStatus } from '../../../../src/features/devices/offline/contract.ts';
import { DATA_FOLDER } from '../../../../src/tools/simulator/cluster/virtual-node.ts';
import { nextRows } from '../../../support/live.ts';
import { ADD, ANY_SIZE, errorOf, INCREMENT, TALLY, withCluster } from '../../../support/offline.ts';
import type { ServedClusterOptions } from '../../../support/virtual-clients.ts';
import { VirtualDevice } from '../../../support/virtual-devices.ts';

const POOR = { bytesPerMs: 50, latencyMs: [200, 200] } as const;
const FAR = { bytesPerMs: 50, latencyMs: [400, 400] } as const;
const SATELLITE = { bytesPerMs: 2500, latencyMs: [350, 350] } as const;
const COUNT = 'SELECT count(*) AS n FROM pages';

/** A cluster with `pages` rows of one page each, and a log that a new device does not replay. */
async function setUp(pages: number, options: ServedClusterOptions = {}) {
  const parts = await withCluster({ ...ANY_SIZE, ...options });
  const { cluster, server } = parts;
  const { world } = cluster;
  const nodes = cluster.members.map(({ process }) => process.name);
  await server.execute('CREATE TABLE pages (id INTEGER PRIMARY KEY, n, body)');
  await server.execute(
    `WITH RECURSIVE s (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s WHERE i < ?)
     INSERT INTO pages SELECT i, 0, randomblob(4000) FROM s`,
    [pages],
  );
  await server.execute('SELECT length(?)', [new Uint8Array(1_100_000)]);

  function every(ms: number, run: () => unknown): () => void {
    let isStopped = false;
    function again(): void {
      world.after(ms, () => {
        if (isStopped) return;
        run();
        again();
      });
    }
    again();
    return () => void (isStopped = true);
  }

  async function start(path: typeof POOR | typeof FAR | typeof SATELLITE) {
    const device = new VirtualDevice(cluster);
    const { name } = device.process;
    for (const node of nodes) {
      world.network.setPath(node, name, path);
      world.network.setPath(name, node, path);
    }
    function cut(): void {
      for (const node of nodes) world.network.reset(node, name);
    }
    const { client: db, online, sync } = await device.opened();
    const statuses: SyncStatus[] = [];
    sync.onStatus((status) => statuses.push(status));
    const counters = () => device.observer.observing().counters;
    const reaches = (share: number) =>
      device.until(({ downloadProgress }) => (downloadProgress ?? 0) >= share);
    const feeder = () =>
      cluster.member(Number(/n(\d)/.exec(device.observer.observing().feeder!)![1]));
    async function expectSameData(): Promise<void> {
      await device.synced();
      await parts.pass(5000);
      expect(device.observer.databaseHash().hash).toBe(
        cluster.leader()!.service.databaseHash().hash,
      );
      expect(counters().repairs).toBe(0);
    }
    return { device, db, online, sync, statuses, cut, counters, reaches, feeder, expectSameData };
  }
  return { ...parts, every, start };
}

function expectRising(shares: readonly (number | null)[]): void {
  const known = shares.filter((share) => share !== null);
  expect(new Set(known).size).toBeGreaterThan(4);
  expect(known).toEqual(known.toSorted((a, b) => a - b));
  expect(shares.at(-1)).toBeNull();
}

describe('a first sync', () => {
  test('receives each page once, although connections are cut and all pages keep changing', async () => {
    const { server, every, start } = await setUp(600);
    const { db, statuses, cut, counters, expectSameData } = await start(POOR);
    every(20_000, cut);
    const stopWriting = every(9000, () => server.execute('UPDATE pages SET n = n + 1'));
    await db.ready();
    stopWriting();
    expect(counters().feeders).toBeGreaterThan(2);
    expect(counters().snapshotPages).toBeLessThan(620);
    await expectSameData();
    expectRising(statuses.map(({ downloadProgress }) => downloadProgress));
  });

  test('does not receive a large section again', async () => {
    const { server, every, start } = await setUp(300);
    for (let key = 0; key < 24; key++)
      await server.cache('c').set(`${key}`, `${key}`.padEnd(50_000));
    const { db, online, cut, counters } = await start(POOR);
    every(20_000, cut);
    await db.ready();
    expect(counters().feedBytes).toBeLessThan(2_600_000);
    expect(await online.cache('c').get('7', { consistency: 'stale' })).toHaveLength(50_000);
  });

  test('continues from another node, with pages that do not fit in memory or have changed', async () => {
    const { server, start } = await setUp(3000, { size: 3 });
    const { device, db, cut, counters, reaches, feeder, expectSameData } = await start(SATELLITE);
    const hasScratchFile = () => device.process.disk.folder(DATA_FOLDER).exists('snapshot.scratch');
    await reaches(0.1);
    await server.execute('UPDATE pages SET n = 1 WHERE id % 100 = 0');
    await reaches(0.75);
    expect(hasScratchFile()).toBe(true);
    const { process } = feeder();
    cut();
    process.kill();
    await db.ready();
    expect(counters().feeders).toBe(2);
    expect(counters().snapshotPages).toBeLessThan(3060);
    expect(hasScratchFile()).toBe(false);
    await expectSameData();
  });

  test('restarts default timeouts and those of the node, but not explicit ones', async () => {
    const { start } = await setUp(300, { streamLimits: { snapshotMs: 5000 } });
    const { db, online, counters } = await start(FAR);
    const limit = { timeoutMs: 8000 };
    const live = db.live(COUNT);
    const patient = Promise.all([
      db.query(COUNT),
      online.query(COUNT, [], { consistency: 'session' }),
      online.query(COUNT),
      nextRows(live),
      online.ready().then(() => db.query(COUNT)),
      db.execute(INCREMENT).then(() => db.query(COUNT)),
    ]);
    const stop = new AbortController();
    const abandoned = errorOf(db.execute(INCREMENT, [], { signal: stop.signal }));
    const calls = [online.ready(limit), db.ready(limit), db.execute(INCREMENT, [], limit)];
    const message = expect.stringContaining('slow link');
    expect(await Promise.all(calls.map(errorOf))).toMatchObject([
      { code: 'TIMEOUT', message },
      { code: 'NOT_READY', message },
      { code: 'NOT_READY', message, outcome: 'not-applied' },
    ]);
    stop.abort();
    expect(await abandoned).toMatchObject({ code: 'ABORTED', outcome: 'not-applied' });
    for (const rows of await patient) expect(rows).toEqual([{ n: 300 }]);
    expect(await db.queryValue(TALLY)).toBe(1);
    expect(counters().feeders).toBe(1);
    await live.return();
  });

  test('that stalls fails its calls, and continues later', async () => {
    const { server, pass, start } = await setUp(200, { streamLimits: { snapshotIdleMs: 5000 } });
    const { device, db, counters, reaches, expectSameData } = await start(POOR);
    await reaches(0.5);
    await device.disconnect();
    await server.execute(INCREMENT);
    const errors = await Promise.all([db.ready(), db.execute(INCREMENT)].map(errorOf));
    expect(errors).toMatchObject([{ code: 'NOT_READY' }, { code: 'NOT_READY' }]);
    await pass(5000);
    device.reconnect();
    await db.ready();
    // The old pin would need the entry of the write.
    expect(counters().entries).toBe(0);
    expect(counters().snapshotPages).toBeLessThan(215);
    await expectSameData();
  });

  test('continues on its connection when the node frees too many pinned pages', async () => {
    const { server, start } = await setUp(600, { limits: { maxPinBytes: 1024 * 1024 } });
    const { db, counters, reaches, expectSameData } = await start(POOR);
    await reaches(0.2);
    await server.execute('UPDATE pages SET n = 1 WHERE id > 250');
    await db.ready();
    expect(counters()).toMatchObject({ feeders: 1, entries: 0 });
    expect(counters().snapshotPages).toBeLessThan(620);
    await expectSameData();
  });

  test('fills a link with a long round trip', async () => {
    const { pass, start } = await setUp(5000);
    const { counters, reaches } = await start(SATELLITE);
    await reaches(0.3);
    const before = counters().feedBytes;
    await pass(4000);
    expect(counters().feedBytes - before).toBeGreaterThan(0.9 * 4000 * SATELLITE.bytesPerMs);
  });
});

describe('a device with data', () => {
  test('catches up across cuts, while reads with a lag bound wait', async () => {
    const { server, every, start } = await setUp(1);
    const { device, db, statuses, cut, counters, reaches } = await start(POOR);
    await db.ready();
    await device.disconnect();
    for (let id = 2; id <= 50; id++)
      await server.execute('INSERT INTO pages VALUES (?, 0, ?)', [id, new Uint8Array(30_000)]);
    statuses.length = 0;
    device.reconnect();
    every(20_000, cut);
    await reaches(0.1);
    expect(await db.queryValue(COUNT, [], { consistency: { maxLagMs: 3000 } })).toBe(50);
    expect(counters().snapshots).toBe(1);
    expect(new Set(statuses.map(({ downloadProgress }) => downloadProgress)).size).toBeGreaterThan(
      9,
    );
  });

  test('fails a write during a snapshot, if a full disk has kept its rows out of the checkpoint', async () => {
    const { server, pass, start } = await setUp(100);
    const { device, db, reaches } = await start(POOR);
    await db.ready();
    await server.execute(ADD, ['a', '']);
    await device.synced();
    device.process.disk.plan = ({ kind, file }) =>
      kind === 'write' && !file.startsWith('outbox') ? { type: 'error', kind: 'no-space' } : null;
    await device.disconnect();
    for (let round = 0; round < 3; round++) {
      await server.execute('UPDATE pages SET n = n + 1');
      await server.snapshot();
      await pass(60_000);
    }
    device.reconnect();
    await reaches(0.3);
    expect(await errorOf(db.execute('UPDATE todos SET done = 1'))).toMatchObject({
      outcome: 'unknown',
    });
  });

  test('keeps the progress of a large entry across a cut and newer entries', async () => {
    const { server, start } = await setUp(1);
    const { device, db, statuses, cut, reaches } = await start(POOR);
    await db.ready();
    await server.execute('INSERT INTO pages VALUES (2, 0, ?)', [new Uint8Array(600_000)]);
    await reaches(0.3);
    statuses.length = 0;
    await reaches(0.7);
    for (let i = 0; i < 5; i++) await server.execute(INCREMENT);
    cut();
    await device.until(({ downloadProgress }) => downloadProgress === null);
    expect(await db.queryValue(COUNT)).toBe(2);
    expectRising(statuses.map(({ downloadProgress }) => downloadProgress));
  });

  test('keeps the progress of an upload across a cut and newer writes', async () => {
    const { pass, start } = await setUp(1);
    const { device, db, sync } = await start(POOR);
    const add = (id: string) => db.execute(ADD, [id, 'x'.repeat(400_000)]);
    await add('a');
    await add('b');
    await pass(5000);
    await device.disconnect();
    expect(sync.status().uploadProgress).toBe(0);
    device.reconnect();
    await device.until(({ uploadProgress }) => uploadProgress === 0.5);
    await add('c');
    await pass(2000);
    expect(sync.status().uploadProgress).toBe(0.5);
  });

  test('fills a link with a long round trip with its outbox, in order', async () => {
    const { cluster, server, start } = await setUp(1);
    const { device, db, sync } = await start(SATELLITE);
    await db.ready();
    await device.disconnect();
    const body = new Uint8Array(100_000);
    const append = 'UPDATE tally SET n = n + 1 WHERE n = ? AND length(?)';
    await Promise.all(Array.from({ length: 400 }, (_, n) => db.execute(append, [n, body])));
    device.reconnect();
    async function below(count: number) {
      await device.until(({ pending }) => pending < count);
      return { pending: sync.status().pending, at: cluster.world.nowMs };
    }
    const from = await below(250);
    const to = await below(from.pending - 100);
    const rate = ((from.pending - to.pending) * body.length) / (to.at - from.at);
    expect(rate).toBeGreaterThan(0.8 * SATELLITE.bytesPerMs);
    await device.synced();
    expect(await server.queryValue(TALLY)).toBe(400);
  });

  test('sends thousands of small writes per long round trip', async () => {
    const count = 6000;
    const { server, start } = await setUp(1);
    const { device, db, sync } = await start(SATELLITE);
    await db.ready();
    await device.disconnect();
    const append = 'UPDATE tally SET n = n + 1 WHERE n = ?';
    const writes = await Promise.all(
      Array.from({ length: count }, (_, n) => db.execute(append, [n])),
    );
    device.reconnect();
    let largest = 0;
    for (let left = writes.length; left > 0; left = sync.status().pending) {
      await device.until(({ pending }) => pending < left);
      largest = Math.max(largest, left - sync.status().pending);
    }
    expect(largest).toBeGreaterThanOrEqual(3000);
    expect(await server.queryValue(TALLY)).toBe(writes.length);
    // A device that has lost the last response gets these.
    expect(await server.queryValue('SELECT count(results) FROM quorlite_uploads')).toBe(1);
  });

  test('reads its forwarded write locally, and a busy cluster extends no timeout', async () => {
    const { server, every, start } = await setUp(1);
    const { online } = await start(FAR);
    await online.ready();
    await online.execute('INSERT INTO pages VALUES (2, 0, ?)', [new Uint8Array(600_000)]);
    expect(await online.queryValue(COUNT, [], { consistency: 'stale' })).toBe(2);
    every(200, () => server.execute(INCREMENT).catch(() => {}));
    const reads = [
      { consistency: { maxLagMs: 1 } },
      { consistency: 'session', minIndex: 1e9 },
    ] as const;
    const errors = await Promise.all(reads.map((read) => errorOf(online.query(COUNT, [], read))));
    expect(errors).toMatchObject([{ code: 'NOT_READY' }, { code: 'TIMEOUT' }]);
  });

  test('drains its outbox across cuts, including a write that outlasts a connection', async () => {
    const { server, every, start } = await setUp(1);
    const { device, db, sync, statuses, cut } = await start(POOR);
    await db.ready();
    await device.disconnect();
    const sizes = [...Array<number>(100).fill(10_000), 1_100_000];
    await Promise.all(sizes.map((size, id) => db.execute(ADD, [`${id}`, 'x'.repeat(size)])));
    device.reconnect();
    every(20_000, cut);
    await device.until(({ pending, online }) => pending === 0 && online);
    expect(await server.queryValue('SELECT count(*) FROM todos')).toBe(101);
    expect(sync.status()).toMatchObject({ rejected: 0, slowLink: true });
    expectRising(statuses.map(({ uploadProgress }) => uploadProgress));
  });
});
