/** The write path with several databases, on whole nodes in virtual time: locks, long writes, limits and queues. */

import { afterEach, expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { FEATURES } from '../../../src/features/apply.ts';
import type { WriteRequest } from '../../../src/node/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import type { OpenApplyThread } from '../../../src/node/replica/apply-thread.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { inProcessThread } from '../../../src/state-machine/database/offload-worker.ts';
import { CREATE, DELETE, FORK } from '../../../src/wire/modules/databases.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { whenBegun } from '../../support/busy-engine.ts';
import { others } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { execute } from '../../support/entries.ts';
import { MANY_STEPS } from '../../support/expensive-sql.ts';
import {
  keepDriving,
  ServedCluster,
  type ServedClusterOptions,
} from '../../support/virtual-clients.ts';

const rows = (count: number) =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
const LONG = `INSERT INTO t ${MANY_STEPS}`;
const INSERT = 'INSERT INTO t VALUES (?)';
const IMMEDIATE = { mode: 'immediate' } as const;

let cluster: ServedCluster;
let stop: () => Promise<void>;
let leader: Node;
/** Clients of `main`, `a` (id 1) and `b` (id 2) inside a follower, or inside a single node. */
let db: Client;
let a: Client;
let b: Client;
/** The leader's trials do not finish until their callbacks are called. */
const trials = new Set<() => void>();

const openApplyThread: OpenApplyThread = ({ timers }) => {
  const thread = inProcessThread(engineUnderTest(), FEATURES, null);
  let cancel: (() => void) | null = null;
  return {
    ...thread,
    run(work, store, done, progress) {
      expect(cancel, 'a thread has one task').toBeNull();
      thread.run(work, store, (...result) => {
        const end = (then: () => void) => () => {
          trials.delete(finish);
          cancel = null;
          then();
        };
        const finish: () => void = end(() => done(...result));
        cancel = end(() => store.abort());
        if (progress && timers === leader.options.platform.timers) trials.add(finish);
        else finish();
      });
    },
    cancel: () => cancel?.(),
  };
};

async function open(options: ServedClusterOptions = {}, settings = {}): Promise<void> {
  cluster = new ServedCluster(1, { openApplyThread, ...options });
  const { id, service } = cluster.elect();
  leader = service.inside as Node;
  const patch = { softSteps: 100, hardSteps: hardStepLimit(100), slowSteps: 4000, ...settings };
  expect(cluster.write(id, { op: 'settings', patch }).ok).toBe(true);
  stop = keepDriving(cluster.world);
  db = cluster.embedded(others(cluster, id)[0] ?? id);
  await db.execute('CREATE TABLE t (v)');
  [a, b] = [await fork('a'), await fork('b')];
}

async function fork(name: string): Promise<Client> {
  await db.databases.fork('main', name);
  return db.database(name);
}

const values = (of: Client) => of.queryColumn('SELECT v FROM t');
const sleep = (ms: number) => new Promise<void>((done) => cluster.world.after(ms, done));
const times = <T>(length: number, run: (i: number) => T) =>
  Array.from({ length }, (_, i) => run(i));

async function until(condition: () => boolean): Promise<void> {
  for (let i = 0; i < 1000 && !condition(); i++) await sleep(5);
  expect(condition()).toBe(true);
}

async function finishTrial(): Promise<void> {
  await until(() => trials.size > 0);
  [...trials][0]!();
}

/** Submits a write to the leader immediately. */
function write(database: number, operation: Operation): Promise<CommandOutcome> {
  const request: WriteRequest = {
    database,
    ...writeOf(operation),
    timeoutMs: 60_000,
  };
  return new Promise((done) => cluster.leader()!.service.write(request, done));
}

afterEach(async () => {
  await stop();
  cluster.converge();
  const hashes = cluster.alive.map(({ service }) =>
    (service.inside as Node).replica.stateMachine.databases.hash(),
  );
  expect(new Set(hashes).size).toBe(1);
});

test.for([1, 128])(
  'each database has its own write lock, with maxOpenDatabases %i',
  async (maxOpenDatabases) => {
    await open({ limits: { maxOpenDatabases } });
    const all = [db, a, b];
    const holders = await Promise.all(all.map((one) => one.begin(IMMEDIATE)));
    const drafts = await Promise.all(all.map((one) => one.begin({ mode: 'concurrent' })));
    const held = a.execute(INSERT, ['held']);
    for (const round of [0, 10])
      for (const [i, tx] of [...holders, ...drafts].entries())
        await tx.execute(INSERT, [round + i]);
    for (const [i, tx] of [...holders, ...drafts].entries())
      expect(await tx.queryColumn('SELECT v FROM t')).toEqual([i, 10 + i]);
    // A borrower learns of the waiting writers with its next keep-alive.
    await new Promise<void>((done) => cluster.world.after(200, done));
    const { statements } = await db.statements.list();
    const locks = statements.filter((one) => 'waitingWriters' in one);
    expect(locks.map((one) => `${one.database} ${one.waitingWriters}`).sort()).toEqual([
      'a 1',
      'b 0',
      'undefined 0',
    ]);
    await holders[2]!.rollback();
    for (const tx of [drafts[2]!, holders[0]!, holders[1]!]) await tx.commit();
    await held;
    expect(await Promise.all(all.map(values))).toEqual([
      [0, 10],
      [1, 11, 'held'],
      [5, 15],
    ]);
  },
);

test('a long write holds up only its own database, also within one session', async () => {
  await open();
  const remote = cluster.connect([1, 2, 3]);
  const ofA = [remote.database('a').execute(LONG), remote.database('a').execute(INSERT, ['after'])];
  await until(() => trials.size === 1);
  const before = leader.replica.raft.lastIndex;
  await remote.execute(INSERT, ['main']);
  // It needs the apply thread.
  await remote.database('b').execute(`${rows(10_000)} INSERT INTO t SELECT max(i) FROM n`);
  expect(leader.replica.raft.lastIndex).toBe(before + 2);
  const more = [remote.database('b').execute(LONG), remote.execute(LONG)];
  await until(() => leader.statements.handle({}).statements.length === 3);
  await until(() => trials.size === 3);
  for (let i = 0; i < 3; i++) await finishTrial();
  await Promise.all([...ofA, ...more]);
  expect(await Promise.all([db, a, b].map(values))).toEqual([
    ['main', 'long'],
    ['long', 'after'],
    [10_000, 'long'],
  ]);
  await remote.close();
});

test('a long write gets a turn beside three that do not finish, and the stopped one starts again', async () => {
  await open({ size: 1 });
  const all = [db, a, b, await fork('c')];
  const writes: Promise<unknown>[] = [];
  for (const one of all.slice(0, 3)) {
    writes.push(one.execute(LONG));
    await until(() => trials.size === writes.length);
  }
  const [first, second, third] = trials;
  const last = all[3]!.execute(LONG);
  await until(() => !trials.has(third!));
  expect([...trials].slice(0, 2)).toEqual([first, second]);
  [...trials][2]!();
  await last;
  for (let i = 0; i < 3; i++) await finishTrial();
  await Promise.all(writes);
  expect(await Promise.all(all.map(values))).toEqual(times(4, () => ['long']));
});

test('deleting a database ends its transactions, long writes and waiting writes', async () => {
  await open();
  const tx = await a.begin(IMMEDIATE);
  await tx.execute(INSERT, [1]);
  const calls = [
    a.execute(INSERT, [2]),
    a.begin(IMMEDIATE),
    b.execute(LONG),
    b.execute(INSERT, [3]),
  ];
  const failures = calls.map((call) => expectCode(call, 'NOT_FOUND'));
  await until(() => trials.size === 1);
  for (const name of ['a', 'b']) await db.databases.delete(name);
  await Promise.all(failures);
  await fork('a');
  await expect(tx.commit()).rejects.toMatchObject({ outcome: 'not-applied' });
  expect(await values(a)).toEqual([]);
  await until(() => ![1, 2].some((id) => leader.replica.proposals.gate!.has(id)));
  expect(trials.size).toBe(0);
});

test("a locked database fills neither the node's session, its queue nor its transaction slots", async () => {
  await open(
    { size: 1, limits: { maxPendingWrites: 12, maxTransactions: 4 } },
    { sessionWindow: 16 },
  );
  const tx = await a.begin(IMMEDIATE);
  const held = times(14, (i) => write(1, execute(INSERT, [i])));
  for (let i = 0; i < 20; i++) await Promise.all([db, b].map((one) => one.execute(INSERT, [i])));
  for (let i = 0; i < 3; i++) await (await a.begin({ mode: 'deferred' })).query('SELECT 1');
  await expectCode(a.begin(IMMEDIATE), 'OVERLOADED');
  await b.begin(IMMEDIATE);
  await tx.commit();
  const codes = (await Promise.all(held)).map((one) => one.ok || one.error.code);
  expect(codes).toEqual(times(14, (i) => i < 12 || 'OVERLOADED'));
});

test('writes continue after the pooled sessions have expired', async () => {
  await open({ size: 1 }, { sessionMs: 60_000 });
  for (const round of [0, 2]) {
    await Promise.all(
      [db, a, b].flatMap((one) => times(2, (i) => one.execute(INSERT, [round + i]))),
    );
    cluster.world.run(61_000);
    expect(leader.replica.stateMachine.main.stats()['sessions']).toBe(0);
  }
  for (const one of [db, a, b]) expect(await values(one)).toEqual([0, 1, 2, 3]);
});

test("errors name the database's limit", async () => {
  await open({ size: 1 });
  await db.databases.setLimits('a', { writeSteps: 1000, transactionMs: 300, maxBytes: 262_144 });
  const names = (call: Promise<unknown>, limit: string) =>
    expect(call).rejects.toThrow(`(limit ${limit} of this database)`);
  await Promise.all([names(a.execute(LONG), 'writeSteps'), finishTrial()]);
  await names((await a.begin(IMMEDIATE)).execute(LONG), 'writeSteps');
  const [limited, free] = [await a.begin(IMMEDIATE), await b.begin(IMMEDIATE)];
  await sleep(500);
  await names(limited.query('SELECT 1'), 'transactionMs');
  await free.query('SELECT 1');
  await names(a.execute('INSERT INTO t VALUES (zeroblob(300000))'), 'maxBytes');
});

test('a cluster operation without a code goes to main', async () => {
  await open({ size: 1 });
  expect(await write(1, { op: 'settings', patch: { resultRows: 7 } })).toMatchObject({ ok: true });
  expect(leader.replica.stateMachine.main.settings()['resultRows']).toBe(7);
});

test('interleaved writes get one entry per database, and all are proposed together', async () => {
  await open();
  for (let i = 3; i <= 10; i++) await fork(`t${i}`);
  const burst = () => Promise.all(times(40, (i) => write(1 + (i % 10), execute(INSERT, [i]))));
  await burst();
  const { raft, proposals } = leader.replica;
  const before = raft.lastIndex;
  const done = burst();
  proposals.flush(raft);
  expect(raft.lastIndex).toBe(before + 10);
  expect((await done).map(({ index }) => index - before)).toEqual(times(40, (i) => 1 + (i % 10)));
});

test('changes of the catalog keep their place among the writes and among each other', async () => {
  await open({ size: 1 });
  const call = ({ code }: { code: number }, ...params: string[]) =>
    write(0, { op: 'call', code, params });
  const outcomes = await Promise.all([
    ...times(100, (i) => write(1, execute(INSERT, [i]))),
    call(FORK, 'a', 'c'),
    write(1, execute(INSERT, ['late'])),
    call(FORK, 'c', 'd'),
    call(DELETE, 'a'),
    call(CREATE, 'a'),
  ]);
  expect(outcomes.filter(({ ok }) => !ok)).toEqual([]);
  expect(await values(db.database('d'))).toEqual(times(100, (i) => i));
});

test('beside databases that flood with expensive writes, most writes of another wait for none of them', async () => {
  let isFlooding = false;
  await open({
    size: 1,
    engine: (real, _, runtime) =>
      whenBegun(real, () => {
        if (isFlooding && leader.replica.stateMachine.databases.applying !== 0) runtime.work(15);
      }),
  });
  isFlooding = true;
  let flooded = 0;
  const flood = times(200, (i) =>
    write(1 + (i % 2), execute(INSERT, [i])).then(({ ok }) => (flooded += Number(ok))),
  );
  let undisturbed = 0;
  for (let i = 0; i < 200; i++) {
    const before = flooded;
    await sleep(10);
    await db.execute(INSERT, [i]);
    if (flooded === before) undisturbed++;
  }
  expect(undisturbed).toBeGreaterThan(150);
  expect(flooded).toBeGreaterThan(24);
  expect(flooded).toBeLessThan(100);
  await Promise.all(flood);
  expect(await values(a)).toEqual(times(100, (i) => 2 * i));
});

test('records expire while only another database is written, and without opening theirs', async () => {
  await open({ size: 1 });
  const { stateMachine } = leader.replica;
  const { databases } = stateMachine;
  const next = () => [stateMachine.main.modules!.nextExpiry(), databases.nextExpiry()];
  for (const one of [db, a]) await one.cache('c').set('key', 1, { ttlMs: 300 });
  expect(next()).not.toContain(Infinity);
  const tx = await b.begin(IMMEDIATE);
  const pending = b.execute(INSERT, [1]);
  await sleep(500);
  expect(next()).toEqual([Infinity, Infinity]);
  await Promise.all([tx.commit(), pending]);
  expect(databases.openCount).toBe(1);
  cluster.world.run(100_000);
  expect(databases.openCount).toBe(0);
});

test("a fork holds none of its source's locks, and continues its fencing tokens", async () => {
  await open({ size: 1 });
  const held = await db.lock('l');
  const ofFork = await (await fork('c')).lock('l');
  expect(ofFork.token).toBeGreaterThan(held.token);
  await Promise.all([held.release(), ofFork.release()]);
});

test('fencing tokens continue above those of a deleted database of the same name', async () => {
  await open({ size: 1 });
  const old = await (await fork('c')).lock('l');
  await old.release();
  await db.databases.delete('c');
  const later = await (await fork('c')).lock('l');
  expect(later.token).toBeGreaterThan(old.token);
  await later.release();
});

test('the lock of another database fences no transaction, even with the same key and token', async () => {
  await open({ size: 1 });
  const other = await fork('c');
  const [ofMain, ofOther] = [await db.lock('l'), await other.lock('l')];
  expect(ofMain.token).toBe(ofOther.token);
  const write = [{ sql: 'CREATE TABLE fenced (v)' }];
  await expect(other.txn(write, { lock: ofMain })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await expect(db.txn(write, { lock: ofOther })).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  await db.database('c').txn(write, { lock: ofOther });
  await db.database('main').txn(write, { lock: ofMain });
  await Promise.all([ofMain.release(), ofOther.release()]);
});
