/**
 * Tests the remote client when nodes crash, go silent, stop or reject requests: writes take effect
 * exactly once, and outcomes are correct.
 */
import { describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { failure } from '../../support/conformance/client-support.ts';
import { drive, ServedCluster } from '../../support/virtual-clients.ts';

const ALL = [1, 2, 3];

function cluster(seed: string): ServedCluster {
  const nodes = new ServedCluster(seed);
  const { id } = nodes.elect();
  nodes.execute(id, 'CREATE TABLE t (n INTEGER)');
  return nodes;
}

/** Writes the numbers below `count` concurrently. Returns each error, or null. */
function writeNumbers(client: Client, count: number): Promise<(QuorliteError | null)[]> {
  return Promise.all(
    Array.from({ length: count }, (_, n) =>
      client.execute('INSERT INTO t VALUES (?)', [n]).then(
        () => null,
        (error: QuorliteError) => error,
      ),
    ),
  );
}

/** Writes numbers for so long, eight at a time, so that what happens meanwhile meets writes at every stage. */
async function writeFor(
  nodes: ServedCluster,
  client: Client,
  ms: number,
): Promise<(QuorliteError | null)[]> {
  const end = nodes.world.nowMs + ms;
  const ends: (QuorliteError | null)[] = [];
  let next = 0;
  async function writeOn(): Promise<void> {
    while (nodes.world.nowMs < end) {
      const n = next++;
      ends[n] = await client.execute('INSERT INTO t VALUES (?)', [n]).then(
        () => null,
        (error: QuorliteError) => error,
      );
    }
  }
  await Promise.all(Array.from({ length: 8 }, writeOn));
  return ends;
}

/** Every acknowledged number once, none that was refused, those in doubt at most once. */
function expectExactlyOnce(nodes: ServedCluster, ends: readonly (QuorliteError | null)[]): void {
  const { id } = nodes.elect();
  const counts = new Map<unknown, number>();
  for (const [n] of nodes.rows(id, 'SELECT n FROM t')) counts.set(n, (counts.get(n) ?? 0) + 1);
  ends.forEach((end, n) => {
    const count = counts.get(n) ?? 0;
    if (end === null) expect(count, `number ${n} was acknowledged`).toBe(1);
    else if (end.outcome === 'not-applied') expect(count, `number ${n} was refused`).toBe(0);
    else expect(count, `number ${n} is in doubt`).toBeLessThanOrEqual(1);
  });
}

describe('failover', () => {
  test.each(ciOrCampaign([1, 4], [1, 2, 3, 4, 5]))(
    'all writes succeed when the leader is killed (seed %i)',
    async (seed) => {
      const nodes = cluster(`kill ${seed}`);
      const client = nodes.connect(ALL);
      await drive(nodes.world, client.ready());
      const writes = writeNumbers(client, 300);
      nodes.world.after(seed, () => nodes.leader()?.process.kill());
      const ends = await drive(nodes.world, writes);
      expect(ends.filter((end) => end !== null)).toEqual([]);
      expectExactlyOnce(nodes, ends);
    },
  );

  test.each(ciOrCampaign([1], [1, 2, 3]))(
    'all writes succeed when the leader goes silent (seed %i)',
    async (seed) => {
      const nodes = cluster(`silence ${seed}`);
      const client = nodes.connect(ALL);
      await drive(nodes.world, client.execute('INSERT INTO t VALUES (-1)'));
      const writes = writeNumbers(client, 100);
      nodes.world.after(1, () => {
        const leader = nodes.leader();
        if (leader) nodes.world.network.isolate(leader.process.name);
      });
      const ends = await drive(nodes.world, writes);
      expect(ends.filter((end) => end !== null)).toEqual([]);
      nodes.world.network.healAll();
      nodes.converge();
      expectExactlyOnce(nodes, ends);
    },
  );

  test('all writes succeed when connections are reset repeatedly', async () => {
    const nodes = cluster('resets');
    const client = nodes.connect(ALL);
    const name = nodes.world.processes.at(-1)!.name;
    const writes = writeFor(nodes, client, 2000);
    for (let ms = 3; ms < 2000; ms += 41.3) {
      nodes.world.after(ms, () => {
        for (const id of ALL) nodes.world.network.reset(name, `n${id}`);
      });
    }
    const ends = await drive(nodes.world, writes);
    expect(ends.filter((end) => end !== null)).toEqual([]);
    expectExactlyOnce(nodes, ends);
  });

  test('all writes succeed when each node is killed and restarted in turn', async () => {
    const nodes = cluster('rolling');
    const client = nodes.connect(ALL);
    ALL.forEach((id, i) => {
      nodes.world.after(50 + i * 1300, () => nodes.member(id).process.kill());
      nodes.world.after(700 + i * 1300, () => nodes.member(id).process.restart());
    });
    const ends = await drive(nodes.world, writeFor(nodes, client, 4000), 120_000);
    expect(ends.filter((end) => end !== null)).toEqual([]);
    expectExactlyOnce(nodes, ends);
  });

  test('the client goes to the leader, wherever it connects first', async () => {
    const nodes = cluster('follow');
    const leader = nodes.leader()!.id;
    const follower = ALL.find((id) => id !== leader)!;
    const client = nodes.connect([follower]);
    await drive(nodes.world, client.query('SELECT 1'));
    nodes.world.run(1000);
    expect(nodes.servers.get(leader)!.stats().connections).toBe(1);
    expect(nodes.servers.get(follower)!.stats().connections).toBe(0);
    expect((await drive(nodes.world, client.status())).node).toBe(leader);
  });

  test('writes succeed even if the client cannot reach the leader', async () => {
    const nodes = cluster('unreachable leader');
    const leader = nodes.leader()!.id;
    const client = nodes.connect(ALL.filter((id) => id !== leader));
    const name = nodes.world.processes.at(-1)!.name;
    nodes.world.network.cut(name, `n${leader}`);
    const ends = await drive(nodes.world, writeNumbers(client, 50));
    expect(ends.filter((end) => end !== null)).toEqual([]);
  });

  test('a stopping node completes running requests and redirects its clients', async () => {
    const nodes = cluster('goodbye');
    const client = nodes.connect(ALL);
    await drive(nodes.world, client.ready());
    nodes.world.run(500);
    const leader = nodes.leader()!.id;
    const writes = writeNumbers(client, 100);
    let stopped = false;
    nodes.world.after(1, () => {
      nodes.servers.get(leader)!.close(() => {
        stopped = true;
      });
    });
    const ends = await drive(nodes.world, writes);
    expect(ends.filter((end) => end !== null)).toEqual([]);
    expectExactlyOnce(nodes, ends);
    nodes.world.run(2000);
    expect(stopped).toBe(true);
  });
});

describe('outcomes', () => {
  test('with no node up, a write fails at its deadline with NO_QUORUM and not-applied', async () => {
    const nodes = cluster('dead');
    for (const { process } of nodes.members) process.kill();
    const client = nodes.connect(ALL);
    const before = nodes.world.nowMs;
    const error = await drive(
      nodes.world,
      failure(client.execute('INSERT INTO t VALUES (1)', [], { timeoutMs: 1000 })),
    );
    expect(error).toMatchObject({ code: 'NO_QUORUM', outcome: 'not-applied', retryable: true });
    expect(error.message).toContain('connection refused');
    expect(nodes.world.nowMs - before).toBeLessThan(1010);
  });

  test('without a quorum, a sent write has an unknown outcome', async () => {
    const nodes = cluster('minority');
    const client = nodes.connect(ALL);
    await drive(nodes.world, client.execute('INSERT INTO t VALUES (-1)'));
    nodes.world.run(500);
    const leader = nodes.leader()!.id;
    for (const { id, process } of nodes.members) if (id !== leader) process.kill();
    const write = failure(client.execute('INSERT INTO t VALUES (1)', [], { timeoutMs: 3000 }));
    const error = await drive(nodes.world, write);
    expect(['NO_QUORUM', 'TIMEOUT', 'LEADER_CHANGED']).toContain(error.code);
    expect(error.outcome).toBe('unknown');
    const read = await drive(
      nodes.world,
      failure(client.query('SELECT 1', [], { timeoutMs: 1500 })),
    );
    expect(['NO_QUORUM', 'TIMEOUT']).toContain(read.code);
    expect(read.outcome).toBe('not-applied');
    const stale = client.query('SELECT count(*) AS n FROM t', [], { consistency: 'stale' });
    expect(await drive(nodes.world, stale)).toEqual([{ n: 1 }]);
  });

  test.each([400, 600, 777, 1000, 1500])(
    'without a quorum and with a %i ms timeout, calls fail with NO_QUORUM at any stage',
    async (timeoutMs) => {
      const nodes = cluster(`no session ${timeoutMs}`);
      const [leader, ...others] = [
        nodes.elect().id,
        ...ALL.filter((id) => id !== nodes.elect().id),
      ];
      for (const id of others) nodes.member(id).process.kill();
      nodes.world.run(3000);
      for (let i = 0; i < 5; i++) {
        const client = nodes.connect([leader!]);
        const write = failure(client.execute('INSERT INTO t VALUES (1)', [], { timeoutMs }));
        const read = failure(client.query('SELECT 1', [], { timeoutMs }));
        expect(await drive(nodes.world, write)).toMatchObject({
          code: 'NO_QUORUM',
          outcome: 'not-applied',
        });
        expect(await drive(nodes.world, read)).toMatchObject({ code: 'NO_QUORUM' });
        await drive(nodes.world, client.close());
      }
    },
  );

  test('after a session expires, writes that were never in doubt succeed in a new one', async () => {
    const nodes = cluster('expired session');
    const client = nodes.connect(ALL);
    await drive(nodes.world, client.settings.set({ sessionMs: 60_000 }));
    await drive(nodes.world, client.execute('INSERT INTO t VALUES (0)'));
    nodes.world.run(200_000);
    const ends = await drive(nodes.world, writeNumbers(client, 20));
    expect(ends.filter((end) => end !== null)).toEqual([]);
    expect(nodes.rows(nodes.elect().id, 'SELECT count(*) FROM t')).toEqual([[21]]);
  });

  test('closing fails pending calls with the correct outcome', async () => {
    const nodes = cluster('closing');
    const client = nodes.connect(ALL);
    const early = failure(client.execute('INSERT INTO t VALUES (1)'));
    await client.close();
    expect(await early).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'not-applied' });
    const other = nodes.connect(ALL);
    await drive(nodes.world, other.execute('INSERT INTO t VALUES (2)'));
    const sent = failure(other.execute('INSERT INTO t VALUES (3)'));
    await drive(nodes.world, other.close());
    expect(await sent).toMatchObject({ code: 'SHUTTING_DOWN', outcome: 'unknown' });
  });

  test('a client rejects calls beyond its limit with OVERLOADED, and completes the rest', async () => {
    const nodes = cluster('overload');
    const client = nodes.connect(ALL, { limits: { calls: 50 } });
    const ends = await drive(nodes.world, writeNumbers(client, 80));
    const refused = ends.filter((end) => end !== null);
    expect(refused).toHaveLength(30);
    for (const end of refused) {
      expect(end).toMatchObject({ code: 'OVERLOADED', outcome: 'not-applied' });
    }
    expectExactlyOnce(nodes, ends);
  });

  test('a client waits for capacity at a node with a low request limit', async () => {
    const nodes = new ServedCluster('few', { size: 1, streamLimits: { requests: 4 } });
    nodes.execute(nodes.elect().id, 'CREATE TABLE t (n INTEGER)');
    const client = nodes.connect([1]);
    const ends = await drive(nodes.world, writeNumbers(client, 100));
    expect(ends.filter((end) => end !== null)).toEqual([]);
    expectExactlyOnce(nodes, ends);
  });

  test('writes beyond the session window wait and succeed', async () => {
    const nodes = cluster('window');
    const client = nodes.connect(ALL, { limits: { sessionWindow: 8 } });
    const ends = await drive(nodes.world, writeNumbers(client, 200));
    expect(ends.filter((end) => end !== null)).toEqual([]);
    expectExactlyOnce(nodes, ends);
  });

  test('a started stream fails when it loses its node, and an unstarted one fails over', async () => {
    const nodes = cluster('stream');
    const client = nodes.connect(ALL);
    await drive(nodes.world, client.ready());
    nodes.world.run(500);
    const rows = client.stream<{ x: number }>(
      'WITH RECURSIVE c(x) AS (SELECT 1 UNION ALL SELECT x + 1 FROM c LIMIT 1000000) SELECT x FROM c',
    );
    const iterator = rows[Symbol.asyncIterator]();
    await drive(nodes.world, iterator.next());
    nodes.leader()!.process.kill();
    async function readOn(): Promise<void> {
      while (!(await iterator.next()).done);
    }
    const error = await drive(nodes.world, failure(readOn()));
    expect(error).toMatchObject({ code: 'LEADER_CHANGED', outcome: 'not-applied' });
    const fresh = client.stream('SELECT 1 AS one')[Symbol.asyncIterator]();
    expect(await drive(nodes.world, fresh.next())).toEqual({ done: false, value: { one: 1 } });
  });
});

