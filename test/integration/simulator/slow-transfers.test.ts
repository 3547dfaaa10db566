/** Membership changes and exports that outlast a timeout or a connection. All durations are virtual. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { collect } from '../../../src/backup/async-helpers.ts';
import type { Client } from '../../../src/client/contract.ts';
import { handleOver } from '../../../src/client/interactive/handle.ts';
import { lag } from '../../../src/tools/cli/doctor/member.ts';
import { createAskedApi } from '../../support/api-by-path.ts';
import {
  keepDriving,
  ServedCluster,
  type ServedClusterOptions,
} from '../../support/virtual-clients.ts';
import { urlOf } from '../../support/virtual-cluster.ts';

/** A cluster with 2 MB of rows. */
async function setUp(options: ServedClusterOptions = {}) {
  const cluster = new ServedCluster(1, options);
  const { world } = cluster;
  const leader = cluster.elect().id;
  onTestFinished(keepDriving(world));
  const server = cluster.embedded(leader);
  await server.execute('CREATE TABLE t (v)');
  for (let i = 0; i < 100; i++) await server.execute('INSERT INTO t VALUES (hex(randomblob(1e4)))');
  const pass = (ms: number) => new Promise<void>((resolve) => world.after(ms, resolve));

  function slowDown(name: string, rttMs: number): void {
    const path = { bytesPerMs: 50, latencyMs: [rttMs / 2, rttMs / 2] } as const;
    for (const node of ['n1', 'n2', 'n3']) {
      world.network.setPath(node, name, path);
      world.network.setPath(name, node, path);
    }
  }

  const follower = (leader % 3) + 1;
  function connectFar(rttMs: number, followLeader = true) {
    const db = cluster.connect([follower], { followLeader });
    const { name } = world.processes.at(-1)!;
    slowDown(name, rttMs);
    function cut(): void {
      for (const node of ['n1', 'n2', 'n3']) world.network.reset(node, name);
    }
    return { db, cut };
  }
  return { cluster, server, follower, pass, slowDown, connectFar };
}

describe('adding a member on a slow link', { timeout: 120_000 }, () => {
  const MEMBER = { id: 4, url: urlOf(4) };

  async function joining() {
    const parts = await setUp({
      checkpoint: { bytes: 1, ms: 300 },
      configured: { 4: [1, 2, 3, 4] },
    });
    for (let i = 0; i < 3; i++) {
      await parts.server.execute('INSERT INTO t VALUES (1)');
      await parts.server.snapshot();
    }
    parts.slowDown('n4', 100);
    parts.cluster.start(4);
    return parts;
  }

  test('restarts a default timeout, but not an explicit one', async () => {
    const { server, connectFar } = await joining();
    const explicit = server.cluster.add(MEMBER, { timeoutMs: 5000 });
    await expect(explicit).rejects.toMatchObject({ code: 'TIMEOUT' });
    const clients = [server, connectFar(800, false).db];
    for (const { members } of await Promise.all(clients.map((db) => db.cluster.add(MEMBER))))
      expect(members[3]).toMatchObject({ id: 4, voter: true });
  });

  test('restarts it while a log of a few entries arrives as a large snapshot', async () => {
    const cluster = new ServedCluster(1, {
      size: 1,
      checkpoint: { bytes: 1, ms: 300 },
      roles: { 4: 'learner' },
      configured: { 4: [1, 4] },
    });
    const { world } = cluster;
    const server = cluster.embedded(cluster.elect().id);
    onTestFinished(keepDriving(world));
    await server.execute('CREATE TABLE t AS SELECT randomblob(2e6)');
    for (let i = 0; i < 3; i++) {
      await server.execute('INSERT INTO t VALUES (1)');
      await server.snapshot();
    }
    world.network.setAllPaths({ bytesPerMs: 50, latencyMs: [50, 50] });
    cluster.start(4);
    expect((await server.cluster.add(MEMBER)).members[1]).toMatchObject({ id: 4, voter: true });
  });

  test('times out when the snapshot stops', async () => {
    const { cluster, server, pass } = await joining();
    void pass(15_000).then(() => cluster.world.network.isolate('n4'));
    await expect(server.cluster.add(MEMBER)).rejects.toMatchObject({ code: 'TIMEOUT' });
  });
});

