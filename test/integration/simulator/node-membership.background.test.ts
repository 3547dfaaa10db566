/** Membership on whole nodes: addresses, replaced and returning replicas, removed nodes, growing and shrinking. */
import { describe, expect, test } from 'vitest';
import type { Node } from '../../../src/node/node.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { administer, founded, others, startWrite } from '../../support/cluster-setup.ts';
import { urlOf, VirtualCluster } from '../../support/virtual-cluster.ts';

function votersSeenBy(cluster: VirtualCluster, id: number): number[] {
  const { members } = cluster.status(id);
  return members.filter(({ voter }) => voter).map((member) => member.id);
}

describe('joining', () => {
  test.each(ciOrCampaign([1], [1, 2, 3, 4]))(
    'a lost join request is retried promptly (seed %d)',
    (seed) => {
      const cluster = founded(seed, { configured: { 4: [1, 2, 3, 4] } });
      // The handshake goes through, and what follows does not; for too short a time to end the connections.
      for (const id of [1, 2, 3]) {
        cluster.world.network.setPath('n4', `n${id}`, { lossy: true, loss: 1 });
      }
      cluster.start(4);
      cluster.world.run(1200);
      expect(cluster.status(1).members).toHaveLength(3);
      for (const id of [1, 2, 3]) cluster.world.network.setPath('n4', `n${id}`, { lossy: false });
      cluster.until(() => votersSeenBy(cluster, 1).length === 4, 5000, 'did not join');
    },
  );

  test.each(['removed', 'cut off'])(
    'another node is asked if the first to respond is %s',
    (fate) => {
      const cluster = founded(5, { configured: { 4: [1, 2, 3, 4] } });
      const { network } = cluster.world;
      const { id } = cluster.leader()!;
      const [useless, third] = others(cluster, id) as [number, number];
      if (fate === 'removed') {
        expect(administer(cluster, id, { op: 'removeMember', id: useless })).toBeNull();
        cluster.member(useless).process.restart();
        cluster.world.run(3000);
      }
      for (const other of [id, third]) {
        network.setPath('n4', `n${other}`, { latencyMs: [20, 20] });
        if (fate === 'cut off') network.cut(`n${useless}`, `n${other}`);
      }
      cluster.start(4);
      cluster.until(() => votersSeenBy(cluster, id).includes(4), 30_000, 'did not join');
    },
  );
});

describe('a node that installed a snapshot from before it joined', () => {
  test('does not consider itself removed after a restart', () => {
    const cluster = founded(5, {
      configured: { 4: [1, 2, 3, 4] },
      checkpoint: { bytes: 1e9, ms: 1e9 },
    });
    const { service, id } = cluster.leader()!;
    for (let i = 0; i < 3; i++) {
      cluster.execute(id, 'INSERT INTO t (id) VALUES (?)', [i]);
      let taken = false;
      service.checkpoint(() => (taken = true));
      cluster.until(() => taken, 2000, 'no checkpoint');
      cluster.world.run(3000);
    }
    const { process } = cluster.start(4);
    cluster.until(() => votersSeenBy(cluster, 4).length === 4, 10_000, 'did not join');
    cluster.converge();
    process.kill();
    process.restart();
    cluster.opened(4);
    expect(cluster.status(4).waiting).not.toMatch('removed');
    expect(cluster.rows(4, 'SELECT count(*) FROM t', 'linearizable')).toEqual([[3]]);
  });
});

describe('addresses', () => {
  test('a node that restarts with another URL updates its address (M12)', () => {
    const advertised: { [node: number]: string } = {};
    const cluster = founded(1, { advertised });
    for (const moved of [others(cluster, cluster.leader()!.id)[0]!, cluster.leader()!.id]) {
      const url = `http://n${moved}.example:4001`;
      advertised[moved] = url;
      const { process } = cluster.member(moved);
      process.kill();
      process.restart();
      cluster.until(
        () =>
          cluster.alive.length === 3 &&
          cluster.alive.every(({ service }) =>
            service.status().members.some((one) => one.id === moved && one.url === url),
          ),
        10_000,
        'the new address is not known',
      );
      cluster.elect();
    }
    expect(votersSeenBy(cluster, 1)).toEqual([1, 2, 3]);
  });
});

