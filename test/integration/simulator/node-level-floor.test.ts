/** Starts nodes on the stored log of an old release. They replay it at its level, and serve only from the floor (rule C8). */

import { expect, test } from 'vitest';
import type { Callback, WriteRequest } from '../../../src/node/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { virtualThreads } from '../../../src/tools/simulator/cluster/virtual-thread.ts';
import { createRandom } from '../../../src/tools/simulator/virtual/random.ts';
import { type Entry, EntryKind, makeEntry } from '../../../src/wire/entry.ts';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../../src/wire/feature-level.ts';
import { encodeMembershipEntry } from '../../../src/wire/membership-encoding.ts';
import { ADD, GET } from '../../../src/wire/modules/counters.ts';
import type { CommandOutcome } from '../../../src/wire/result.ts';
import { engineUnderTest } from '../../support/engine.ts';
import { entryOf, execute } from '../../support/entries.ts';
import { VirtualCluster } from '../../support/virtual-cluster.ts';

const [, NEWEST] = FEATURE_LEVELS;
/** The entries that every stored log begins with. Those after them are not known to be committed. */
const COMMITTED = 3;
/** It needs level 2. */
const ADD_ONE = writeOf({ op: 'call', code: ADD.code, params: ['hits'] });
/** It needs level 3, and nothing checks that before it is applied. */
const INSERT = writeOf(execute('INSERT INTO t VALUES (length(uuid4()))'));

/** Three nodes that were killed at `level`, with `tail` at the end of their logs. Nodes 1 and 2 have started again. */
function oldCluster(level: number, tail: readonly Entry[] = []): VirtualCluster {
  // Level 1 has no level entry.
  const commands = [execute('CREATE TABLE t (x)'), ...(level === 1 ? [execute('SELECT 1')] : [])];
  const cluster = new VirtualCluster(level, {
    oldLog: { level, commands, tail },
    world: { path: { latencyMs: [5, 5] }, disk: { syncMs: [20, 20] } },
    openApplyThread: virtualThreads([engineUnderTest()], createRandom(level)),
  });
  cluster.member(3).process.kill();
  for (const id of [1, 2]) cluster.opened(id);
  return cluster;
}

function restart(cluster: VirtualCluster, id: number): void {
  cluster.member(id).process.restart();
  cluster.opened(id);
}

function inside(cluster: VirtualCluster, id: number): Node {
  return cluster.member(id).service.inside as Node;
}

function levels(cluster: VirtualCluster): number[] {
  return cluster.alive.map(({ id }) => inside(cluster, id).replica.stateMachine.level);
}

/** Sends writes without waiting. The returned list receives their outcomes. */
function send(
  cluster: VirtualCluster,
  id: number,
  ...writes: Omit<WriteRequest, 'timeoutMs'>[]
): CommandOutcome[] {
  const outcomes: CommandOutcome[] = [];
  for (const write of writes)
    cluster.member(id).service.write({ ...write, timeoutMs: 30_000 }, (one) => outcomes.push(one));
  return outcomes;
}

/** The first entry after the stored ones, apart from the empty entries of new leaders. */
function firstNewEntry(cluster: VirtualCluster, tail: readonly Entry[] = []): unknown {
  const { entries } = cluster.leader()!.service.log!({
    from: COMMITTED + tail.length + 1,
    limit: 9,
  });
  return entries.find(({ kind }) => kind !== 'empty');
}

const RAISE = { kind: 'level', level: LEVEL_FLOOR };
const OK = { ok: true };

test('two of three nodes raise the level, and then serve the calls that have waited', () => {
  const tail = [
    entryOf({ index: 4 }, [
      execute("INSERT INTO t VALUES ('old')"),
      execute('INSERT INTO t VALUES (uuid4())'),
    ]),
  ];
  const cluster = oldCluster(1, tail);
  const outcomes = [1, 2].map((id) => send(cluster, id, ADD_ONE, INSERT));
  const reads: unknown[] = [];
  const note: Callback<unknown> = (error) => reads.push(error);
  for (const { service } of cluster.alive) {
    const read = { sql: GET.name, call: true, params: ['hits'], timeoutMs: 30_000 };
    service.query({ ...read, consistency: 'stale' }, note);
    service.query({ ...read, consistency: 'linearizable' }, note);
  }
  cluster.until(() => cluster.status(1).index >= COMMITTED, 1000, 'the log is not replayed');
  expect(levels(cluster)).toEqual([1, 1]);
  expect(cluster.rows(1, 'SELECT count(*) FROM t', 'stale')).toEqual([[0]]);
  expect(cluster.member(1).service.readiness().ok).toBe(false);

  cluster.world.run(10_000);
  expect(outcomes.flat()).toMatchObject([OK, OK, OK, OK]);
  expect(reads).toEqual([null, null, null, null]);
  expect(firstNewEntry(cluster, tail)).toMatchObject(RAISE);
  // The old entry ran at its own level, which has no `uuid4`.
  expect(cluster.rows(2, 'SELECT x FROM t')).toEqual([['old'], [36], [36]]);
  expect(levels(cluster)).toEqual([LEVEL_FLOOR, LEVEL_FLOOR]);
  expect(cluster.status(1).features?.waiting).toMatch(/node 3, which is unreachable/);

  restart(cluster, 3);
  cluster.world.run(5000);
  expect(levels(cluster)).toEqual([NEWEST, NEWEST, NEWEST]);
  cluster.converge();
});

