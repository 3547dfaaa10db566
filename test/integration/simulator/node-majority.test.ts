/** Membership changes that an operator requests: the majority check, `force`, dry runs and demotion. */
import { describe, expect, test } from 'vitest';
import type { MemberRequest } from '../../../src/node/contract.ts';
import type { Node } from '../../../src/node/node.ts';
import type { QuorliteError } from '../../../src/util/error.ts';
import { administer, founded, others } from '../../support/cluster-setup.ts';
import {
  urlOf,
  type VirtualCluster,
  type VirtualClusterOptions,
} from '../../support/virtual-cluster.ts';

const REFUSED = { code: 'BAD_REQUEST', outcome: 'not-applied' };
const LEAVING = ['removeMember', 'demote'] as const;

function trio(seed: number | string, options: VirtualClusterOptions = {}) {
  const cluster = founded(seed, options);
  cluster.converge();
  const leader = cluster.leader()!.id;
  const [live, down] = others(cluster, leader) as [number, number];
  return { cluster, leader, live, down };
}

function voters(cluster: VirtualCluster): number[] {
  const { members } = cluster.status(cluster.elect().id);
  return members.filter(({ voter }) => voter).map(({ id }) => id);
}

function expectWrites(cluster: VirtualCluster): void {
  cluster.execute(cluster.elect().id, "INSERT INTO t (v) VALUES ('x')");
}

function lastIndex(cluster: VirtualCluster, id: number): number {
  return (cluster.member(id).service.inside as Node).replica.raft.lastIndex;
}

describe.each(LEAVING)('%s with one of three voters down', (op) => {
  test('is refused for a live voter and for the leader, at any node, and accepted for the dead one', () => {
    const { cluster, leader, live, down } = trio(op);
    cluster.member(down).process.kill();
    const { term } = cluster.status(leader);
    for (const asked of [leader, live]) {
      for (const id of [leader, live]) {
        expect(administer(cluster, asked, { op, id })).toMatchObject(REFUSED);
        expect(administer(cluster, asked, { op, id, dryRun: true })).toMatchObject(REFUSED);
      }
    }
    expect(cluster.status(leader)).toMatchObject({ leader, term });
    expect(voters(cluster)).toEqual([1, 2, 3]);
    expect(administer(cluster, live, { op, id: down })).toBeNull();
    expect(voters(cluster)).not.toContain(down);
    expectWrites(cluster);
  });

  test('is refused while the connection to the dead voter still looks open', () => {
    const { cluster, leader, live, down } = trio(op);
    cluster.world.network.isolate(cluster.member(down).process.name);
    expect(cluster.status(leader).members.every(({ reachable }) => reachable)).toBe(true);
    expect(administer(cluster, leader, { op, id: live })).toMatchObject(REFUSED);
    expectWrites(cluster);
  });

  test('is made with force, and writes resume when the voter returns', () => {
    const { cluster, leader, live, down } = trio(op);
    cluster.member(down).process.kill();
    const forced = { op, id: live, force: true };
    expect(administer(cluster, leader, { ...forced, dryRun: true })).toBeNull();
    expect(administer(cluster, leader, forced, 3000)).toMatchObject({ outcome: 'unknown' });
    cluster.member(down).process.restart();
    cluster.world.run(8000);
    expect(voters(cluster)).not.toContain(live);
    expectWrites(cluster);
  });
});

test('a leader that has just been elected neither trusts the dead voter nor doubts the live one', () => {
  const { cluster, leader: old } = trio('elected');
  cluster.world.network.isolate(cluster.member(old).process.name);
  const successor = () => others(cluster, old).find((id) => cluster.status(id).role === 'leader');
  cluster.until(() => successor() !== undefined, 10_000, 'no election');
  const leader = successor()!;
  const live = others(cluster, old).find((id) => id !== leader)!;
  const errors = new Map<number, QuorliteError | null>();
  const { service } = cluster.member(leader);
  service.admin({ op: 'removeMember', id: live }, 8000, (error) => errors.set(live, error));
  service.admin({ op: 'removeMember', id: old, dryRun: true }, 8000, (error) =>
    errors.set(old, error),
  );
  cluster.until(() => errors.size === 2, 9000, 'no response');
  expect(errors.get(live)).toMatchObject(REFUSED);
  expect(errors.get(old)).toBeNull();
});

test('concurrent removals that are safe one by one stop before the majority is lost', () => {
  const cluster = founded('concurrent', { size: 5 });
  const { id: leader, service } = cluster.leader()!;
  const [down, ...live] = others(cluster, leader);
  cluster.member(down!).process.kill();
  const codes: (string | undefined)[] = [];
  for (const id of live)
    service.admin({ op: 'removeMember', id }, 8000, (error) => codes.push(error?.code));
  cluster.until(() => codes.length === 3, 9000, 'no response');
  expect(codes.sort()).toEqual(['BAD_REQUEST', undefined, undefined]);
  expectWrites(cluster);
});

