/** Incidents 57 to 60: outcomes reported to clients, and SQL that could make replicas diverge. */
import { expect, onTestFinished, test } from 'vitest';
import { DEFAULT_SETTINGS } from '../../../src/state-machine/settings/settings.ts';
import { engineLimits } from '../../../src/state-machine/settings/state.ts';
import { Lane } from '../../../src/transport/contract.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import type { Engine, EngineHost } from '../../../wasm/engine.ts';
import { memoryMargin } from '../../../wasm/limits.ts';
import { founded, others, startWrite } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { drive, keepDriving, ServedCluster } from '../../support/virtual-clients.ts';
import type { VirtualMember } from '../../support/virtual-cluster.ts';
import { insert, leaveBehind, metric, ON_DEMAND, roles, rowsAt, tampering } from './nodes.ts';

const INSERT = 'INSERT INTO t (v) VALUES (random())';

function served(seed: string): ServedCluster {
  const cluster = new ServedCluster(seed);
  cluster.execute(cluster.elect().id, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  return cluster;
}

test('57 the response to a write is lost with its node, and the client retries on another → it is applied once, and returns the first result (rqlite #1628)', async () => {
  const cluster = served('57');
  const { world } = cluster;
  const [leader, follower] = roles(cluster);
  const client = cluster.connect([1, 2, 3]);
  await drive(world, client.execute('DELETE FROM t'));
  await drive(world, new Promise<void>((done) => world.after(500, done)));
  world.network.cut(leader.process.name, world.processes.at(-1)!.name);
  let isAnswered = false;
  const write = client.execute(`${INSERT} RETURNING id, v`).finally(() => (isAnswered = true));
  await drive(world, new Promise<void>((done) => world.after(200, done)));
  const [first] = cluster.rows(follower.id, 'SELECT id, v FROM t');
  expect([first?.length, isAnswered]).toEqual([2, false]);
  leader.process.kill();
  expect((await drive(world, write)).rows).toEqual([{ id: first![0], v: first![1] }]);
  expect(cluster.rows(follower.id, 'SELECT id, v FROM t')).toEqual([first]);
});

test('58 a second leader truncates a write from the log of the first, and a third commits it → its outcome is unknown, and it is applied once (openraft #2095)', () => {
  /** Decides which frames are delivered, by sender, receiver and lane. */
  let passes = (_from: number, _to: number, _lane: Lane): boolean => true;
  const transport = tampering(({ from, to, lane }, parts) =>
    passes(from, to, lane) ? parts : null,
  );
  const cluster = founded('58', { size: 5, transport });
  const first = cluster.leader()!;
  const [third, second, ...voters] = others(cluster, first.id).map((id) => cluster.member(id));
  const isVoter = (id: number): boolean => voters.some((voter) => voter.id === id);
  const links = ({ id }: VirtualMember, from: number, to: number): boolean =>
    (from === id && isVoter(to)) || (to === id && isVoter(from));
  const index = cluster.converge().index + 1;
  const termAt = ({ service }: VirtualMember): number | undefined =>
    service.log!({ from: index, limit: 1 }).entries.find((entry) => entry.index === index)?.term;
  const { term } = cluster.status(first.id);

  passes = (from, to) => from === first.id && to === third!.id;
  const write = startWrite(cluster, first.service, INSERT, { timeoutMs: 8000 });
  cluster.until(() => termAt(third!) === term, 500, 'the write does not reach the third');

  // The voters elect the second node, whose entries reach only the first.
  passes = (from, to, lane) => lane === Lane.control && links(second!, from, to);
  cluster.until(() => cluster.leader() === second, 5000, 'the second does not lead');
  passes = (from, to) => [from, to].every((id) => id === first.id || id === second!.id);
  cluster.until(() => termAt(first)! > term, 1000, 'the write is not cut');
  expect(write.outcome).toBeNull();
  second!.process.kill();
  cluster.until(() => write.outcome !== null, 10_000, 'no outcome');
  expect(write.outcome).toMatchObject({ ok: false, error: { outcome: 'unknown' } });

  passes = (from, to) => links(third!, from, to);
  expect(cluster.elect()).toBe(third);
  passes = () => true;
  second!.process.restart();
  cluster.converge();
  expect(termAt(first)).toBe(term);
  expect(rowsAt(cluster, first.id)).toBe(1);
});

test('59 the leader is partitioned during a transaction → it is rolled back, waiting writes complete, and its client continues (dqlite #46, #354)', async () => {
  const cluster = served('59');
  const [leader, follower] = roles(cluster);
  onTestFinished(keepDriving(cluster.world));
  const [db, other] = [cluster.embedded(leader.id), cluster.embedded(follower.id)];
  const tx = await db.begin({ mode: 'immediate' });
  await tx.execute("INSERT INTO t (v) VALUES ('half')");
  let isAnswered = false;
  const waiting = other.execute("INSERT INTO t (v) VALUES ('waited')").then(() => {
    isAnswered = true;
  });
  await new Promise<void>((done) => cluster.world.after(100, done));
  expect(isAnswered).toBe(false);
  cluster.world.network.isolate(leader.process.name);
  await waiting;
  expect(cluster.leader()).not.toBe(leader);
  cluster.world.network.healAll();
  expect((await expectCode(tx.commit(), 'TRANSACTION_ENDED')).outcome).toBe('not-applied');
  const next = await db.begin({ mode: 'immediate' });
  await next.execute("INSERT INTO t (v) VALUES ('next')");
  await next.commit();
  expect(await db.queryColumn('SELECT v FROM t ORDER BY id')).toEqual(['waited', 'next']);
});

test('59 a snapshot replaces the entry that a write waits for → the write is resent, and completes (rule S9, openraft #1761)', () => {
  const cluster = founded('59', { checkpoint: { bytes: 2000, ms: 500 } });
  const [old] = roles(cluster);
  cluster.world.network.isolate(old.process.name);
  const write = startWrite(cluster, old.service, INSERT, { timeoutMs: 600_000 });
  cluster.world.run(5000);
  for (let round = 0; round < 4; round++) {
    insert(cluster, 10, 1000);
    cluster.world.run(2000);
  }
  expect(write.answers).toBe(0);
  cluster.world.network.healAll();
  cluster.until(() => write.answers > 0, 20_000, 'not answered');
  expect(metric(old, 'snapshot_received_bytes_total')).toBeGreaterThan(0);
  expect(write.outcome).toMatchObject({ ok: true });
  cluster.converge();
  expect(rowsAt(cluster, old.id)).toBe(41);
});

const SCHEMA = `CREATE TABLE a (id INTEGER PRIMARY KEY, v UNIQUE, r DEFAULT (random()), at DEFAULT CURRENT_TIMESTAMP);
  CREATE TRIGGER noted AFTER INSERT ON a BEGIN
    INSERT INTO t (v) VALUES (hex(randomblob(8)) || strftime('%f', 'now') || last_insert_rowid());
  END`;
const SOFT_BYTES = 4 * 1024 * 1024;
/** Settings under which the memory budget runs out before the step budget. */
const LITTLE_MEMORY = {
  softSteps: 100_000,
  hardSteps: 200_000,
  cachePages: 64,
  softMemoryBytes: SOFT_BYTES,
  hardMemoryBytes: SOFT_BYTES + memoryMargin({ ...engineLimits(DEFAULT_SETTINGS), cachePages: 64 }),
};
const NUMBERS = 'WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 400)';
const VALUES = [-0, new Uint8Array([0, 255]), 2n ** 63n - 1n, -(2n ** 63n), 2 ** 63];

/**
 * Operations whose results could differ between replicas, and the error code that each must return.
 */
const TREACHEROUS: readonly (readonly [Operation, string | null])[] = [
  [{ op: 'execute', sql: 'INSERT INTO a (v) VALUES (last_insert_rowid())' }, 'SQL_NOT_ALLOWED'],
  [
    {
      op: 'batch',
      atomic: true,
      sql: 'INSERT INTO a DEFAULT VALUES; UPDATE a SET r = last_insert_rowid() + changes()',
    },
    null,
  ],
  [{ op: 'execute', sql: 'UPDATE a SET r = random() RETURNING id, r' }, null],
  [{ op: 'execute', sql: 'INSERT INTO a (r) VALUES (?)', params: [Number.NaN] }, 'BAD_REQUEST'],
  [{ op: 'execute', sql: 'INSERT INTO a (r) VALUES (9e999 - 9e999), (9e999), (-0.0)' }, null],
  ...VALUES.map((value): [Operation, null] => [
    { op: 'execute', sql: 'INSERT INTO a (r) VALUES (?)', params: [value] },
    null,
  ]),
  [
    {
      op: 'batch',
      atomic: false,
      sql: `INSERT INTO a (v) VALUES ('one'); INSERT INTO a (v) VALUES ('two'), ('one');
        ALTER TABLE a ADD COLUMN w DEFAULT 7; UPDATE a SET w = random()`,
    },
    null,
  ],
  [
    { op: 'batch', atomic: true, sql: "CREATE TABLE b (x); INSERT INTO a (v) VALUES ('one')" },
    'SQL_CONSTRAINT',
  ],
  [
    {
      op: 'execute',
      sql: `INSERT INTO a (v) SELECT count(*) FROM (${NUMBERS} SELECT DISTINCT randomblob(60000) FROM n)`,
    },
    null,
  ],
  // Unlike the temporary b-tree above, the arguments of a function cannot spill.
  [
    {
      op: 'execute',
      sql: `INSERT INTO a (v) SELECT length(max(${Array(20).fill('randomblob(2000000)')}))`,
    },
    'TRANSACTION_TOO_LARGE',
  ],
  [{ op: 'execute', sql: 'INSERT INTO a (v) SELECT random() FROM a ORDER BY random()' }, null],
];

test('60 randomness, time, counters, unusual values, partial failures and memory exhaustion, on old replicas and one restored from a snapshot → equal pages after each', () => {
  const cluster = founded('60', ON_DEMAND);
  const [leader, restored] = roles(cluster);
  expect(cluster.write(leader.id, { op: 'settings', patch: LITTLE_MEMORY }).ok).toBe(true);
  expect(cluster.write(leader.id, { op: 'batch', atomic: true, sql: SCHEMA }).ok).toBe(true);
  leaveBehind(cluster, restored, () => {
    cluster.execute(leader.id, 'INSERT INTO a (v) VALUES (random())');
  });
  restored.process.clock.jumpWall(3_600_000);
  restored.process.restart();
  cluster.converge();
  expect(metric(restored, 'snapshot_received_bytes_total')).toBeGreaterThan(0);
  for (const [operation, code] of TREACHEROUS) {
    const outcome = cluster.write(restored.id, operation);
    expect(outcome.ok ? null : outcome.error.code).toBe(code);
    cluster.converge();
  }
  expect(cluster.rows(restored.id, "SELECT v FROM a WHERE v IN ('one', 'two')")).toEqual([['one']]);
});

/** Wraps `real` so that its instance traps when a statement requests randomness while `isDue`. */
function trapping(real: Engine, isDue: () => boolean): Engine {
  const trapped = (host: EngineHost): EngineHost =>
    new Proxy(host, {
      get(target, name) {
        const value = Reflect.get(target, name);
        if (typeof value !== 'function') return value;
        return (...args: unknown[]): unknown => {
          if (name === 'random' && isDue()) throw new Error('a trap');
          return value.apply(target, args);
        };
      },
    });
  return {
    ...real,
    id: real.id,
    capabilities: real.capabilities,
    openWriter: (store, host, limits) => real.openWriter(store, trapped(host), limits),
    openReaders: (store, host, limits) => real.openReaders(store, host, limits),
  };
}

test.each([
  ['once', 1, true],
  ['again and again', Number.POSITIVE_INFINITY, false],
])(
  '60 the engine of one replica traps %s → it reaches the same pages as the others, or halts',
  (_, times, survives) => {
    let victim = 0;
    let traps = 0;
    const cluster = founded('60', {
      engine: (engine, id) => trapping(engine, () => id === victim && traps++ < times),
    });
    const [leader, follower] = roles(cluster);
    const before = cluster.converge();
    victim = follower.id;
    cluster.execute(leader.id, INSERT);
    cluster.world.run(1000);
    expect(traps).toBeGreaterThan(1);
    expect(follower.service.live().ok).toBe(survives);
    if (!survives) {
      expect(cluster.status(follower.id).index).toBe(before.index);
      victim = 0;
      follower.process.restart();
    }
    cluster.converge();
    expect(rowsAt(cluster, follower.id)).toBe(1);
  },
);
