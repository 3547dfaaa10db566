/** Tests listing and cancelling running statements across a cluster. */
import { expect, test, vi } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { createEmbeddedClient } from '../../../src/client/embedded.ts';
import type { Node } from '../../../src/node/node.ts';
import type { RunningStatement } from '../../../src/node/statements-contract.ts';
import { virtualThreads } from '../../../src/tools/simulator/cluster/virtual-thread.ts';
import type { Random } from '../../../src/tools/simulator/virtual/random.ts';
import { others } from '../../support/cluster-setup.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { runningCluster } from '../../support/running-cluster.ts';
import type { ServedClusterOptions } from '../../support/virtual-clients.ts';
import { VirtualObserver } from '../../support/virtual-observers.ts';

const MANY_ROWS =
  "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i, 'secret' FROM n";
/** About 6,000 steps, which exceeds the ordinary budget. */
const LONG_WRITE = `INSERT INTO t SELECT 'secret' WHERE ${Array.from(
  { length: 20 },
  (_, i) => `instr(zeroblob(${1_000_000 + i}), x'00')`,
).join(' + ')}`;
const NOT_APPLIED = { code: 'ABORTED', outcome: 'not-applied' };

/** Three nodes whose apply threads take two seconds per entry, with a client that stays at each. */
async function start(seed: string, options: ServedClusterOptions = {}) {
  const delays = { pick: () => 1000 } as unknown as Random;
  const openApplyThread = virtualThreads([engineUnderTest()], delays);
  const { cluster, pass } = runningCluster(seed, { openApplyThread, ...options });
  const leader = cluster.leader()!.id;
  const [follower, third] = others(cluster, leader) as [number, number];
  const at = (id: number): Client => cluster.connect([id], { followLeader: false });
  const operator = at(third);
  await operator.execute('CREATE TABLE t (v)');
  const list = async (): Promise<readonly RunningStatement[]> =>
    (await operator.statements.list()).statements;
  return { cluster, pass, leader, follower, third, at, operator, list };
}

function failureOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => null,
    (error) => error,
  );
}

test('any node lists the statements of all nodes, oldest first and without values', async () => {
  const { cluster, pass, leader, follower, at, operator, list } = await start('list');
  expect(await operator.statements.list()).toEqual({ statements: [], missing: [] });
  const rows = cluster.embedded(follower).stream(MANY_ROWS)[Symbol.asyncIterator]();
  await rows.next();
  await pass(100);
  const holder = await at(follower).begin();
  await holder.execute("INSERT INTO t VALUES (?), ('secret') -- secret", ['secret']);
  await pass(100);
  const waiter = at(leader).begin({ mode: 'immediate' });
  const write = at(leader).execute('INSERT INTO t VALUES (1)');
  await pass(100);

  const statements = await list();
  expect(statements).toMatchObject([
    { node: follower, kind: 'stream', state: 'idle', token: null },
    { node: leader, kind: 'transaction', state: 'idle', waitingWriters: 2 },
    { node: leader, kind: 'transaction', state: 'waiting', sql: 'BEGIN IMMEDIATE' },
  ]);
  expect(statements[1]!.sql).toBe('INSERT INTO t VALUES (?)');
  expect(statements[2]).not.toHaveProperty('waitingWriters');
  expect(JSON.stringify(statements)).not.toContain('secret');
  const embedded = await cluster.embedded(leader).statements.list();
  expect(embedded.statements.map(({ id }) => id)).toEqual(statements.map(({ id }) => id));

  await operator.statements.cancel(statements[0]!.id);
  const drain = async (): Promise<void> => {
    while (!(await rows.next()).done);
  };
  await expect(drain()).rejects.toMatchObject(NOT_APPLIED);

  await operator.statements.cancel(statements[1]!.id);
  await (await waiter).rollback();
  await write;
  const ended = { code: 'TRANSACTION_ENDED', outcome: 'not-applied' };
  await expect(holder.commit()).rejects.toMatchObject(ended);
  expect(await operator.queryColumn('SELECT v FROM t')).toEqual([1]);
  expect(await list()).toEqual([]);
});