test.each([0, 10, 25, 40, 60])('the leader crashes %i ms after its election', (delayMs) => {
  const cluster = oldCluster(2);
  const outcomes = [1, 2].map((id) => send(cluster, id, INSERT));
  cluster.until(() => cluster.leader() !== null, 10_000, 'no leader');
  const { id, process } = cluster.leader()!;
  cluster.world.run(delayMs);
  process.kill();
  restart(cluster, id);
  cluster.world.run(10_000);
  expect(outcomes[2 - id]).toMatchObject([OK]);
  expect(firstNewEntry(cluster)).toMatchObject(RAISE);
  expect(levels(cluster)).toEqual([LEVEL_FLOOR, LEVEL_FLOOR]);
  cluster.converge();
});

test('a long write that the old log has deferred runs once, after the level entry', () => {
  const long = execute(
    'INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300000) SELECT count(*) FROM n',
  );
  const tail = [
    entryOf({ index: 4 }, [{ op: 'settings', patch: { softSteps: 100, hardSteps: 1000 } }]),
    entryOf({ index: 5 }, [{ op: 'openSession', session: 9 }]),
    entryOf({ index: 6 }, [{ operation: long, session: 9, sequence: 1, acknowledged: 1 }]),
  ];
  const cluster = oldCluster(3, tail);
  const retry = { ...writeOf(long), session: { id: 9, sequence: 1, acknowledged: 1 } };
  const outcomes = [1, 2].map((id) => send(cluster, id, retry));
  cluster.until(() => levels(cluster).includes(LEVEL_FLOOR), 10_000, 'the level does not rise');
  expect(cluster.rows(cluster.leader()!.id, 'SELECT x FROM t', 'stale')).toEqual([]);
  cluster.world.run(10_000);
  expect(outcomes.flat()).toMatchObject([OK, OK]);
  expect(firstNewEntry(cluster, tail)).toMatchObject(RAISE);
  expect(cluster.rows(1, 'SELECT x FROM t')).toEqual([[300_000]]);
  cluster.converge();
});

test('a membership change in the old log completes, and does not delay the level entry', () => {
  const removal = encodeMembershipEntry({
    type: 'change',
    changes: [{ type: 'remove', replica: 3 }],
  });
  const tail = [makeEntry(1, 4, EntryKind.membership, removal)];
  const cluster = oldCluster(2, tail);
  const outcomes = send(cluster, 1, INSERT);
  // A demotion needs level 3.
  const errors: unknown[] = [];
  cluster.member(1).service.admin({ op: 'demote', id: 2 }, 20_000, (error) => errors.push(error));
  cluster.world.run(20_000);
  expect(outcomes).toMatchObject([OK]);
  expect(errors).toEqual([null]);
  expect(firstNewEntry(cluster, tail)).toMatchObject(RAISE);
  expect(cluster.status(1).members).toMatchObject([{ voter: true }, { voter: false }]);
  expect(levels(cluster)).toEqual([NEWEST, NEWEST]);
});

test('the follower of a leader that stays below the floor waits, and says what to do', () => {
  const cluster = oldCluster(5);
  // Release 0.7 waits for the absent member.
  for (const id of [1, 2]) inside(cluster, id).featureLevels.raiseToFloor = () => {};
  cluster.world.run(5000);
  const { id, service } = cluster.member(3 - cluster.leader()!.id);
  const outcomes = send(cluster, id, INSERT);
  cluster.world.run(2000);
  expect(outcomes).toEqual([]);
  expect(service.readiness().reasons.join()).toMatch(/from 5 to 7.*transfer the leadership/);

  Reflect.deleteProperty(inside(cluster, id).featureLevels, 'raiseToFloor');
  service.admin({ op: 'transfer', to: id }, 5000, () => {});
  cluster.world.run(5000);
  expect(outcomes).toMatchObject([OK]);
  expect(service.readiness().ok).toBe(true);
});
