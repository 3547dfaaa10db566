/**
 * Tests that every write gets exactly one timely response with a correct outcome, under any fault.
 */
import { describe, expect, test } from 'vitest';
import { writeOf } from '../../../src/node/writes/encode-command.ts';
import { founded, others, startWrite } from '../../support/cluster-setup.ts';
import { VirtualCluster } from '../../support/virtual-cluster.ts';

describe('before there is a leader', () => {
  test('writes beyond the session window all get a response, and the node survives', () => {
    const cluster = new VirtualCluster(1, { size: 1 });
    const { service } = cluster.opened(1);
    const writes = Array.from({ length: 1500 }, () => startWrite(cluster, service, 'SELECT 1'));
    cluster.elect();
    cluster.until(() => writes.every(({ answers }) => answers > 0), 10_000, 'not answered');
    expect(writes.every(({ answers }) => answers === 1)).toBe(true);
    const done = writes.filter(({ outcome }) => outcome!.ok).length;
    expect(done).toBeGreaterThanOrEqual(1000);
    const refused = writes.flatMap(({ outcome }) => (outcome!.ok ? [] : [outcome!.error]));
    for (const error of refused) {
      expect(error).toMatchObject({ code: 'OVERLOADED', outcome: 'not-applied' });
    }
    expect(service.live().ok).toBe(true);
  });

  test('each write waits for its own timeout, not that of the first', () => {
    const cluster = new VirtualCluster(2, { started: [1] });
    const { service } = cluster.opened(1);
    const short = startWrite(cluster, service, 'SELECT 1', { timeoutMs: 200 });
    const long = startWrite(cluster, service, 'CREATE TABLE t (id)', { timeoutMs: 20_000 });
    const middle = startWrite(cluster, service, 'SELECT 1', { timeoutMs: 1000 });
    cluster.world.run(1500);
    expect(short).toMatchObject({
      answers: 1,
      outcome: { error: { code: 'NO_QUORUM', outcome: 'not-applied' } },
    });
    expect(short.at).toBeLessThan(400);
    expect(middle.at).toBeLessThan(1200);
    expect(long.answers).toBe(0);
    cluster.start(2);
    cluster.start(3);
    cluster.elect();
    cluster.until(() => long.answers > 0, 15_000, 'not answered');
    expect(long.outcome).toMatchObject({ ok: true });
  });

  test('a write that is aborted while it waits gets a response and is never applied', () => {
    const cluster = new VirtualCluster(3, { started: [1] });
    const write = startWrite(cluster, cluster.opened(1).service, 'CREATE TABLE t (id)');
    write.giveUp();
    expect(write.outcome).toMatchObject({ error: { code: 'ABORTED', outcome: 'not-applied' } });
    cluster.start(2);
    cluster.start(3);
    cluster.elect();
    cluster.world.run(2000);
    expect(cluster.rows(1, "SELECT count(*) FROM sqlite_schema WHERE name = 't'")).toEqual([[0]]);
  });
});

describe('with a leader', () => {
  test('entries that waited for capacity are proposed as soon as there is some', () => {
    const cluster = founded(10, { size: 1 });
    const { service } = cluster.member(1);
    const from = cluster.world.nowMs;
    const operation = { op: 'execute', sql: 'INSERT INTO t (v) VALUES (1)', slow: true } as const;
    const writes = Array.from({ length: 30 }, () =>
      startWrite(cluster, service, '', { ...writeOf(operation) }),
    );
    cluster.until(() => writes.every(({ outcome }) => outcome?.ok), 10_000, 'not answered');
    expect(cluster.world.nowMs - from).toBeLessThan(20);
  });

  test('a follower returns the same many-row result as the leader', () => {
    const cluster = founded(11);
    const leader = cluster.leader()!;
    const [asked] = others(cluster, leader.id);
    const numbers =
      'WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000)';
    const sql = `${numbers} SELECT i, 'text ' || i FROM n; SELECT 1`;
    const outcome = cluster.write(asked!, { op: 'batch', sql, atomic: true });
    const rows = Array.from({ length: 5000 }, (_, i) => [i + 1, `text ${i + 1}`]);
    expect(outcome).toMatchObject({ result: { results: [{ rows }, { rows: [[1]] }] } });
  });

  test("a response meant for a node's previous process is ignored after a restart", () => {
    const cluster = founded(12, { world: { path: { latencyMs: [2, 3] } } });
    const leader = cluster.leader()!;
    const [forwards, silent] = others(cluster, leader.id).map((id) => cluster.member(id));
    const session = { id: 77, acknowledged: 1 };
    const opened = cluster.write(leader.id, { op: 'openSession', session: session.id });
    expect(opened.ok).toBe(true);
    silent!.process.pause();
    const forward = (sequence: number) =>
      startWrite(
        cluster,
        cluster.opened(forwards!.id).service,
        `INSERT INTO t (id) VALUES (${sequence}) RETURNING id`,
        { session: { ...session, sequence } },
      );
    forward(1);
    cluster.world.run(4);
    forwards!.process.kill();
    forwards!.process.restart();
    cluster.until(() => cluster.status(forwards!.id).leader === leader.id, 900, 'no leader');
    const second = forward(2);
    cluster.until(() => second.answers > 0, 20_000, 'not answered');
    expect(second.outcome).toMatchObject({ ok: true, result: { result: { rows: [[2]] } } });
  });

  test.each([11, 12, 13, 14])('lost frames of forwarded writes are resent (seed %i)', (seed) => {
    const cluster = founded(seed);
    const leader = cluster.leader()!;
    const follower = cluster.member(others(cluster, leader.id)[0]!);
    cluster.execute(follower.id, 'INSERT INTO t (id) VALUES (0)');
    const { network } = cluster.world;
    const bad = { lossy: true, loss: 0.3, spared: 0 };
    network.setPath(follower.process.name, leader.process.name, bad);
    network.setPath(leader.process.name, follower.process.name, bad);
    const writes = Array.from({ length: 20 }, (_, i) => {
      cluster.world.run(50);
      const sql = `INSERT INTO t (v) VALUES ('lossy ${i}')`;
      return startWrite(cluster, follower.service, sql, { timeoutMs: 120_000 });
    });
    cluster.world.run(50);
    expect(writes.some(({ answers }) => answers === 0)).toBe(true);
    // Under lasting loss, chance would decide whether five attempts suffice.
    cluster.world.run(3000);
    network.setPath(follower.process.name, leader.process.name, { loss: 0 });
    network.setPath(leader.process.name, follower.process.name, { loss: 0 });
    cluster.until(() => writes.every(({ answers }) => answers > 0), 60_000, 'not answered');
    expect(writes.every(({ outcome }) => outcome!.ok)).toBe(true);
    expect(cluster.rows(leader.id, "SELECT count(*) FROM t WHERE v LIKE 'lossy%'")).toEqual([[20]]);
  });
});

test("large results that exceed a follower's send buffer all reach it", () => {
  const cluster = founded(77);
  const { service } = cluster.member(others(cluster, cluster.leader()!.id)[0]!);
  const sql = 'INSERT INTO t (v) VALUES (1) RETURNING zeroblob(1500000)';
  const writes = Array.from({ length: 30 }, () => startWrite(cluster, service, sql));
  cluster.until(() => writes.every(({ answers }) => answers > 0), 10_000, 'not answered');
  expect(writes.map(({ outcome }) => outcome!.ok || outcome!.error.code)).toEqual(
    Array(30).fill(true),
  );
});