describe('tokens', () => {
  const token = 'a token of sixteen or more';

  test('the right token is accepted', async () => {
    const nodes = new ServedCluster('token', { size: 1, token });
    nodes.elect();
    const client = nodes.connect([1], { token });
    expect(await drive(nodes.world, client.query('SELECT 1 AS one'))).toEqual([{ one: 1 }]);
  });

  test.each([
    ['a wrong one', { token: 'another token, as long' }],
    ['none', {}],
  ])('%s is rejected immediately', async (_name, options) => {
    const nodes = new ServedCluster('token', { size: 1, token });
    nodes.elect();
    const client = nodes.connect([1], options);
    const before = nodes.world.nowMs;
    const error = await drive(nodes.world, failure(client.query('SELECT 1')));
    expect(error).toMatchObject({ code: 'UNAUTHENTICATED', outcome: 'not-applied' });
    expect(nodes.world.nowMs - before).toBeLessThan(100);
  });

  test('a client with a token rejects a node without one, which cannot authenticate itself', async () => {
    const nodes = new ServedCluster('token', { size: 1 });
    nodes.elect();
    const error = await drive(
      nodes.world,
      failure(nodes.connect([1], { token }).query('SELECT 1')),
    );
    expect(error.code).toBe('UNAUTHENTICATED');
  });
});