test('a cancelled long write applies nothing, and the writers that waited continue', async () => {
  const { cluster, pass, leader, follower, at, operator, list } = await start('cancel');
  const long = failureOf(at(follower).execute(LONG_WRITE));
  while (!(await list()).some(({ progress }) => progress)) await pass(100);
  const waiting = [1, 2, 3].map((v) => at(leader).execute('INSERT INTO t VALUES (?)', [v]));
  await pass(500);
  const [write, ...rest] = await list();
  expect(rest).toEqual([]);
  expect(write).toMatchObject({ node: leader, kind: 'write', state: 'running', waitingWriters: 3 });
  expect(write!.progress!.maxSteps).toBeGreaterThan(write!.progress!.steps);
  expect(write!.sql).toMatch(/^INSERT INTO t SELECT \? WHERE/);

  expect(await operator.statements.cancel(write!.id)).toMatchObject({ id: write!.id });
  expect(await long).toMatchObject(NOT_APPLIED);
  await Promise.all(waiting);
  expect(await operator.queryColumn('SELECT v FROM t ORDER BY v')).toEqual([1, 2, 3]);
  await expect(operator.statements.cancel(write!.id)).rejects.toMatchObject({ code: 'NOT_FOUND' });
  cluster.converge();
});

test('a committed write is listed on the nodes that apply it, and cannot be cancelled', async () => {
  const { cluster, leader, follower, third, at, operator, list } = await start('committed');
  // Without the leader's trial, the followers start after the commit.
  const { trials } = (cluster.member(leader).service.inside as Node).peering!;
  vi.spyOn(trials, 'share').mockImplementation(() => {});
  await at(leader).execute(LONG_WRITE);
  let statements = await list();
  while (statements.length < 2) statements = await list();
  expect(statements.map(({ node }) => node).sort()).toEqual([follower, third].sort());
  for (const statement of statements) {
    expect(statement).toMatchObject({ kind: 'write', state: 'committed' });
    expect(statement.sql).toMatch(/^INSERT INTO t SELECT \? WHERE/);
    const refusal = await failureOf(operator.statements.cancel(statement.id));
    expect(refusal).toMatchObject({ code: 'CONFLICT' });
  }
  expect(await operator.queryValue('SELECT count(*) FROM t')).toBe(1);
});

test('the list names the nodes that it lacks, and needs no quorum', async () => {
  const { cluster, pass, leader, follower, third, operator } = await start('missing');
  await cluster.embedded(third).stream(MANY_ROWS)[Symbol.asyncIterator]().next();
  cluster.member(leader).process.kill();
  cluster.member(follower).process.pause();
  await pass(50);
  const { statements, missing } = await operator.statements.list();
  expect(statements).toMatchObject([{ node: third }]);
  expect(missing.map(({ node }) => node)).toEqual([leader, follower].sort());
  await operator.statements.cancel(statements[0]!.id);
  const refusal = await failureOf(operator.statements.cancel(`${leader}-00000000`));
  expect(refusal).toMatchObject({ code: 'NOT_READY' });
});

test('the lock holder is listed even if its node has too many older statements', async () => {
  const limits = { maxOpenStreams: 300 };
  const { cluster, pass, leader, at, operator } = await start('many', { limits });
  const { service } = cluster.member(leader);
  for (let i = 0; i < 210; i++)
    service.stream({ sql: MANY_ROWS, consistency: 'stale', timeoutMs: 1000 }, () => {});
  await pass(10);
  await at(leader).begin({ mode: 'immediate' });
  const { statements, missing } = await operator.statements.list();
  expect(statements).toHaveLength(200);
  expect(statements.at(-1)).toMatchObject({ kind: 'transaction', waitingWriters: 0 });
  expect(missing).toMatchObject([{ node: leader }]);
});

test('an observer adds its own reads, and forwards other cancels', async () => {
  const { cluster, pass, leader, at } = await start('observer');
  const observer = new VirtualObserver(cluster);
  observer.converge();
  const db = createEmbeddedClient(observer.service, { platform: observer.process.platform });
  await db.stream(MANY_ROWS, [], { consistency: 'stale' })[Symbol.asyncIterator]().next();
  await pass(100);
  await at(leader).begin();
  const { statements } = await db.statements.list();
  expect(statements.map(({ node }) => node)).toEqual([0, leader]);
  for (const { id } of statements) await db.statements.cancel(id);
  expect((await db.statements.list()).statements).toEqual([]);
});

test('a wrong id cancels nothing', async () => {
  const { cluster, leader, at, operator, list } = await start('ids');
  await at(leader).begin();
  const before = (await list()).map(({ id }) => id);
  const wrong = [
    ['', 'BAD_REQUEST'],
    [String(leader), 'BAD_REQUEST'],
    [undefined, 'BAD_REQUEST'],
    [`${before[0]}0`, 'BAD_REQUEST'],
    [`${leader}-00000000`, 'NOT_FOUND'],
    ['9-00000000', 'NOT_FOUND'],
  ] as const;
  for (const db of [operator, cluster.embedded(leader)]) {
    for (const [id, code] of wrong)
      expect(await failureOf(db.statements.cancel(id!)), id).toMatchObject({ code });
  }
  expect((await list()).map(({ id }) => id)).toEqual(before);
});
