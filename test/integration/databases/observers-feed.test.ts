/** An observer follows one database, and receives nothing of the others. */
import { expect, test } from 'vitest';
import { engineOf } from '../../../src/state-machine/database/engines.ts';
import { ByteReader } from '../../../src/wire/bytes.ts';
import { readBatchHeader } from '../../../src/wire/command.ts';
import { entryPayload } from '../../../src/wire/entry.ts';
import { loadSqliteEngine } from '../../../wasm/load/node.ts';
import { loadSqljsEngine } from '../../../wasm/load/sqljs-node.ts';
import { metricOf } from '../../support/compact-log.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';
import { ADD, NOTES, urlsOf, withTenants } from './observers-kit.ts';

test.each(['alice', 'main'])('the stream of %s has no bytes of other databases', async (name) => {
  const { cluster, db, pass } = await withTenants();
  const received: Buffer[] = [];
  const databases = await db.databases.list();
  /** Writes to every database, and returns the byte strings that would reveal each write. */
  async function writeAll(
    round: string,
  ): Promise<{ owner: string; traces: (string | Buffer)[] }[]> {
    const written = [];
    for (const { name: owner, id } of databases) {
      const [table, value, key] = [
        `table_${owner}_${round}`,
        `value ${owner} ${round}`,
        `key-${owner}-${round}`,
      ];
      const own = db.database(owner);
      await own.execute(`CREATE TABLE ${table} (a)`);
      await own.cache('things').set(key, 1);
      const { index } = await own.execute(ADD, [value]);
      const [entry] = cluster.elect().service.feed!(id).entriesAfter(index - 1, 1)!;
      const { seed } = readBatchHeader(new ByteReader(entryPayload(entry!)));
      // A snapshot has no seeds.
      const seeds = owner === name && round === 'before' ? [] : [Buffer.from(seed)];
      written.push({ owner, traces: [table, value, key, ...seeds] });
    }
    return written;
  }
  const written = await writeAll('before');
  const observer = new VirtualObserver(cluster, {
    urls: urlsOf(name),
    onMessage: (bytes) => received.push(Buffer.from(bytes)),
  });
  await pass(500);
  written.push(...(await writeAll('live')));
  await db.databases.fork('bobby', 'carol');
  await db.databases.setLimits('carol', { maxBytes: 1e6 });
  await db.databases.delete('carol');
  await pass(1500);
  const stream = Buffer.concat(received);
  for (const { owner, traces } of [
    ...written,
    { owner: '', traces: ['bobby', 'carol', 'maxBytes'] },
  ])
    expect(traces.filter((trace) => stream.includes(trace))).toEqual(owner === name ? traces : []);
  expect(observer.rows(NOTES)).toEqual([[`value ${name} before`], [`value ${name} live`]]);
  expect(observer.service.observing().counters.repairs).toBe(0);
});

test.each(['alice', 'main'])(
  "others' writes cost a feed of %s one gap per position",
  async (name) => {
    const { cluster, db, bobby, deviceOf, pass } = await withTenants();
    const { observer, node } = await deviceOf(name);
    const { id } = (await db.databases.list({ prefix: name }))[0]!;
    let wakes = 0;
    cluster.elect().service.feed!(id).watch(() => wakes++);
    await db.database(name).execute(ADD, ['mine']);
    await pass(100);
    expect(wakes).toBeGreaterThan(0);
    wakes = 0;
    observer.onApplied(() => wakes++, null);
    const before = observer.observing().counters;
    const startedAt = cluster.world.nowMs;
    for (let n = 0; n < 200; n++) await bobby.execute(ADD, [n]);
    await pass(1200);
    const { entries, feedBytes } = observer.observing().counters;
    const positions = Math.ceil((cluster.world.nowMs - startedAt) / 1000);
    expect([wakes, entries]).toEqual([0, before.entries]);
    expect(feedBytes - before.feedBytes).toBeLessThan(60 * positions);

    // The cluster would serve a read that waits too long, and the replica would then stay behind.
    for (let n = 0; n < 5; n++) {
      const { index } = await bobby.execute(ADD, [n]);
      await node.online.query(NOTES, [], { consistency: 'session', minIndex: index });
      expect(observer.observing().index).toBeGreaterThanOrEqual(index);
    }
    await bobby.execute(ADD, ['last']);
    await pass(600);
    expect(await node.online.queryColumn(NOTES, [], { consistency: { maxLagMs: 500 } })).toEqual([
      'mine',
    ]);
  },
);