describe('a sole voter with a learner', () => {
  function pair(seed: string, options: VirtualClusterOptions = {}): VirtualCluster {
    const cluster = founded(seed, {
      size: 1,
      configured: { 2: [1, 2] },
      roles: { 2: 'learner' },
      ...options,
    });
    cluster.start(2);
    cluster.until(() => cluster.status(2).role === 'learner', 10_000, 'did not join');
    cluster.converge();
    return cluster;
  }

  test.each<MemberRequest>([
    { op: 'promote', id: 2 },
    { op: 'addMember', id: 2, url: urlOf(2), voter: true },
  ])('gives no vote to a learner that has just lost power: $op', (request) => {
    const cluster = pair('power');
    cluster.world.network.isolate('n2');
    expect(administer(cluster, 1, request)).toMatchObject({ outcome: 'not-applied' });
    expect(voters(cluster)).toEqual([1]);
    expectWrites(cluster);
  });

  test('refuses to promote a stopped learner, but counts on a hibernating one', () => {
    for (const wakeMs of [0, 30_000]) {
      const cluster = pair('asleep', { wakeMs: { 2: wakeMs } });
      const { service, process } = cluster.member(2);
      service.shutdown(() => {});
      cluster.world.run(1000);
      process.kill();
      const dry = administer(cluster, 1, { op: 'promote', id: 2, dryRun: true });
      expect(dry?.code).toBe(wakeMs ? undefined : 'BAD_REQUEST');
      const codes: (string | undefined)[] = [];
      cluster
        .member(1)
        .service.admin({ op: 'promote', id: 2 }, 8000, (error) => codes.push(error?.code));
      cluster.world.run(2000);
      process.restart();
      cluster.until(() => codes.length > 0, 8000, 'no response');
      expect(codes).toEqual([dry?.code]);
    }
  });
});

describe('a dry run', () => {
  test('changes nothing and invites no node', () => {
    const { cluster, leader, live, down } = trio('dry', {
      configured: { 4: [4] },
      expectExisting: { 4: true },
    });
    cluster.start(4);
    const before = { ...cluster.status(leader), last: lastIndex(cluster, leader) };
    const requests: MemberRequest[] = [
      { op: 'removeMember', id: down },
      { op: 'removeMember', id: leader },
      { op: 'promote', id: down },
      { op: 'addMember', id: 4, url: urlOf(4), voter: true },
    ];
    for (const request of requests) {
      expect(administer(cluster, live, { ...request, dryRun: true })).toBeNull();
    }
    const unknown = { op: 'removeMember', id: 9, dryRun: true } as const;
    expect(administer(cluster, live, unknown)).toMatchObject({ code: 'NOT_FOUND' });
    cluster.world.run(3000);
    expect(cluster.status(leader).term).toBe(before.term);
    expect(lastIndex(cluster, leader)).toBe(before.last);
  });
});

describe('a demoted node', () => {
  test('stays a learner after a restart, a new address and a lost disk, until it is promoted', () => {
    const advertised: { [node: number]: string } = {};
    const {
      cluster,
      leader,
      live: id,
    } = trio('demoted', { advertised, checkpoint: { bytes: 1, ms: 500 } });
    const { process } = cluster.member(id);
    expect(administer(cluster, id, { op: 'demote', id })).toBeNull();
    const events = [
      () => {},
      () => process.wipe(),
      () => {
        advertised[id] = `${urlOf(id)}/moved`;
      },
    ];
    for (const event of events) {
      process.kill();
      event();
      process.restart();
      cluster.world.run(6000);
      const { replica, role } = cluster.status(id);
      expect(role).toBe('learner');
      expect(cluster.status(leader).members.filter((one) => one.id === id)).toMatchObject([
        { replica, voter: false, url: advertised[id] ?? urlOf(id) },
      ]);
    }
    expect(administer(cluster, leader, { op: 'promote', id })).toBeNull();
    process.kill();
    process.wipe();
    process.restart();
    cluster.until(
      () =>
        cluster.opened(id).service.status().role === 'follower' &&
        cluster.status(id).members.length === 3,
      20_000,
      'was not replaced',
    );
    expect(voters(cluster)).toEqual([1, 2, 3]);
  });

  test('may be the leader, but not the last voter', () => {
    const { cluster, leader, live, down } = trio('leader');
    for (const id of [leader, live])
      expect(administer(cluster, id, { op: 'demote', id })).toBeNull();
    expect(administer(cluster, live, { op: 'demote', id: live })).toBeNull();
    expect(administer(cluster, live, { op: 'demote', id: down, force: true })).toMatchObject(
      REFUSED,
    );
    cluster.world.run(3000);
    expect(voters(cluster)).toEqual([down]);
    cluster.execute(leader, "INSERT INTO t (v) VALUES ('x')");
  });
});
