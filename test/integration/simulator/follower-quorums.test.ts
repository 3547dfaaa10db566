/** With three voters, a follower needs one round trip for a read or a write (rules F1 to F8). In virtual time. */
import { afterEach, describe, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { Lane } from '../../../src/transport/contract.ts';
import { administer } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { keepDriving, ServedCluster } from '../../support/virtual-clients.ts';

const ONE_WAY_MS = 20;
const ROUND_TRIP_MS = 2 * ONE_WAY_MS;
const ADD = 'UPDATE t SET n = n + 1 RETURNING n';
const READ = 'SELECT n FROM t';

let cluster: ServedCluster;
let stop: () => Promise<void>;
/** The embedded clients of the leader, node 1, and of two followers. */
let atLeader: Client;
let db: Client;
let atOther: Client;

async function open(options: ConstructorParameters<typeof ServedCluster>[1] = {}): Promise<void> {
  const world = {
    path: { latencyMs: [ONE_WAY_MS, ONE_WAY_MS] },
    disk: { syncMs: [1, 1] },
  } as const;
  cluster = new ServedCluster(1, { world, ...options });
  cluster.elect();
  expect(administer(cluster, 1, { op: 'transfer', to: 1 })).toBeNull();
  stop = keepDriving(cluster.world);
  [atLeader, db, atOther] = [1, 2, 3].map((id) => cluster.embedded(id)) as [Client, Client, Client];
  await db.batch('CREATE TABLE t (n CHECK (n >= 0)); INSERT INTO t VALUES (0)');
  await sleep(1000);
}

const sleep = (ms: number) => new Promise<void>((done) => cluster.world.after(ms, done));

async function roundTrips(run: () => Promise<unknown>): Promise<number> {
  await sleep(5 * ROUND_TRIP_MS);
  const from = cluster.world.nowMs;
  await run();
  return Math.round((cluster.world.nowMs - from) / ROUND_TRIP_MS);
}

afterEach(async () => {
  await stop();
  cluster.world.network.healAll();
  cluster.converge();
});

describe('round trips of a follower', () => {
  test.each([
    ['three voters', 1, {}],
    ['five voters', 2, { size: 5 }],
    ['a member below feature level 8', 2, { featureLevel: { 3: 7 } }],
  ])('with %s, a read or write takes %i', async (_, expected, options) => {
    await open(options);
    expect(await roundTrips(() => db.query(READ))).toBe(expected);
    expect(await roundTrips(() => db.execute(ADD))).toBe(expected);
    expect(await roundTrips(() => db.txn([{ sql: ADD }, { sql: ADD }]))).toBe(expected);
  });

  test('consecutive writes take one each', async () => {
    await open();
    async function writeFive(): Promise<void> {
      for (let i = 0; i < 5; i++) await db.execute(ADD);
    }
    expect(await roundTrips(writeFive)).toBe(5);
  });

  test('F8: concurrent writes of both followers take one, and each gets its own result', async () => {
    await open();
    await atOther.execute(ADD);
    const tags = Array.from({ length: 20 }, (_, i) => i);
    const write = async (tag: number) => {
      const { rows } = await (tag % 2 ? db : atOther).execute(`${ADD}, ? AS tag`, [tag]);
      expect(rows).toMatchObject([{ tag }]);
    };
    expect(await roundTrips(() => Promise.all(tags.map(write)))).toBe(1);
  });

  test.each(['immediate', 'concurrent'] as const)(
    'F8: the commit of a transaction in the mode %s takes one',
    async (mode) => {
      await open();
      const tx = await db.begin({ mode });
      await tx.execute(ADD);
      expect(await roundTrips(() => tx.commit())).toBe(1);
      expect(await atOther.queryValue(READ)).toBe(1);
    },
  );

  test('F8: an error and a change of settings come from the leader', async () => {
    await open();
    const fail = () => expectCode(db.execute('UPDATE t SET n = -1'), 'SQL_CONSTRAINT');
    expect(await roundTrips(fail)).toBe(2);
    expect(await roundTrips(() => db.settings.set({ readLeaseMs: 0 }))).toBe(2);
  });
});

describe('a write that a follower has acknowledged before the leader knows of its commit', () => {
  /** Node 2 alone stores the entry, and its acknowledgement takes long. */
  async function writeUnnoticed(): Promise<void> {
    const { network } = cluster.world;
    network.cut('n1', 'n3');
    const write = db.execute(ADD);
    await sleep(1.5 * ONE_WAY_MS);
    network.cut('n2', 'n1');
    await write;
    expect(await atLeader.queryValue(READ, [], { consistency: 'stale' })).toBe(0);
    cluster.world.after(3 * ROUND_TRIP_MS, () => network.healAll());
  }

  test('F5: is seen by linearizable reads on the other nodes', async () => {
    await open();
    await writeUnnoticed();
    expect(await Promise.all([atLeader.queryValue(READ), atOther.queryValue(READ)])).toEqual([
      1, 1,
    ]);
  });

  test("F6: is seen by a read under the leader's lease", async () => {
    await open();
    await atLeader.settings.set({ readLeaseMs: 5000 });
    for (let i = 0; i < 5; i++) await atLeader.query(READ);
    expect(await roundTrips(() => atLeader.query(READ))).toBe(0);
    await writeUnnoticed();
    expect(await atLeader.queryValue(READ)).toBe(1);
  });

  test.each(['deferred', 'concurrent', 'immediate', 'readonly'] as const)(
    'F6: is seen by a transaction on the leader in the mode %s',
    async (mode) => {
      await open();
      await writeUnnoticed();
      const tx = await atLeader.begin({ mode });
      expect(await tx.queryValue(READ)).toBe(1);
      await tx.rollback();
    },
  );

  test('F6: counts towards the lag of the other nodes', async () => {
    /** The replica that confirms the leader, but gets no entries. */
    let starved = 0;
    await open({
      transport(transport) {
        const send = transport.send.bind(transport);
        transport.send = (to, lane, ...rest) =>
          (to === starved && lane === Lane.bulk) || send(to, lane, ...rest);
        return transport;
      },
    });
    starved = (cluster.opened(3).service.inside as Node).self;
    const write = db.execute(ADD);
    await sleep(1.5 * ONE_WAY_MS);
    cluster.world.network.cut('n2', 'n1');
    await write;
    await sleep(600);
    for (const client of [atLeader, atOther]) {
      const { rows, lagMs } = await client.queryRaw(READ, [], { consistency: 'stale' });
      expect(rows).toEqual([[0]]);
      expect(lagMs).toBeGreaterThanOrEqual(600);
    }
    starved = 0;
  });

  test('F2: survives the leader', async () => {
    await open();
    await writeUnnoticed();
    cluster.member(1).process.kill();
    expect(await atOther.queryValue(READ)).toBe(1);
    cluster.member(1).process.restart();
  });
});