test('a returning device needs a snapshot only if entries of its own database were compacted', async () => {
  const { cluster, alice, bobby, deviceOf, expectEqual, pass } = await withTenants();
  await alice.execute(ADD, ['x'.repeat(200_000)]);
  const device = await deviceOf('alice');
  async function compact(): Promise<void> {
    const nodes = [1, 2, 3].map((id) => cluster.embedded(id));
    const { index } = await bobby.execute(ADD, ['noise']);
    for (let round = 0; round < 3; round++) {
      await bobby.execute(ADD, ['noise']);
      await pass(300);
      for (const node of nodes) await node.snapshot();
    }
    for (const node of nodes)
      expect(await metricOf(node, 'raft_first_index')).toBeGreaterThan(index);
  }
  await device.disconnect();
  await compact();
  await alice.execute(ADD, ['in the log']);
  device.reconnect();
  await expectEqual(device, 'alice');
  const { snapshots, snapshotPages } = device.observer.observing().counters;
  expect(snapshots).toBe(1);

  await device.disconnect();
  await alice.execute(ADD, ['compacted']);
  await compact();
  device.reconnect();
  await expectEqual(device, 'alice');
  expect(device.observer.observing().counters.snapshots).toBe(2);
  expect(device.observer.observing().counters.snapshotPages - snapshotPages).toBeLessThan(4);

  // A restarted node does not know whose entries precede its checkpoint.
  await device.disconnect();
  await alice.execute(ADD, ['before the restart']);
  await compact();
  for (const { process } of cluster.members) {
    process.kill();
    process.restart();
  }
  device.reconnect();
  await expectEqual(device, 'alice');
});

test.each([true, false])(
  'settings and limits reach a replica (connected: %s)',
  async (isConnected) => {
    const { db, alice, deviceOf, expectEqual } = await withTenants();
    const [device, ofMain] = [await deviceOf('alice'), await deviceOf('main')];
    for (const change of [
      () => db.databases.setLimits('alice', { maxBytes: 262_144 }),
      () => db.settings.set({ changeMs: 60_000 }),
    ]) {
      if (!isConnected) await device.disconnect();
      await change();
      await expect(alice.execute(ADD, ['x'.repeat(300_000)])).rejects.toThrow();
      await alice.execute('INSERT INTO notes VALUES (random())');
      device.reconnect();
      await expectEqual(device, 'alice');
    }
    expect(device.observer.settings()).toMatchObject({ maxPageCount: 64, changeMs: 60_000 });
    await expectEqual(ofMain, 'main');
    expect(ofMain.observer.observing().counters.snapshots).toBe(0);
  },
);

test('records expire on the replica as in the cluster, across gaps and failovers', async () => {
  const { cluster, alice, bobby, deviceOf, expectEqual, pass } = await withTenants();
  const device = await deviceOf('alice');
  for (const { process } of cluster.members) {
    await alice.cache('things').set(process.name, 1, { ttlMs: 300 });
    await bobby.execute(ADD, ['noise']);
    process.kill();
    await pass(1500);
    await bobby.execute(ADD, ['noise']);
    await device.node.client.execute(ADD, [process.name]);
    await device.synced();
    process.restart();
  }
  await pass(3000);
  await expectEqual(device, 'alice');
  expect(await alice.queryColumn(NOTES)).toEqual(['n1', 'n2', 'n3']);
});

test('the clients of an observer reach only its database, and list those of the cluster', async () => {
  const { alice, deviceOf } = await withTenants();
  const { client, online } = (await deviceOf('alice')).node;
  await online.database('alice').execute(ADD, ['mine']);
  expect(await alice.queryColumn(NOTES)).toEqual(['mine']);
  for (const name of ['main', 'bobby'])
    await expect(online.database(name).query(NOTES)).rejects.toMatchObject({
      code: 'NOT_SUPPORTED',
    });
  expect(() => client.database('bobby')).toThrow(
    expect.objectContaining({ code: 'NOT_SUPPORTED' }),
  );
  expect(await online.databases.list()).toHaveLength(3);
});

test('an engine switch reaches the replicas of all databases', async () => {
  const engines = [loadSqliteEngine(), loadSqljsEngine()];
  const { db, deviceOf, expectEqual } = await withTenants({
    engines: { 1: engines, 2: engines, 3: engines },
  });
  const held = { engine: engines[0]!, extraEngines: engines.slice(1) };
  const devices = { main: await deviceOf('main', held), alice: await deviceOf('alice', held) };
  await db.cluster.switchEngine(engineOf(engines[1]!));
  for (const [name, device] of Object.entries(devices)) {
    await db.database(name).execute('INSERT INTO notes VALUES (sqlite_version())');
    await expectEqual(device, name);
    expect(device.observer.status().engines?.current).toBe(engineOf(engines[1]!));
  }
});