describe('removed nodes', () => {
  test('a removed node fails its pending requests, and stays removed after a restart', () => {
    const cluster = founded(10, { checkpoint: { bytes: 1, ms: 500 } });
    const gone = others(cluster, cluster.leader()!.id)[0]!;
    const member = cluster.member(gone);
    expect(administer(cluster, cluster.leader()!.id, { op: 'removeMember', id: gone })).toBeNull();
    cluster.until(() => cluster.status(gone).waiting.includes('removed'), 5000, 'was not told');
    const write = startWrite(cluster, member.service, 'INSERT INTO t (id) VALUES (1)');
    cluster.until(() => write.answers > 0, 1000, 'not answered');
    expect(write.outcome).toMatchObject({ error: { code: 'NOT_READY', outcome: 'not-applied' } });
    expect(cluster.query(gone, 'SELECT 1', 'linearizable', 500)).toMatchObject({
      code: 'NOT_READY',
    });
    cluster.world.run(3000);
    member.process.kill();
    member.process.restart();
    cluster.world.run(3000);
    expect(cluster.status(gone).waiting).toContain('removed');
    const leader = cluster.elect();
    expect(leader.id).not.toBe(gone);
    cluster.execute(leader.id, 'INSERT INTO t (id) VALUES (2)');
  });

  test('a removed node that is added again serves again', () => {
    const cluster = founded(11);
    const gone = others(cluster, cluster.leader()!.id)[0]!;
    const leader = cluster.leader()!.id;
    expect(administer(cluster, leader, { op: 'removeMember', id: gone })).toBeNull();
    cluster.until(() => cluster.status(gone).waiting.includes('removed'), 5000, 'was not told');
    const add = { op: 'addMember', id: gone, url: urlOf(gone), voter: true } as const;
    expect(administer(cluster, leader, add)).toBeNull();
    cluster.until(() => cluster.status(gone).waiting === '', 5000, 'does not serve');
    cluster.execute(gone, 'INSERT INTO t (id) VALUES (1)');
    expect(votersSeenBy(cluster, gone)).toEqual([1, 2, 3]);
  });

  test('a node that learns of its removal and re-addition together serves again', () => {
    const roles: { [node: number]: 'learner' } = {};
    const cluster = founded(7, { roles });
    const { id } = cluster.leader()!;
    const [gone] = others(cluster, id) as [number];
    cluster.member(gone).process.kill();
    roles[gone] = 'learner';
    expect(administer(cluster, id, { op: 'removeMember', id: gone })).toBeNull();
    cluster.member(gone).process.restart();
    const again = { op: 'addMember', id: gone, url: urlOf(gone), voter: false } as const;
    expect(administer(cluster, id, again)).toBeNull();
    cluster.converge();
    cluster.world.run(1000);
    expect(cluster.status(gone).waiting).toBe('');
    cluster.execute(gone, 'INSERT INTO t (id) VALUES (1)');
  });

  test('the last voter does not need the removed one, even if it loses power right after responding (M15)', () => {
    const cluster = founded(8, { size: 2, world: { disk: { syncMs: [5, 5] } } });
    const { id, process } = cluster.leader()!;
    const [gone] = others(cluster, id) as [number];
    expect(administer(cluster, id, { op: 'removeMember', id: gone })).toBeNull();
    cluster.member(gone).process.kill();
    process.crash({ survives: () => false });
    process.restart();
    expect(cluster.elect().id).toBe(id);
    expect(votersSeenBy(cluster, id)).toEqual([id]);
  });

  test('a node that is removed while it joins stays out', () => {
    const cluster = founded(13, { configured: { 4: [1, 2, 3, 4] } });
    const leader = cluster.leader()!.id;
    const { process } = cluster.start(4);
    const members = (): number[] => cluster.status(leader).members.map(({ id }) => id);
    cluster.until(() => members().includes(4), 5000, 'does not join');
    process.kill();
    expect(votersSeenBy(cluster, leader)).toEqual([1, 2, 3]);
    expect(administer(cluster, leader, { op: 'removeMember', id: 4 })).toBeNull();
    cluster.world.run(5000);
    expect(members()).toEqual([1, 2, 3]);
  });

  test('a cluster shrinks from three nodes to one and grows back', () => {
    const cluster = founded(12);
    const stays = cluster.leader()!.id;
    const gone = others(cluster, stays);
    for (const id of gone) {
      expect(administer(cluster, stays, { op: 'removeMember', id })).toBeNull();
      cluster.member(id).process.kill();
      cluster.member(id).process.wipe();
    }
    cluster.execute(stays, 'INSERT INTO t (id) VALUES (1)');
    expect(administer(cluster, stays, { op: 'removeMember', id: stays })).toMatchObject({
      code: 'BAD_REQUEST',
    });
    cluster.member(stays).process.crash();
    cluster.member(stays).process.restart();
    cluster.elect();
    for (const id of gone) {
      cluster.member(id).process.restart();
      const add = { op: 'addMember', id, url: urlOf(id), voter: true } as const;
      expect(administer(cluster, stays, add)).toBeNull();
    }
    expect(votersSeenBy(cluster, stays)).toEqual([1, 2, 3]);
    cluster.converge();
    expect(cluster.rows(gone[0]!, 'SELECT count(*) FROM t')).toEqual([[1]]);
  });
});

