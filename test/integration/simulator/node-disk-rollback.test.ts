/**
 * Tests rolled-back disks. A peer that has seen the replica's later state rejects it, so it can
 * neither vote twice nor help to lose acknowledged writes (rules M6, D13).
 */
import { expect, test } from 'vitest';
import { copyDisk } from '../../../src/tools/simulator/cluster/copy-disk.ts';
import { founded, others } from '../../support/cluster-setup.ts';

test.each([1, 2, 5])(
  'a disk copy from %i starts ago cannot form a quorum with a follower that missed a write',
  (starts) => {
    const cluster = founded(`restored ${starts}`);
    const leader = cluster.leader()!;
    const [behind, restored] = others(cluster, leader.id).map((id) => cluster.member(id));
    const { process } = restored!;
    process.kill();
    const putBack = copyDisk(process);
    for (let i = 0; i < starts; i++) {
      process.restart();
      cluster.converge();
    }
    // The other follower must have seen the latest start.
    cluster.world.run(1000);
    cluster.world.network.isolate(behind!.process.name);
    cluster.execute(leader.id, 'INSERT INTO t (id) VALUES (1)');

    process.kill();
    leader.process.kill();
    process.wipe();
    putBack();
    cluster.world.network.healAll();
    for (let i = 0; i < starts; i++) {
      process.restart();
      cluster.world.run(5000);
    }
    expect(cluster.leader()).toBeNull();
    expect(cluster.status(restored!.id).waiting).toMatch(
      /restored from an old copy .*; empty its data/,
    );

    leader.process.restart();
    cluster.elect();
    expect(cluster.rows(behind!.id, 'SELECT id FROM t')).toEqual([[1]]);
  },
);
