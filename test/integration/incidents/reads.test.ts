/** Incidents 32 to 37: linearizable reads. */
import { expect, test } from 'vitest';
import { founded } from '../../support/cluster-setup.ts';
import { core, played } from './core.ts';
import { roles, rowsAt, startRead } from './nodes.ts';

test('32 a read reaches a new leader that does not yet know its predecessor’s commit index → it waits for the leader’s own entry (etcd #7331)', () => {
  const run = core(`cluster 1 2 3; elect 1; propose 1 a; deliver append; sync 1; sync 2; sync 3
    deliver appendReply`);
  expect(run('apply 1')).toContain('1 applies 3/2 "a"');
  run(`crash 1; lost 2; lost 3; drop; campaign 2; deliver preVote; deliver preVoteReply; sync 2
    deliver vote; sync 3; deliver voteReply; drop append`);
  expect(run('status 2')).toContain('2 leader t3 leader=2 last=4/3 commit=2 ');
  const round = run('read 2 7; tick 2; deliver heartbeat; deliver heartbeatReply; apply 2');
  expect(round).toContain('3>2 heartbeatReply');
  expect(round).not.toContain('reads');
  expect(run('settle')).toContain('2 reads 7 at 4');
});

test('33 a read is retried with its old id, and delayed responses to the first round arrive after a new leader has written → they do not confirm it (etcd #20418)', () => {
  const run = core('cluster 1 2 3; elect 1; read 1 7; deliver heartbeat; hold heartbeatReply');
  run('elect 2 2 3; propose 2 news; settle 2 3; read 1 7; drop');
  expect(run('status 1 2')).toMatch(/^1 leader t2 .*\n2 leader t3 .* commit=4 /);
  // The first read began before the write, and may miss it.
  expect(run('release; deliver heartbeatReply')).toBe('1 reads 7 at 2');
  const rest = run('run 2');
  expect(rest).toContain('1 drops read 7');
  expect(rest).not.toContain('reads');
});

test('34 a partitioned leader still believes that it leads after a new leader has written → it serves no read', () => {
  const cluster = founded('34');
  const [old, follower] = roles(cluster);
  cluster.converge();
  // Its timeouts are so long that it does not step down by itself.
  old.process.clock.setDrift(-900_000);
  cluster.world.network.isolate(old.process.name);
  cluster.execute(follower.id, 'INSERT INTO t (v) VALUES (1)');
  expect(cluster.status(old.id).role).toBe('leader');
  expect(rowsAt(cluster, old.id)).toBe(0);
  const read = startRead(old);
  cluster.until(() => read.answer !== null, 100_000, 'no answer');
  expect(read.answer).toMatchObject({ code: 'NO_QUORUM' });
});

test('35 reads arrive during a leadership transfer → they are rejected immediately', () => {
  played('l05-no-reads-during-a-transfer', [
    '> transfer 1 3\n> read 1 1\n1 drops read 1',
    '2 drops read 2',
    '3 is leader t3',
  ]);
});

// No read may rely on a lease, because the target of a transfer bypasses the followers' lease.
test('35 the successor wins within the lease, unnoticed by the old leader, which aborts the transfer → the old leader confirms no read', () => {
  const run = core('cluster 1 2 3; elect 1; transfer 1 3; hold timeoutNow');
  run('tick 1; deliver heartbeat; deliver heartbeatReply; drop;'.repeat(10));
  run('release; deliver timeoutNow; cut 1-2 1-3; settle; propose 3 news; settle');
  expect(run('status 1 3')).toMatch(/^1 leader t2 .*\n3 leader t3 .* commit=4 /);
  expect(run('read 1 7')).toContain('1>2 heartbeat t2');
  const rest = run('run 25');
  expect(rest).toContain('1 drops read 7');
  expect(rest).not.toContain('reads');
});

test('36 a follower learns the index of a read before it has the entry → it responds once that entry is applied', () => {
  const cluster = founded('36', { world: { disk: { syncMs: [60, 80] } } });
  const [leader, lagging] = roles(cluster);
  cluster.converge();
  lagging.process.disk.hang(800);
  const { index } = cluster.execute(leader.id, 'INSERT INTO t (v) VALUES (1)');
  const read = startRead(lagging);
  cluster.world.run(400);
  expect(cluster.status(lagging.id).index).toBeLessThan(index);
  expect(read.answer).toBeNull();
  cluster.until(() => read.answer !== null, 5000, 'no answer');
  expect(read.answer).toMatchObject({ rows: [[1]] });
});

test('37 a read waits for a voter that is being removed → the smaller quorum confirms it (raft-rs #368)', () => {
  const run = played('l04-a-smaller-quorum-confirms-reads', [
    '1 has voters 1 & 1 2',
    '> read 1 7\n1>2 heartbeat t2 commit=3 read=1',
    '1 has voters 1\n',
    '1 reads 7 at 3',
  ]);
  expect(run('flight heartbeat')).toContain('read=1');
});
