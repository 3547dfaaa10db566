/** Long writes on whole nodes in virtual time: trials, cancellation, order and failover. */

import { afterEach, expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import type { Lock } from '../../../src/client/modules/locks/client.ts';
import { FEATURES } from '../../../src/features/apply.ts';
import type { Node } from '../../../src/node/node.ts';
import type { OpenApplyThread } from '../../../src/node/replica/apply-thread.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { FileError } from '../../../src/platform/files.ts';
import { inProcessThread } from '../../../src/state-machine/database/offload-worker.ts';
import { guardFiles } from '../../../src/storage/file-io.ts';
import { tokenId } from '../../../src/wire/access/token-format.ts';
import { KEY_HASH_BYTES } from '../../../src/wire/command.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { hardStepLimit } from '../../../wasm/limits.ts';
import { others } from '../../support/cluster-setup.ts';
import { expectCode } from '../../support/conformance/client-support.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { execute, operationBytes } from '../../support/entries.ts';
import { MANY_STEPS } from '../../support/expensive-sql.ts';
import { nextEvents } from '../../support/feed-reader.ts';
import { keepDriving, ServedCluster } from '../../support/virtual-clients.ts';

const rows = (count: number) =>
  `WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${count})`;
const LONG = `INSERT INTO t (v) ${MANY_STEPS}`;
const ENDLESS = `${rows(-1)} INSERT INTO t (v) SELECT max(i) FROM n`;
const INSERT = 'INSERT INTO t (v) VALUES (?)';
const PATIENT = { timeoutMs: 600_000 };

let cluster: ServedCluster;
let stop: () => Promise<void>;
let leaderId: number;
/** Inside the first leader, and inside a follower. */
let db: Client;
let follower: Client;
/** Virtual duration of a trial, and the number of long commands that any node has run. */
let trialMs: number;
let longRuns: number;
/** Replaces the first page write of a thread. */
let onWrite: (() => never) | undefined;

const openApplyThread: OpenApplyThread = ({ timers }) => {
  const thread = inProcessThread(engineUnderTest(), FEATURES, null);
  let cancel = (): void => {};
  return {
    ...thread,
    run(work, store, done, progress) {
      if (work.long !== null) longRuns++;
      if (onWrite) vi.spyOn(store, 'write').mockImplementationOnce(onWrite);
      thread.run(work, store, (...result) => {
        const timer = timers.after(progress ? trialMs : 1, () => done(...result));
        cancel = () => {
          timers.cancel(timer);
          store.abort();
        };
      });
    },
    // The statement then runs on the main thread.
    runInView: (_work, _store, done) => timers.after(trialMs, () => done(null)),
    cancel: () => cancel(),
  };
};

async function open(hasThreads: boolean = true, options: object = {}): Promise<void> {
  [trialMs, longRuns] = [1000, 0];
  cluster = new ServedCluster(1, hasThreads ? { openApplyThread, ...options } : options);
  leaderId = cluster.elect().id;
  const patch = {
    softSteps: 100,
    hardSteps: hardStepLimit(100),
    slowSteps: 4000,
    changeMs: 600_000,
    sessionMs: 60_000,
  };
  expect(cluster.write(leaderId, { op: 'settings', patch }).ok).toBe(true);
  stop = keepDriving(cluster.world);
  db = cluster.embedded(leaderId);
  follower = cluster.embedded(others(cluster, leaderId)[0]!);
  await follower.execute('CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
}

const values = () => follower.queryColumn('SELECT v FROM t ORDER BY id');
const sleep = (ms: number) => new Promise<void>((done) => cluster.world.after(ms, done));
const change = (patch: { readonly [name: string]: number }) =>
  new Promise<CommandOutcome>((done) =>
    cluster
      .leader()!
      .service.write(
        { ...writeOf(operationBytes({ op: 'settings', patch })), timeoutMs: 5000 },
        done,
      ),
  ).then(({ ok }) => expect(ok).toBe(true));
const proposals = () => (cluster.leader()!.service.inside as Node).replica.proposals;

/** The long commands and error records in the leader's log. */
function resolutions(): string[] {
  const { entries } = cluster.leader()!.service.log!({ limit: 1000 });
  return entries.flatMap(({ commands }) =>
    commands.flatMap(({ long, failed }) => (long ? 'long' : (failed ?? []))),
  );
}

afterEach(async () => {
  await stop();
  cluster.converge();
});

test('a long write needs no flag and runs once per node; reads and modules continue, and writes keep their order', async () => {
  await open();
  const { index } = await follower.execute(INSERT, ['a']);
  const writes = [follower.execute(LONG), follower.execute(INSERT, ['b']), follower.execute(LONG)];
  await sleep(200);
  writes.push(follower.execute(INSERT, ['c']));
  expect(proposals().longWrite?.sql).toContain('WITH');
  expect(proposals().longWrite?.sql).not.toMatch(/1000000|long/);
  await db.counter('free').add(1);
  expect(await values()).toEqual(['a']);
  const [first] = await Promise.all(writes);
  expect(first).toMatchObject({ rowsAffected: 1, lastInsertRowid: 2 });
  expect(await values()).toEqual(['a', 'long', 'b', 'long', 'c']);
  await stop();
  cluster.converge();
  expect({ longRuns, log: resolutions() }).toEqual({ longRuns: 6, log: ['long', 'long'] });
  stop = keepDriving(cluster.world);
  const events = await nextEvents(follower.changes({ after: index })[Symbol.asyncIterator](), 1);
  expect(events[0]).toMatchObject({ index: first!.index });
});

test('a long write obeys the tables of its token, and its revocation during the trial', async () => {
  await open();
  await db.execute('CREATE TABLE other (v)');
  const { token } = await db.tokens.create('narrow', { rights: ['write'], tables: ['t'] });
  const scope = tokenId(token)! + JSON.stringify([['t'], []]);
  const { service } = cluster.opened(others(cluster, leaderId)[0]!);
  const write = (sql: string) =>
    new Promise<CommandOutcome>((done) => {
      const operation = operationBytes({ op: 'batch', atomic: true, sql });
      service.write({ ...writeOf(operation), scope, ...PATIENT }, done);
    }).then((outcome) => (outcome.ok ? 'ok' : outcome.error.code));
  expect(await write(LONG)).toBe('ok');
  // The first attempt does not reach the second statement.
  expect(await write(`${LONG}; INSERT INTO other VALUES (1)`)).toBe('FORBIDDEN');
  expect(resolutions()).toEqual(['long', 'FORBIDDEN']);
  const revoked = write(LONG);
  await sleep(200);
  await db.tokens.revoke('narrow');
  expect(await revoked).toBe('UNAUTHENTICATED');
  await follower.execute(INSERT, ['next']);
  expect(await values()).toEqual(['long', 'next']);
});

test('a long write conflicts with a write that precedes its trial, and marks its tables at its own index', async () => {
  await open();
  const { index } = await follower.execute(INSERT, ['a']);
  const guarded = (client: Client, at: number) =>
    client.txn([{ sql: LONG }], { guard: { index: at, tables: ['t'] } });
  // Both pass the guard in their first attempts, or the second is postponed.
  const [first, second] = [guarded(db, index), guarded(follower, index)];
  await expectCode(second, 'CONFLICT');
  const committed = (await first)[0]!.index;
  await expectCode(guarded(follower, committed - 1), 'CONFLICT');
  await guarded(follower, committed);
  expect(await values()).toEqual(['a', 'long', 'long']);
});

test('a write that is endless, fails or is stopped leaves only its error in the log, and a timeout nothing', async () => {
  await open();
  const errors = [
    await expectCode(follower.execute(ENDLESS), 'SQL_TIMEOUT'),
    await expectCode(
      follower.txn([{ sql: LONG }, { sql: 'INSERT INTO t VALUES (1, 1)' }]),
      'SQL_CONSTRAINT',
    ),
    await expectCode(db.execute(LONG, [], { timeoutMs: 500 }), 'TIMEOUT'),
  ];
  await sleep(500);
  const stopped = expectCode(follower.execute(LONG), 'ABORTED');
  await sleep(200);
  const { id } = proposals().longWrite!;
  expect([id + 1, id].map((it) => proposals().cancelLongWrite(it))).toEqual([false, true]);
  errors.push(await stopped);
  for (const error of errors) expect(error.outcome).toBe('not-applied');
  await follower.execute(INSERT, ['next']);
  expect(await values()).toEqual(['next']);
  expect(resolutions()).toEqual(['SQL_TIMEOUT', 'SQL_CONSTRAINT', 'ABORTED']);
  // Each node has tried each of them.
  expect(longRuns).toBe(3 * 4);
});

test('a retry joins the running trial, and a lower budget travels with a forwarded write', async () => {
  await open();
  const { service } = cluster.member(others(cluster, leaderId)[0]!);
  const write = (more: object) =>
    new Promise<CommandOutcome>((done) =>
      service.write(
        { ...writeOf(operationBytes(execute(LONG))), timeoutMs: 10_000, ...more },
        done,
      ),
    );
  expect(await write({ maxSteps: 1200 })).toMatchObject({ error: { code: 'SQL_TIMEOUT' } });
  const key = { scope: '', key: 'k', hash: new Uint8Array(KEY_HASH_BYTES) };
  const first = write({ key });
  await sleep(200);
  expect(await write({ key })).toEqual(await first);
  expect(await write({ key })).toEqual(await first);
  expect(await values()).toEqual(['long']);
  expect(resolutions()).toEqual(['SQL_TIMEOUT', 'long']);
});

test('a late retry does not run after the next write', async () => {
  await open(true);
  const { service } = cluster.leader()!;
  const start = (operation: Operation, sequence?: number) => {
    const session = sequence === undefined ? undefined : { id: 5, sequence, acknowledged: 1 };
    const request = { ...writeOf(operationBytes(operation)), session, timeoutMs: 60_000 };
    let cancel = (): void => {};
    const outcome = new Promise<CommandOutcome>((done) => {
      cancel = service.write(request, done);
    });
    return { outcome, cancel };
  };
  await start({ op: 'openSession', session: 5 }).outcome;
  const first = start(execute(LONG), 1);
  await sleep(200);
  first.cancel();
  await sleep(500);
  expect(await start(execute(INSERT, ['next']), 2).outcome).toMatchObject({ ok: true });
  expect(await start(execute(LONG), 1).outcome).toMatchObject({
    error: { code: 'OVERLOADED', outcome: 'not-applied' },
  });
  expect(await values()).toEqual(['next']);
});

test.each([2, 200, 1004, 1008, 1012, 1020])(
  'the write is applied once and in order if the leader dies after %i ms',
  async (ms) => {
    await open();
    const writes = [follower.execute(LONG, [], PATIENT), follower.execute(INSERT, ['b'], PATIENT)];
    await sleep(ms);
    cluster.member(leaderId).process.kill();
    await Promise.all(writes);
    expect(await values()).toEqual(['long', 'b']);
    cluster.member(leaderId).process.restart();
  },
);

test.each(['batch', 'migrate', 'transaction'] as const)(
  'a long %s is applied only if its lock is still held after the trial',
  async (call) => {
    await open();
    function write(lock: Lock, id: number): Promise<unknown> {
      const options = { ...PATIENT, lock };
      if (call === 'batch') return follower.batch(LONG, options);
      if (call === 'migrate') return follower.migrate([{ id, name: 'long', sql: LONG }], options);
      return follower.begin({ ...options, slow: true }).then(async (tx) => {
        await tx.execute(LONG);
        return tx.commit();
      });
    }
    const lock = await db.lock('job');
    await write(lock, 1);
    const refused = expectCode(write(lock, 2), 'LOCK_LOST');
    while (!proposals().longWrite) await sleep(50);
    await lock.release();
    await refused;
    expect(await values()).toEqual(['long']);
  },
);

test('a leader that hands over discards its trial, and its own write moves to the next leader', async () => {
  await open();
  const write = db.execute(LONG, [], PATIENT);
  await sleep(200);
  await new Promise((done) =>
    cluster.member(leaderId).service.admin({ op: 'transfer' }, 5000, done),
  );
  await write;
  expect(cluster.leader()!.id).not.toBe(leaderId);
  expect(await values()).toEqual(['long']);
});

test('a trial restarts when settings change, and outlasts sessionMs', async () => {
  await open();
  trialMs = 70_000;
  const write = follower.execute(LONG, [], PATIENT);
  await sleep(200);
  await change({ resultRows: 1000 });
  await write;
  expect(await values()).toEqual(['long']);
  expect(longRuns).toBeGreaterThanOrEqual(3);
});

test('module operations of a long transaction take effect once, with their results at commit', async () => {
  await open();
  const counter = follower.counter('n');
  const write = follower.txn([{ counter: 'n', add: 1 }, { sql: LONG }]);
  await sleep(200);
  await db.counter('n').add(10);
  await write;
  expect(await counter.get()).toBe(11);
  expect(await values()).toEqual(['long']);
});

test('the operations of a long commit take effect once, and a commit with only operations waits for the trial', async () => {
  await open();
  const tx = await follower.begin({ ...PATIENT, mode: 'immediate', slow: true });
  await tx.addToCommit({ counter: 'n', add: 1 });
  await tx.execute(LONG);
  await tx.savepoint('s');
  await tx.addToCommit({ counter: 'n', add: 100 });
  await tx.rollbackTo('s');
  const committing = tx.commit();
  while (!proposals().longWrite) await sleep(50);
  await db.transaction((other) => other.addToCommit({ counter: 'n', add: 10 }), {
    mode: 'deferred',
  });
  await committing;
  expect([await follower.counter('n').get(), await values()]).toEqual([11, ['long']]);
  // One run on each node: the trial was not discarded.
  await sleep(2000);
  expect(longRuns).toBe(3);
});

test('a long statement does not count towards transactionMs, and commits before the writes that wait for it', async () => {
  await open();
  trialMs = 40_000;
  const tx = await follower.begin({ mode: 'immediate', slow: true });
  await tx.execute(LONG, [], PATIENT);
  await sleep(500);
  trialMs = 1000;
  const waiting = db.execute(INSERT, ['after']);
  await Promise.all([tx.commit(), waiting]);
  expect(await values()).toEqual(['long', 'after']);
  expect(resolutions()).toEqual(['long']);
});

test('a transaction that begins while a write is being deferred sees that write', async () => {
  await open();
  const write = db.execute(LONG);
  const tx = await db.begin({ mode: 'immediate' });
  expect(await tx.queryColumn('SELECT v FROM t')).toEqual(['long']);
  await Promise.all([tx.commit(), write]);
});

test.each([
  ['its disk', new FileError('no-space', 'ENOSPC'), 'OVERLOADED', true],
  ['anything else', new RangeError('out of memory'), 'TRANSACTION_TOO_LARGE', false],
])('a trial that fails because of %s applies nothing', async (_, cause, code, retryable) => {
  await open();
  onWrite = () =>
    guardFiles('pages', () => {
      throw cause;
    });
  await expect(follower.execute(LONG)).rejects.toMatchObject({
    code,
    retryable,
    outcome: 'not-applied',
  });
  onWrite = undefined;
  expect(await follower.queryValue('SELECT count(*) FROM t')).toBe(0);
  await follower.execute(LONG);
});

test('without threads, a write needs `slow` for its steps, but not for its memory', async () => {
  await open(false);
  await expectCode(follower.execute(LONG), 'SQL_TIMEOUT');
  await follower.execute(LONG, [], { slow: true });
  await follower.execute('CREATE TABLE big (b)');
  for (let i = 0; i < 3; i++)
    await follower.execute(`${rows(300)} INSERT INTO big SELECT zeroblob(30000) FROM n`);
  await change({ softMemoryBytes: 4 << 20, cachePages: 64, hardMemoryBytes: 21 << 20 });
  await follower.execute('DROP TABLE big');
  expect(resolutions()).toEqual(['SQL_TIMEOUT', 'long', 'long']);
  expect(cluster.leader()!.id).toBe(leaderId);
});