test('the default timeout of every HTTP write restarts while an earlier write crosses a slow link', {
  timeout: 120_000,
}, async () => {
  const { cluster, follower, slowDown } = await setUp();
  for (const name of ['n1', 'n2']) slowDown(name, 40);
  const { service } = cluster.opened(follower);
  const api = createAskedApi({ service, about: { version: '1' } });
  const large = cluster
    .embedded(follower)
    .execute('INSERT INTO t VALUES (?)', [new Uint8Array(6e5)]);
  const requests = [
    ['PUT', '/v1/cache/c/k', 1],
    ['POST', '/v1/topics/t', 1],
    ['POST', '/v1/counters/c', { add: 1 }],
    ['POST', '/v1/locks/l', {}],
    ['POST', '/v1/tokens', { name: 'n', rights: ['read'] }],
    ['DELETE', '/v1/webhooks/w'],
    ['PATCH', '/v1/settings', { keyMs: 60_000 }],
  ] as const;
  const responses = requests.map(async ([method, path, body]) => {
    const headers = { 'content-type': 'application/json' };
    const response = await api.request(path, { method, headers, body: JSON.stringify(body) });
    return response.ok || `${path}: ${await response.text()}`;
  });
  expect(await Promise.all(responses)).toEqual(requests.map(() => true));
  await large;
});

test("a new client's write names the slow link between nodes that delays its session", async () => {
  const { cluster, server, follower, pass, slowDown } = await setUp();
  for (const name of ['n1', 'n2']) slowDown(name, 40);
  const large = server.execute('INSERT INTO t VALUES (?)', [new Uint8Array(1e6)]);
  await pass(1000);
  const db = cluster.connect([follower], { followLeader: false });
  await expect(db.execute('DELETE FROM t', [], { timeoutMs: 6000 })).rejects.toMatchObject({
    code: 'TIMEOUT',
    outcome: 'not-applied',
    message: expect.stringContaining('slow link'),
  });
  await large;
  expect(await db.queryValue('SELECT count(*) FROM t')).toBe(101);
});

test('a libSQL transaction is not idle while a large result may be in transit', async () => {
  const { cluster, follower, pass } = await setUp();
  const limits = { signal: undefined, timeoutMs: 5000 };
  const handle = handleOver(cluster.opened(follower).service);
  await handle.begin({ mode: 'immediate' }, limits);
  await handle.run({ sql: 'SELECT v FROM t LIMIT 10' }, limits);
  await pass(9000);
  await handle.run({ sql: 'SELECT 1' }, limits);
  await pass(6000);
  await expect(handle.commit(limits)).rejects.toMatchObject({ code: 'TRANSACTION_ENDED' });
});

describe('an export', { timeout: 120_000 }, () => {
  async function started(db: Client) {
    const chunks = db.export()[Symbol.asyncIterator]();
    await chunks.next();
    return { [Symbol.asyncIterator]: () => chunks };
  }

  test.each(['sqlite', 'sql'] as const)(
    'as %s continues on its node after each cut, while all rows change',
    async (format) => {
      const { server, connectFar } = await setUp();
      const expected = Buffer.concat(await collect(server.export({ format })));
      const { db, cut } = connectFar(400);
      const chunks: Uint8Array[] = [];
      for await (const chunk of db.export({ format })) {
        if (chunks.push(chunk) % 7 !== 0) continue;
        cut();
        await server.execute('UPDATE t SET v = hex(randomblob(1e4))');
      }
      expect(chunks.length).toBeGreaterThan(21);
      expect(Buffer.concat(chunks).equals(expected)).toBe(true);
    },
  );

  test.each(['expired', 'restarted', 'dead'])(
    'fails after a cut if it is gone: %s',
    async (how) => {
      const { cluster, follower, pass, connectFar } = await setUp({
        streamLimits: { snapshotIdleMs: 5000 },
      });
      const { db, cut } = connectFar(40);
      const rest = await started(db);
      const { process } = cluster.member(follower);
      cut();
      if (how === 'expired') await pass(6000);
      else process.kill();
      if (how === 'restarted') process.restart();
      await expect(collect(rest)).rejects.toMatchObject({ code: 'LEADER_CHANGED' });
    },
  );
});

test("the doctor blames the link for a follower's lag only if that is a bottleneck", async () => {
  const { cluster, server, follower, pass, slowDown } = await setUp();
  const { service, process } = cluster.opened(follower);
  const samples = [{ name: 'replica_lag_ms', value: 20_000 }];
  function advice(): string {
    const view = { samples, health: { ok: true }, status: service.status() } as never;
    return lag(view, { best: view } as never)![2];
  }
  expect(advice()).toContain('CPU or disk');
  slowDown(process.name, 40);
  await server.execute('INSERT INTO t VALUES (?)', [new Uint8Array(500_000)]);
  await pass(3000);
  expect(advice()).toMatch(/link to the leader .* kbit\/s/);
});
