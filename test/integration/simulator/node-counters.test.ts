/** Tests that counters are identical on all nodes after restarts, snapshots and expiry. */
import { expect, test } from 'vitest';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { ADD } from '../../../src/wire/modules/counters.ts';
import type { Operation } from '../../../src/wire/operation.ts';
import {
  founded,
  others,
  restartAll,
  returnBySnapshot,
  startWrite,
} from '../../support/cluster-setup.ts';

function add(name: string, ttlMs: number | null = null): Operation {
  return { op: 'call', code: ADD.code, params: [name, 1, ttlMs] };
}

test('counters expire at the same index on all nodes, even without writes', () => {
  const cluster = founded(1);
  const { id } = cluster.leader()!;
  cluster.write(id, add('short', 3000));
  cluster.write(id, add('long', 600_000));
  cluster.converge();
  const { index } = cluster.alive[0]!.service.databaseHash();
  cluster.world.run(2000);
  expect(cluster.alive.map((one) => cluster.counter(one.id, 'short', 'stale'))).toEqual([1, 1, 1]);
  cluster.world.run(4000);
  expect(cluster.alive.map((one) => cluster.counter(one.id, 'short', 'stale'))).toEqual([0, 0, 0]);
  expect(cluster.alive.map((one) => cluster.counter(one.id, 'long', 'stale'))).toEqual([1, 1, 1]);
  // By a tick in the log.
  expect(cluster.converge().index).toBeGreaterThan(index);
});

test('counters survive snapshots and restarts', () => {
  const cluster = founded(2, { checkpoint: { bytes: 2000, ms: 500 } });
  const { id } = cluster.leader()!;
  const late = others(cluster, id)[0]!;
  cluster.write(id, add('early'));
  returnBySnapshot(cluster, late, () => cluster.write(id, add('n')));
  const { hash } = cluster.converge();
  expect(hash).toContain('+counters:');
  restartAll(cluster);
  expect(cluster.converge().hash).toBe(hash);
  expect(cluster.alive.map((one) => cluster.counter(one.id, 'n'))).toEqual([40, 40, 40]);
  expect(cluster.counter(late, 'early')).toBe(1);
});

test.each([1, 3])('%i voters count the time in which they did not run', (size) => {
  const cluster = founded(3, { size });
  cluster.write(1, add('minute', 60_000));
  cluster.write(1, add('hour', 3_600_000));
  for (let pause = 0; pause < 2; pause++) {
    for (const { process } of cluster.members) process.kill();
    cluster.world.run(1_500_000);
    for (const { process } of cluster.members) process.restart();
    cluster.opened(1);
    // The very first read, before anything is written.
    expect([cluster.counter(1, 'minute'), cluster.counter(1, 'hour')]).toEqual([0, 1]);
  }
});

test.each([1, 3])(
  "a write's feature level is not checked before the log is applied, %i nodes",
  (size) => {
    const cluster = founded(4, { size });
    cluster.write(1, { op: 'openSession', session: 5 });
    for (const { process } of cluster.members) process.kill();
    for (const { process } of cluster.members) process.restart();
    const { service } = cluster.opened(1);
    const [taken, givenUp] = [1, 2].map((sequence) =>
      startWrite(cluster, service, '', {
        ...writeOf(add('n')),
        session: { id: 5, sequence, acknowledged: 1 },
      }),
    );
    givenUp!.giveUp();
    cluster.until(() => taken!.answers > 0, 10_000, 'not answered');
    expect(taken).toMatchObject({ answers: 1, outcome: { ok: true } });
    expect(givenUp).toMatchObject({
      answers: 1,
      outcome: { error: { code: 'ABORTED', outcome: 'not-applied' } },
    });
    expect(cluster.counter(1, 'n')).toBe(1);
  },
);
