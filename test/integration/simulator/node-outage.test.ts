/** What expires when a cluster of several voters has been down or without a leader: `docs/reference/clocks.md`. */

import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import { ACQUIRE } from '../../../src/wire/modules/locks/operations.ts';
import { drive, ServedCluster, type ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';
import { change } from '../../support/volatile.ts';

const SECOND = 1000;
const HOUR = 3_600_000;
const YEAR = 365 * 24 * HOUR;

function scene(options?: ServedClusterOptions) {
  const cluster = new ServedCluster('outage', { ...options, world: { wallMs: 1_800_000_000_000 } });
  const { world } = cluster;
  cluster.elect();
  const run = <T>(promise: Promise<T>): Promise<T> => drive(world, promise);
  /** Returns before there is a leader. */
  function stopFor(ms: number): void {
    for (const { process } of cluster.members) process.kill();
    world.run(ms);
    for (const { process } of cluster.members) process.restart();
  }
  return { cluster, world, run, stopFor };
}

/** An entry and a counter that expire within the outage, one of each that outlasts it, and an entry without a TTL. */
async function fill(db: Client, outageMs: number, volatile: boolean = false): Promise<void> {
  const cache = db.cache('c', { volatile });
  await cache.set('lasting', 1);
  for (const [key, ttlMs] of Object.entries({ short: outageMs, long: outageMs + 10 * SECOND })) {
    await cache.set(key, 1, { ttlMs });
    if (!volatile) await db.counter(key).add(1, { ttlMs });
  }
}

function entries(db: Client, volatile: boolean = false): Promise<unknown[]> {
  const cache = db.cache('c', { volatile });
  return Promise.all(['short', 'long', 'lasting'].map((key) => cache.get(key)));
}

function counters(db: Client): Promise<unknown[]> {
  return Promise.all(['short', 'long'].map((key) => db.counter(key).get()));
}

test.each([
  ['their logs', {}],
  ['checkpoints', { checkpoint: { bytes: 1, ms: 100 } }],
])('TTLs count an outage in every database, when the nodes restart from %s', async (_, options) => {
  const { cluster, world, run, stopFor } = scene(options);
  const both = (id: number) => [cluster.embedded(id), cluster.embedded(id).database('a')];
  await run(cluster.embedded(1).databases.create('a'));
  for (const db of both(1)) await run(fill(db, HOUR));
  world.run(SECOND);
  stopFor(HOUR);
  const all = [1, 2, 3].flatMap(both);
  // These reads wait for the election.
  const found = await run(Promise.all(all.flatMap((db) => [entries(db), counters(db)])));
  expect(found).toEqual(
    all.flatMap(() => [
      [undefined, 1, 1],
      [0, 1],
    ]),
  );
  // A node that restarts now must neither lose the outage, nor count it again.
  world.run(SECOND);
  const { process } = cluster.elect();
  process.restart();
  cluster.converge();
  for (const db of [1, 2, 3].flatMap(both))
    expect(await run(entries(db))).toEqual([undefined, 1, 1]);
  world.run(10 * SECOND);
  for (const db of both(1)) {
    expect(await run(entries(db))).toEqual([undefined, undefined, 1]);
    expect(await run(counters(db))).toEqual([0, 0]);
  }
  cluster.converge();
});

test('a cache of many segments keeps its other entries and versions', async () => {
  const { cluster, world, run, stopFor } = scene({ checkpoint: { bytes: 1, ms: 100 } });
  const cache = () => cluster.embedded(1).cache<string>('c');
  const keys = Array.from({ length: 120 }, (_, i) => `${i}`);
  const ttls = [undefined, 20 * SECOND, HOUR];
  await run(
    Promise.all(keys.map((key, i) => cache().set(key, key.padEnd(1000), { ttlMs: ttls[i % 3] }))),
  );
  await run(Promise.all(keys.slice(30, 55).map((key) => cache().delete(key))));
  const all = () => run(Promise.all(keys.map((key) => cache().getEntry(key))));
  const expected = (await all()).map((entry, i) => (i % 3 === 1 ? undefined : entry));
  for (const ms of [30 * SECOND, 10 * SECOND]) {
    world.run(SECOND);
    stopFor(ms);
    expect(await all()).toEqual(expected);
    cluster.converge();
  }
});

test.each([false, true])('TTLs count the time without a leader, volatile: %s', async (volatile) => {
  const { cluster, world, run } = scene();
  const all = [1, 2, 3].map((id) => cluster.embedded(id));
  await run(fill(all[0]!, 30 * SECOND, volatile));
  world.network.partition();
  world.run(30 * SECOND);
  world.network.healAll();
  const found = await run(Promise.all(all.map((db) => entries(db, volatile))));
  expect(found).toEqual(Array(3).fill([undefined, 1, 1]));
  world.run(11 * SECOND);
  expect(await run(entries(all[0]!, volatile))).toEqual([undefined, undefined, 1]);
});

test('an observer follows the shorter TTLs', async () => {
  const { cluster, run, stopFor } = scene();
  const observer = new VirtualObserver(cluster);
  const db = createEmbeddedClient(observer.service, { platform: observer.process.platform });
  await run(fill(db, 30 * SECOND));
  observer.converge();
  stopFor(30 * SECOND);
  expect(await run(entries(db))).toEqual([undefined, 1, 1]);
  observer.converge();
});

describe.each([YEAR, -YEAR])('a clock that is off by %i ms', (ms) => {
  test.each([1, 2, 3])('on voter %i expires nothing early', async (id) => {
    const { cluster, run, stopFor } = scene();
    await run(fill(cluster.embedded(1), HOUR));
    cluster.member(id).process.clock.jumpWall(ms);
    stopFor(HOUR / 2);
    // Each of the others in turn forms a majority with it.
    for (const { process } of cluster.members.filter((one) => one.id !== id)) {
      process.kill();
      expect(await run(entries(cluster.embedded(id)))).toEqual([1, 1, 1]);
      process.restart();
      cluster.converge();
    }
  });
});

test('leases, idempotency keys and events do not count an outage', async () => {
  const { cluster, run, stopFor } = scene();
  const acquire = () => cluster.write(1, { op: 'call', code: ACQUIRE.code, params: ['l', 60_000] });
  const key = { scope: '', key: 'once', hash: new Uint8Array(16) };
  const add = () => change(cluster, 1, { key: 'k', set: 1, volatile: false }, { key });
  await run(cluster.embedded(1).settings.set({ topicMs: 60_000, keyMs: 60_000 }));
  await run(cluster.embedded(1).notify('topic', 1));
  expect(acquire().ok).toBe(true);
  const first = add();
  stopFor(HOUR);
  cluster.converge();
  expect(acquire()).toMatchObject({ error: { code: 'LOCK_HELD' } });
  expect(add()).toEqual(first);
  expect(await run(cluster.embedded(1).topics())).toMatchObject([{ events: 1 }]);
});
