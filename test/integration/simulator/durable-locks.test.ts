/** The write lock of drop-in drivers across leader changes and restarts, on clusters in virtual time. */
import { describe, expect, test } from 'vitest';
import {
  commitConnection,
  type HeldLock,
  lockWrites,
} from '../../../src/client/connection-commits.ts';
import type { Client } from '../../../src/client/contract.ts';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import { lockRecords } from '../../../src/node/transactions/lock-records.ts';
import { seeds } from '../../support/campaign.ts';
import { connectionLog } from '../../support/connection-logs.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { sameThread } from '../../support/trio.ts';
import { drive, ServedCluster, type ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const WAIT = { timeoutMs: 60_000 };
const EXCLUSIVE = { ...WAIT, isExclusive: true };
const LOST = { code: 'LOCK_LOST', outcome: 'not-applied' };

function setUp(seed: number = 1, options?: ServedClusterOptions) {
  const cluster = new ServedCluster(seed, options);
  const leader = cluster.elect().id;
  const [follower, other] = [1, 2, 3].filter((id) => id !== leader) as [number, number];
  cluster.execute(leader, 'CREATE TABLE t (v)');
  const run = <T>(promise: Promise<T>): Promise<T> => drive(cluster.world, promise);
  // It runs on a process of its own, which no test kills.
  const observer = new VirtualObserver(cluster);
  const { platform } = observer.process;
  const pass = (ms: number) => run(new Promise<void>((done) => platform.timers.after(ms, done)));
  const observed = createEmbeddedClient(observer.service, { platform });
  const values = () => run(observed.queryColumn('SELECT v FROM t ORDER BY rowid', [], WAIT));
  const records = (id = other) =>
    lockRecords(cluster.opened(id).service.inside!.replica.stateMachine.main).size;
  return { cluster, leader, follower, other, observed, run, pass, values, records };
}

function insert(
  client: Client,
  lock: HeldLock,
  value: string,
  base = lock.index,
  keepsLock = false,
) {
  const log = connectionLog(base, [{ sql: 'INSERT INTO t VALUES (?)', values: [value] }]);
  return commitConnection(client, log, lock, { ...WAIT, keepsLock });
}

/** A driver and an ordinary client that want to write. */
function rivalsOf(client: Client) {
  return Promise.all([
    lockWrites(client, WAIT).then((lock) => insert(client, lock, 'rival')),
    client.execute("INSERT INTO t VALUES ('rival')", [], WAIT),
  ]);
}

describe.each(seeds(1))('the holder keeps its lock (seed %i)', (seed) => {
  test.each([
    ['an exclusive lock, from its first moment', EXCLUSIVE, 20],
    ['any other, once it has lasted', WAIT, 250],
  ])('when the leader dies: %s', async (_, options, ageMs) => {
    const { cluster, leader, follower, other, run, pass, values, records } = setUp(seed);
    const holder = cluster.embedded(follower);
    const lock = await run(lockWrites(holder, options));
    const rivals = rivalsOf(cluster.embedded(other));
    await pass(ageMs);
    cluster.member(leader).process.kill();
    await pass(12_000);
    expect(await values()).toEqual([]);
    await run(insert(holder, lock, 'holder'));
    await run(rivals);
    expect([await values(), records()]).toEqual([['holder', 'rival', 'rival'], 0]);
  });

  test('ahead of other drivers if it is not recorded, and read leases delay the next leader', async () => {
    const { cluster, leader, follower, other, run, pass, values } = setUp(seed);
    const [holder, rival] = [cluster.embedded(follower), cluster.embedded(other)];
    await run(holder.settings.set({ readLeaseMs: 1000 }));
    for (let round = 0; round < 20; round++) {
      await run(rival.query('SELECT * FROM t'));
      await pass(20);
    }
    const lock = await run(lockWrites(holder, WAIT));
    const waiting = lockWrites(rival, WAIT).then((next) => insert(rival, next, 'rival'));
    cluster.member(leader).process.kill();
    const { stateMachine } = cluster.opened(follower).service.inside!.replica;
    const { term } = stateMachine.applied;
    while (stateMachine.applied.term === term) await pass(10);
    await pass(100);
    await run(Promise.all([insert(holder, lock, 'holder'), waiting]));
    expect(await values()).toEqual(['holder', 'rival']);
  });

  test('in a rolling restart, however young the lock is', async () => {
    const { cluster, observed, run, pass, values } = setUp(seed);
    const expected = [];
    for (let round = 0; round < 3; round++) {
      const leader = cluster.elect();
      const lock = await run(lockWrites(observed, WAIT));
      const rivals = rivalsOf(cluster.embedded((leader.id % 3) + 1));
      await run(new Promise((done) => leader.service.shutdown(done)));
      leader.process.restart();
      await pass(3000);
      await run(insert(observed, lock, 'holder'));
      await run(rivals);
      expected.push('holder', 'rival', 'rival');
    }
    expect(await values()).toEqual(expected);
  });

  test('when all nodes crash and restart', async () => {
    const { cluster, observed, other, run, pass, values } = setUp(seed);
    const lock = await run(lockWrites(observed, EXCLUSIVE));
    for (const id of [1, 2, 3]) cluster.member(id).process.restart();
    const client = cluster.connect([other]);
    const rival = lockWrites(client, WAIT).then((next) => insert(client, next, 'rival'));
    await pass(12_000);
    await run(insert(observed, lock, 'holder'));
    await run(rival);
    expect(await values()).toEqual(['holder', 'rival']);
  });

  test.each([0, 1, 2, 4])(
    'and commits once if its own node loses the leadership after %i ms',
    async (ms) => {
      const { cluster, leader, follower, run, pass, values } = setUp(seed);
      const holder = cluster.embedded(leader);
      const lock = await run(lockWrites(holder, EXCLUSIVE));
      const transferred = cluster.embedded(follower).cluster.transfer(follower);
      cluster.world.run(ms);
      await run(Promise.all([insert(holder, lock, 'holder'), transferred]));
      await pass(6000);
      await run(rivalsOf(holder));
      expect(await values()).toEqual(['holder', 'rival', 'rival']);
    },
  );

  test.each([0, 1, 2, 3, 5, 8])('and commits once if the leader dies after %i ms', async (ms) => {
    const { cluster, leader, follower, run, values } = setUp(seed);
    const holder = cluster.embedded(follower);
    const committed = insert(holder, await run(lockWrites(holder, EXCLUSIVE)), 'holder');
    cluster.world.run(ms);
    cluster.member(leader).process.kill();
    await run(committed);
    await run(rivalsOf(holder));
    expect(await values()).toEqual(['holder', 'rival', 'rival']);
  });
});

test.each([0, 1, 2, 3])(
  'an exclusive lock that is requested %i ms before a leader change does not wait for its own record',
  async (ms) => {
    const { cluster, leader, follower, run } = setUp();
    const client = cluster.embedded(leader);
    // The requests need a session.
    await run(client.execute('DELETE FROM t'));
    const locking = lockWrites(client, { timeoutMs: 3000, isExclusive: true });
    await run(Promise.resolve());
    cluster.world.run(ms);
    await run(client.cluster.transfer(follower));
    await run(insert(client, await run(locking), 'holder'));
  },
);

test('a short lock needs no log entry but its commit', async () => {
  const { cluster, leader, run } = setUp();
  const client = cluster.embedded(leader);
  const first = await run(insert(client, await run(lockWrites(client, WAIT)), 'first'));
  const second = await run(insert(client, await run(lockWrites(client, WAIT)), 'second'));
  expect(second.index).toBe(first.index + 1);
});

test('a restored lock is revoked if its holder has died with the leader', async () => {
  const { cluster, leader, other, run, values, records } = setUp();
  await run(lockWrites(cluster.embedded(leader), EXCLUSIVE));
  cluster.world.run(20);
  expect(records()).toBe(1);
  cluster.member(leader).process.kill();
  await run(rivalsOf(cluster.embedded(other)));
  expect([await values(), records()]).toEqual([['rival', 'rival'], 0]);
});

test.each([true, false])(
  "a driver's work does not count towards the node's transactionMs: %s",
  async (isWorking) => {
    const { cluster, follower, other, run, pass, values } = setUp(1, {
      limits: { transactionMs: 1000 },
    });
    const holder = cluster.embedded(follower);
    const lock = await run(lockWrites(holder, WAIT));
    lock.isWorking = () => isWorking;
    const rival = cluster.embedded(other).execute("INSERT INTO t VALUES ('rival')", [], WAIT);
    await pass(5000);
    expect(await values()).toEqual(isWorking ? [] : ['rival']);
    lock.isWorking = () => false;
    await run(rival);
  },
);

describe('an exclusive lock', () => {
  test("outlasts the node's transactionMs, but not its database's", async () => {
    const { cluster, follower, run, pass } = setUp(1, { limits: { transactionMs: 1000 } });
    const root = cluster.embedded(follower);
    await run(root.databases.create('a'));
    await run(root.databases.setLimits('a', { transactionMs: 4000 }));
    const client = root.database('a');
    await run(client.execute('CREATE TABLE t (v)'));
    const first = await run(lockWrites(client, EXCLUSIVE));
    await pass(3000);
    await run(insert(client, first, 'in time'));
    const second = await run(lockWrites(client, EXCLUSIVE));
    await pass(4200);
    await expect(run(insert(client, second, 'late'))).rejects.toMatchObject(LOST);
    expect(await run(client.queryColumn('SELECT v FROM t'))).toEqual(['in time']);
  });

  test('cannot commit once it is lost, even if the next leader has never heard of it', async () => {
    const { cluster, leader, follower, run, pass, values } = setUp();
    const client = cluster.embedded(follower);
    const lock = await run(lockWrites(client, EXCLUSIVE));
    lock.release();
    await pass(100);
    cluster.member(leader).process.kill();
    await expect(run(insert(client, lock, 'late'))).rejects.toMatchObject(LOST);
    expect(await values()).toEqual([]);
  });

  test('is known to be held throughout a failover', async () => {
    const { cluster, leader, follower, run, pass } = setUp();
    const lock = await run(lockWrites(cluster.embedded(follower), EXCLUSIVE));
    await pass(400);
    cluster.member(leader).process.kill();
    for (let ms = 0; ms < 6000; ms += 50) {
      await pass(50);
      expect(lock.heldMs).toBeGreaterThan(0);
    }
  });

  test.each(['a partition', 'transactionMs', 'an operator'])(
    'is no longer trusted when it passes on because of %s',
    async (cause) => {
      const { cluster, leader, follower, other, run } = setUp();
      const root = cluster.embedded(other);
      await run(root.databases.create('a'));
      if (cause === 'transactionMs')
        await run(root.databases.setLimits('a', { transactionMs: 700 }));
      const lock = await run(lockWrites(cluster.embedded(follower).database('a'), EXCLUSIVE));
      expect(lock.heldMs).toBeGreaterThan(0);
      if (cause === 'a partition')
        cluster.world.network.isolate(cluster.member(follower).process.name);
      if (cause === 'an operator') {
        const { statements } = cluster.embedded(leader).database('a');
        await run(statements.cancel((await run(statements.list())).statements[0]!.id));
      }
      await run(lockWrites(root.database('a'), EXCLUSIVE));
      expect(lock.heldMs).toBe(0);
    },
  );

  test('is no longer trusted when it passes on because a transaction has overtaken its record', async () => {
    const { cluster, follower, other, run } = setUp();
    const { heldMs } = await run(lockWrites(cluster.embedded(follower), EXCLUSIVE));
    const trustedUntil = cluster.world.nowMs + heldMs;
    // The nodes restart without knowing that the record is committed.
    for (const { process } of cluster.members) process.restart();
    const options = { ...WAIT, mode: 'immediate' } as const;
    const overtaking = [1, 2, 3].map((id) =>
      cluster.embedded(id).transaction((tx) => tx.execute('DELETE FROM t'), options),
    );
    const next = await run(lockWrites(cluster.embedded(other), EXCLUSIVE));
    expect(cluster.world.nowMs).toBeGreaterThan(trustedUntil);
    next.release();
    await run(Promise.all(overtaking));
  });

  test('is not renewed by a leader that has lost its majority', async () => {
    const { cluster, leader, run } = setUp();
    const lock = await run(lockWrites(cluster.embedded(leader), EXCLUSIVE));
    const { heldMs } = lock;
    cluster.world.network.isolate(cluster.member(leader).process.name);
    cluster.world.run(300);
    await run(lock.confirm(100));
    expect(lock.heldMs).toBeLessThan(heldMs - 250);
  });

  test('can be kept through commits, long writes and a leader change', async () => {
    const { cluster, leader, follower, other, run, values } = setUp(1, {
      openApplyThread: () => sameThread(engineUnderTest()),
    });
    const client = cluster.embedded(follower);
    await run(client.settings.set({ cpuMs: 0, softSteps: 1000, hardSteps: 2000 }));
    const lock = await run(lockWrites(client, EXCLUSIVE));
    const rivals = rivalsOf(cluster.embedded(other));
    let { index } = await run(insert(client, lock, 'first', lock.index, true));
    const count = 'WITH c(n) AS (VALUES (1) UNION ALL SELECT n + 1 FROM c WHERE n < 200000)';
    for (let round = 0; round < 2; round++) {
      const log = connectionLog(index, [`${count} INSERT INTO t SELECT max(n) FROM c`]);
      ({ index } = await run(commitConnection(client, log, lock, { ...WAIT, keepsLock: true })));
      if (round === 0) cluster.member(leader).process.kill();
    }
    await run(insert(client, lock, 'last', index));
    await run(rivals);
    expect(await values()).toEqual(['first', 200_000, 200_000, 'last', 'rival', 'rival']);
  });
});

test.each(['leader', 'follower', 'observer'] as const)(
  'on the %s, a commit without the lock learns that it was not applied while another writer holds that',
  async (role) => {
    const { cluster, other, observed, run, pass, values, ...ids } = setUp();
    const lock = await run(lockWrites(cluster.embedded(other), WAIT));
    const client = role === 'observer' ? observed : cluster.embedded(ids[role]);
    const log = connectionLog(lock.index, ["INSERT INTO t VALUES ('single')"]);
    await expect(run(commitConnection(client, log, null, WAIT))).rejects.toMatchObject({
      code: 'LOCK_HELD',
      outcome: 'not-applied',
    });
    await run(insert(cluster.embedded(other), lock, 'holder'));
    await pass(100);
    expect(await values()).toEqual(['holder']);
  },
);