test.each([
  [3000, 200_000],
  [9000, 'LEADER_CHANGED'],
])('a stream whose node is silent for %i ms ends with %s', async (ms, expected) => {
  const nodes = cluster('silent stream');
  const client = nodes.connect(ALL);
  const { name } = nodes.world.processes.at(-1)!;
  const many =
    'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 200000) SELECT i, i AS j, i AS k FROM n';
  async function read() {
    let rows = 0;
    for await (const _ of client.stream(many, [], { timeoutMs: 60_000 })) {
      if (rows++ > 0) continue;
      nodes.world.network.isolate(name);
      nodes.world.after(ms, () => nodes.world.network.healAll());
    }
    return rows;
  }
  expect(
    await drive(
      nodes.world,
      read().catch((error) => error.code),
    ),
  ).toBe(expected);
});

test('a session read is not older than a transaction that was rolled back', async () => {
  const nodes = cluster('rolled back');
  const { world } = nodes;
  nodes.converge();
  const leader = nodes.leader()!.id;
  const [behind, third] = ALL.filter((id) => id !== leader) as [number, number];
  for (const id of [leader, third]) world.network.cut(`n${id}`, `n${behind}`);
  nodes.execute(leader, 'INSERT INTO t VALUES (1)');
  const client = nodes.connect([leader, behind]);
  const tx = await drive(world, client.begin({ mode: 'readonly' }));
  expect(await drive(world, tx.query('SELECT n FROM t'))).toEqual([{ n: 1 }]);
  await drive(world, tx.rollback());
  for (const id of [leader, third]) nodes.member(id).process.kill();
  const read = (consistency: 'stale' | 'session') =>
    drive(world, client.query('SELECT n FROM t', [], { consistency, timeoutMs: 2000 }));
  expect(await read('stale')).toEqual([]);
  await expect(read('session')).rejects.toMatchObject({ retryable: true });
});

test('a lock wait whose entry cannot be removed has an unknown outcome', async () => {
  const nodes = cluster('aborted wait');
  const { world } = nodes;
  const holder = nodes.connect(ALL);
  await drive(world, holder.lock('job'));
  const stop = new AbortController();
  const waiting = nodes.connect(ALL).lock('job', { signal: stop.signal });
  world.after(500, () => {
    world.network.isolate(world.processes.at(-1)!.name);
    stop.abort();
  });
  await expect(drive(world, waiting)).rejects.toMatchObject({
    code: 'ABORTED',
    outcome: 'unknown',
  });
});
