/**
 * Volatile caches on three real processes, on the installed runtimes. Nodes are killed one by one,
 * and all together.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { LOAD_PAUSE_MS } from '../../support/campaign.ts';
import { metricOf } from '../../support/compact-log.ts';
import {
  eventually,
  type NodeProcess,
  ProcessCluster,
  patientClient,
} from '../../support/process-cluster.ts';
import { quorliteOn, serverRuntime } from '../../support/runtimes.ts';

const VOLATILE = { volatile: true };

let cluster: ProcessCluster;
const clients: Client[] = [];

afterEach(async () => {
  for (const client of clients.splice(0)) await client.close();
  await cluster.dispose();
});

async function started(): Promise<Client> {
  const runtimes = (['node', 'deno', 'bun'] as const).map((name) => serverRuntime(name));
  cluster = await ProcessCluster.create(
    3,
    [],
    runtimes.map((one) => quorliteOn(one.missing ? runtimes[0]! : one)),
  );
  await cluster.start();
  clients.push(patientClient(cluster.urls));
  return clients[0]!;
}

function at({ url }: NodeProcess): Client {
  clients.push(patientClient(url, { followLeader: false }));
  return clients.at(-1)!;
}

test('each node leads and is killed under load: every swap takes effect once, and nothing is lost', {
  timeout: 120_000,
}, async () => {
  const db = await started();
  const cache = db.cache<number | Uint8Array>('c', VOLATILE);
  for (let i = 0; i < 8; i++) await cache.set(`large ${i}`, new Uint8Array(500_000).fill(i));
  await cache.set('x', 0);
  const seen: unknown[] = [];
  let [count, goesOn] = [0, true];
  const load = Array.from({ length: 8 }, async () => {
    while (goesOn) {
      seen.push((await cache.swap('x', ++count)).previous);
      await sleep(LOAD_PAUSE_MS);
    }
  });
  for (const node of cluster.nodes) {
    const own = at(node);
    await eventually(async () => {
      await db.cluster.transfer(node.id).catch(() => {});
      return (await metricOf(own, 'volatile_is_leader')) === 1;
    });
    await node.stop('SIGKILL');
    await node.start();
    await eventually(async () => (await fetch(`${node.url}/readyz`)).ok);
    expect(await metricOf(at(node), 'volatile_snapshots_total')).toBeGreaterThan(0);
  }
  goesOn = false;
  await Promise.all(load);
  const values = [...seen, await cache.get('x')] as number[];
  expect(values.sort((a, b) => a - b)).toEqual(Array.from({ length: count + 1 }, (_, i) => i));
  expect(new Set((await cache.get('large 7')) as Uint8Array)).toEqual(new Set([7]));
});

test('after all nodes are killed, two restart the cache empty with higher versions; limits and TTLs still apply', {
  timeout: 120_000,
}, async () => {
  const db = await started();
  const cache = db.cache('c', VOLATILE);
  await db.settings.set({ cacheEntries: 2 });
  await db.cache('c').set('a', 'durable');
  const before = await cache.set('a', 1);
  await cluster.stop('SIGKILL');
  const [late, ...two] = cluster.nodes;
  await Promise.all(two.map((node) => node.start()));
  expect([await cache.get('a'), await db.cache('c').get('a')]).toEqual([undefined, 'durable']);
  expect((await cache.set('a', 2)).version).toBeGreaterThan(before.version);
  await cache.set('b', 3);
  await cache.set('c', 4, { ttlMs: 200 });
  await late!.start();
  for (const own of cluster.nodes.map(at)) {
    await expect
      .poll(() => own.cache('c', VOLATILE).keys({ consistency: 'stale' }), { timeout: 30_000 })
      .toEqual(['b']);
  }
});