describe('replaced replicas', () => {
  test('after a replacement completes, another disk may be lost while the others lose power (M15)', () => {
    const cluster = founded(9);
    const exchange = (id: number): void => {
      const { process } = cluster.member(id);
      process.kill();
      process.wipe();
      process.restart();
    };
    exchange(3);
    const { replica } = cluster.status(3);
    const isIn = () =>
      cluster.status(1).members.some((one) => one.voter && one.replica === replica);
    cluster.until(isIn, 20_000, 'not replaced');
    cluster.world.run(1000);
    exchange(1);
    for (const { process } of [cluster.member(2), cluster.member(3)]) {
      process.crash({ survives: () => false });
      process.restart();
    }
    cluster.execute(cluster.elect().id, 'INSERT INTO t (id) VALUES (1)');
  });

  test('a learner that repeatedly loses its disk leaves no stale members', () => {
    const cluster = founded(21, { configured: { 4: [1, 2, 3, 4] }, roles: { 4: 'learner' } });
    cluster.start(4);
    const { process } = cluster.member(4);
    for (let i = 0; i < 3; i++) {
      cluster.until(
        () =>
          cluster
            .leader()
            ?.service.status()
            .members.some(({ id }) => id === 4) === true,
        10_000,
        'not joined',
      );
      cluster.converge();
      process.kill();
      process.wipe();
      cluster.world.run(1000);
      process.restart();
      cluster.opened(4);
      cluster.converge();
    }
    cluster.world.run(2000);
    expect(cluster.status(1).members.map(({ id }) => id)).toEqual([1, 2, 3, 4]);
  });
});

describe('the waiting message does not suggest bootstrapping for', () => {
  test('a node that lost its disk while there is no majority', () => {
    const cluster = founded('wiped in a minority');
    const { id } = cluster.leader()!;
    const [down, lost] = others(cluster, id).map((other) => cluster.member(other));
    down!.process.kill();
    lost!.process.kill();
    lost!.process.wipe();
    lost!.process.restart();
    cluster.world.run(5000);
    const { waiting } = cluster.status(lost!.id);
    expect(waiting).toContain(`waiting to join the cluster of node ${id}`);
    expect(waiting).not.toContain('found');
    down!.process.restart();
    cluster.until(() => cluster.status(lost!.id).waiting === '', 20_000, 'is not let in');
  });

  test('a node that all peers reject', () => {
    const cluster = founded('refused', {
      secrets: { 3: 'another secret than the others have' },
      started: [1, 2],
      foundWith: [1, 2],
    });
    cluster.start(3);
    cluster.world.run(5000);
    const { waiting } = cluster.status(3);
    expect(waiting).toMatch(/^waiting for node 1, 2 .*; a connection was refused: .*secretRaft/);
    expect(waiting).not.toContain('--bootstrap-with');
  });
});

describe('administration', () => {
  test('concurrent requests to add the same node all succeed', () => {
    const cluster = founded(30, { configured: { 4: [4] }, expectExisting: { 4: true } });
    const answers: (QuorliteError | null)[] = [];
    const add = { op: 'addMember', id: 4, url: urlOf(4), voter: true } as const;
    for (let i = 0; i < 3; i++) {
      cluster.leader()!.service.admin(add, 10_000, (error) => answers.push(error));
      cluster.world.run(100);
    }
    cluster.start(4);
    cluster.until(() => answers.length === 3, 20_000, 'not answered');
    expect(answers).toEqual([null, null, null]);
  });

  test('pending requests get a response when the node stops', () => {
    const cluster = founded(31);
    const { service } = cluster.leader()!;
    const answers: (string | undefined)[] = [];
    const add = { op: 'addMember', id: 4, url: urlOf(4), voter: true } as const;
    service.admin(add, 60_000, (error) => answers.push(error?.code));
    const follower = cluster.member(others(cluster, cluster.leader()!.id)[0]!);
    follower.service.admin(add, 60_000, (error) => answers.push(error?.code));
    cluster.world.run(500);
    follower.service.shutdown(() => {});
    service.shutdown(() => {});
    cluster.world.run(3000);
    expect(answers).toHaveLength(2);
  });
});

