/**
 * Tests mixed-release clusters: when the feature level rises, and which nodes may join afterwards
 * (rule C8).
 */

import { describe, expect, test } from 'vitest';
import { FEATURE_LEVELS, LEVEL_FLOOR } from '../../../src/wire/feature-level.ts';
import { ciOrCampaign } from '../../support/campaign.ts';
import { VirtualCluster } from '../../support/virtual-cluster.ts';

const [, NEWEST] = FEATURE_LEVELS;

function levels(cluster: VirtualCluster): (number | undefined)[] {
  return cluster.alive.map(({ service }) => service.status().features?.level);
}

function restart(cluster: VirtualCluster, id: number): void {
  const { process } = cluster.member(id);
  process.kill();
  process.restart();
  cluster.opened(id);
}

describe('a cluster of one release', () => {
  test('bootstraps at the newest feature level', () => {
    const cluster = new VirtualCluster(1);
    cluster.until(() => cluster.leader() !== null, 10_000, 'no leader');
    const { entries } = cluster.leader()!.service.log!({ from: 1, limit: 2 });
    expect(entries[1]).toMatchObject({ kind: 'level', level: NEWEST });
    cluster.converge();
    expect(levels(cluster)).toEqual([NEWEST, NEWEST, NEWEST]);
  });
});

describe('a cluster with nodes of an older release', () => {
  test('stays at their level, reports which nodes it waits for, and rises when the last is upgraded', () => {
    const featureLevel: { [node: number]: number } = {
      1: LEVEL_FLOOR,
      2: LEVEL_FLOOR,
      3: LEVEL_FLOOR,
    };
    const cluster = new VirtualCluster(2, { featureLevel });
    cluster.until(() => cluster.leader() !== null, 10_000, 'no leader');
    for (const id of [1, 2]) {
      delete featureLevel[id];
      restart(cluster, id);
      cluster.world.run(5000);
      expect(levels(cluster)).toEqual([LEVEL_FLOOR, LEVEL_FLOOR, LEVEL_FLOOR]);
    }
    cluster.until(() => cluster.leader() !== null, 10_000, 'no leader');
    const { features } = cluster.status(cluster.leader()!.id);
    if (cluster.leader()!.id !== 3) expect(features?.waiting).toMatch(/node 3/);
    cluster.member(3).process.kill();
    cluster.world.run(5000);
    expect(levels(cluster)).toEqual([LEVEL_FLOOR, LEVEL_FLOOR]);
    delete featureLevel[3];
    cluster.member(3).process.restart();
    cluster.opened(3);
    cluster.until(
      () => levels(cluster).every((level) => level === NEWEST),
      20_000,
      'the level does not rise',
    );
  });

  test('rejects a write that needs the next level, and names the nodes that hold it back', () => {
    const cluster = new VirtualCluster(4, { featureLevel: { 3: LEVEL_FLOOR } });
    cluster.elect();
    cluster.world.run(2000);
    expect(levels(cluster)).toEqual([LEVEL_FLOOR, LEVEL_FLOOR, LEVEL_FLOOR]);
    for (const { id } of cluster.alive) {
      const lock = { key: 'a', token: 1 };
      const outcome = cluster.write(id, { op: 'batch', sql: 'SELECT 1', atomic: true, lock });
      const message = expect.stringMatching(id === 3 ? /featureLevel/ : /node 3/);
      expect(outcome).toMatchObject({
        ok: false,
        error: { code: 'NOT_SUPPORTED', outcome: 'not-applied', message },
      });
    }
  });

  test('either rises or admits a concurrently joining older node, but not both', () => {
    const outcomes = new Set<string>();
    for (let joinsAtMs = 0; joinsAtMs <= 2000; joinsAtMs += ciOrCampaign(150, 50)) {
      const featureLevel: { [node: number]: number } = { 3: LEVEL_FLOOR, 4: LEVEL_FLOOR };
      const cluster = new VirtualCluster(4, {
        configured: { 4: [1, 2, 3, 4] },
        featureLevel,
        world: { path: { latencyMs: [10, 10] }, disk: { syncMs: [150, 150] } },
      });
      const { service } = cluster.elect();
      cluster.converge();
      delete featureLevel[3];
      cluster.world.after(joinsAtMs, () => cluster.start(4));
      cluster.world.run(1000);
      restart(cluster, 3);
      cluster.world.run(5000);
      const { members, features } = service.status();
      outcomes.add(`${members.length} members at level ${features?.level}`);
    }
    expect([...outcomes].sort()).toEqual([
      `3 members at level ${NEWEST}`,
      `4 members at level ${LEVEL_FLOOR}`,
    ]);
  });

  test.each([
    [1, 'node 4 supports feature levels up to 1, but its peer requires level 7: run Quorlite 0.7'],
    [7, `the cluster has feature level ${NEWEST}, but node 4 supports levels 1 to 7`],
  ])('rejects a new node that supports only level %i', (level, reason) => {
    const cluster = new VirtualCluster(3, {
      configured: { 4: [1, 2, 3, 4] },
      featureLevel: { 4: level },
    });
    cluster.until(() => cluster.leader() !== null, 10_000, 'no leader');
    cluster.start(4);
    cluster.world.run(10_000);
    expect(cluster.status(1).members).toHaveLength(3);
    expect(cluster.member(4).service.readiness().reasons.join()).toContain(reason);
  });
});