describe('a removed member that returns with an empty disk', () => {
  /** Takes a follower out, and starts it again without what it had. */
  function returned(): { cluster: VirtualCluster; gone: number } {
    const cluster = founded(8);
    const gone = others(cluster, cluster.leader()!.id)[0]!;
    expect(administer(cluster, cluster.leader()!.id, { op: 'removeMember', id: gone })).toBeNull();
    lose(cluster, gone);
    return { cluster, gone };
  }

  function lose(cluster: VirtualCluster, id: number): void {
    const { process } = cluster.member(id);
    process.kill();
    process.wipe();
    process.restart();
  }

  test('stays out under any leader until it is added, and afterwards rejoins normally after a disk loss', () => {
    const { cluster, gone } = returned();
    cluster.world.run(10_000);
    expect(cluster.status(gone).waiting).toMatch(
      `node ${gone} was removed from the cluster: run quorlite cluster add ${gone}=${urlOf(gone)} to add it again`,
    );
    // The next leader knows it too, from a checkpoint.
    for (const id of others(cluster, gone)) {
      let taken = false;
      cluster.member(id).service.checkpoint(() => (taken = true));
      cluster.until(() => taken, 2000, 'no checkpoint');
      cluster.member(id).process.kill();
      cluster.member(id).process.restart();
    }
    cluster.until(() => (cluster.leader()?.id ?? gone) !== gone, 10_000, 'no leader');
    cluster.world.run(20_000);
    const leader = cluster.elect().id;
    expect(votersSeenBy(cluster, leader)).not.toContain(gone);

    const add = { op: 'addMember', id: gone, url: urlOf(gone), voter: true } as const;
    expect(administer(cluster, leader, add)).toBeNull();
    expect(votersSeenBy(cluster, leader)).toContain(gone);
    cluster.converge();
    lose(cluster, gone);
    const { replica } = cluster.status(gone);
    cluster.until(
      () => cluster.status(leader).members.some((one) => one.replica === replica && one.voter),
      20_000,
      'did not come back',
    );
  });
});

test('a promotion during a replacement does not bring back the lost replica', () => {
  const codes: (string | undefined)[] = [];
  // The ids decide which of the two replicas of the number is meant.
  for (let seed = 1; seed <= (codes.includes('NOT_FOUND') ? ciOrCampaign(3, 8) : 100); seed++) {
    const cluster = new VirtualCluster(seed, { world: { disk: { syncMs: [100, 100] } } });
    const { service } = cluster.elect();
    cluster.converge();
    const { process } = cluster.member(3);
    process.kill();
    process.wipe();
    process.restart();
    const { raft } = (service.inside as Node).replica;
    cluster.until(() => raft.membership.outgoing.length > 0, 30_000, 'no replacement');
    const { voters, outgoing } = raft.membership;
    const replacement = voters.find((voter) => !outgoing.includes(voter))!;
    process.kill();
    const { peers } = service.inside as Node;
    cluster.until(() => !peers.connected(replacement), 5000, 'the kill is not noticed');
    service.admin({ op: 'promote', id: 3 }, 5000, (error) => codes.push(error?.code));
    cluster.world.run(6000);
    expect(raft.membership).toMatchObject({ voters, outgoing: [], learners: [] });
  }
  expect(codes).toContain('NOT_FOUND');
});

test.each([0, 100])(
  'a re-added replica gets no vote before it has responded (M10; %d more entries)',
  (entries) => {
    const cluster = founded(41, { size: 2 });
    const { id, service } = cluster.leader()!;
    const gone = others(cluster, id)[0]!;
    for (let i = 0; i < entries; i++) cluster.execute(id, 'INSERT INTO t (id) VALUES (?)', [i]);
    expect(administer(cluster, id, { op: 'removeMember', id: gone })).toBeNull();
    const { process } = cluster.member(gone);
    process.restart();
    const add = { op: 'addMember', id: gone, url: urlOf(gone), voter: true } as const;
    service.admin(add, 5000, () => {});
    const { raft } = (service.inside as Node).replica;
    const { lastIndex } = raft;
    cluster.until(() => raft.lastIndex > lastIndex, 5000, 'not added');
    process.kill();
    cluster.world.run(6000);
    expect(raft.membership).toMatchObject({ voters: [raft.id], outgoing: [] });
    expect(raft.membership.learners).toHaveLength(1);
    cluster.execute(id, 'INSERT INTO t (v) VALUES (1)');
  },
);
