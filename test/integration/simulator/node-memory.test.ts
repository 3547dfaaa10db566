/**
 * Tests nodes with little engine memory: the settings that a cluster bootstraps with, and which
 * nodes may join.
 */
import { describe, expect, test } from 'vitest';
import {
  DEFAULT_SETTINGS,
  LARGE_PAGE_COUNT,
} from '../../../src/state-machine/settings/settings.ts';
import { founded } from '../../support/cluster-setup.ts';
import { VirtualCluster } from '../../support/virtual-cluster.ts';

const MIB = 1024 * 1024;
const SMALL = { softMemoryBytes: 27 * MIB, hardMemoryBytes: 48 * MIB };

function settingsOf(cluster: VirtualCluster, id: number): { readonly [name: string]: number } {
  return cluster.opened(id).service.settings();
}

describe('the database size limit of a new cluster', () => {
  test.each([
    { large: [1, 2, 3], pages: LARGE_PAGE_COUNT },
    { large: [1, 3], pages: DEFAULT_SETTINGS.maxPageCount },
    { large: [], pages: DEFAULT_SETTINGS.maxPageCount },
  ])('is $pages pages if the nodes $large can page to disk', ({ large, pages }) => {
    const cluster = founded('large', { large });
    expect(settingsOf(cluster, 2)).toMatchObject({ maxPageCount: pages });
  });
});

describe('engine memory', () => {
  test.each([1, 2, 3])(
    'a cluster bootstrapped with a small node %d has settings that fit it',
    (small) => {
      const cluster = founded(small, { engineBytes: { [small]: 48 * MIB } });
      cluster.converge();
      for (const { id } of cluster.members) expect(settingsOf(cluster, id)).toMatchObject(SMALL);
      for (const { process } of cluster.members) process.kill();
      for (const { process } of cluster.members) process.restart();
      cluster.elect();
      cluster.converge();
      for (const { id } of cluster.members) expect(settingsOf(cluster, id)).toMatchObject(SMALL);
    },
  );

  test('the smallest node determines the settings', () => {
    const cluster = founded(4, { engineBytes: { 1: 100 * MIB, 3: 64 * MIB } });
    expect(settingsOf(cluster, 2)).toMatchObject({ hardMemoryBytes: 64 * MIB });
  });

  test('a single node lowers the settings only if it is small', () => {
    const alone = founded(5, { size: 1, engineBytes: { 1: 48 * MIB } });
    expect(settingsOf(alone, 1)).toMatchObject(SMALL);
    const large = founded(6, { size: 1, engineBytes: { 1: 1024 * MIB } });
    const { softMemoryBytes, hardMemoryBytes } = DEFAULT_SETTINGS;
    expect(settingsOf(large, 1)).toMatchObject({ softMemoryBytes, hardMemoryBytes });
  });

  test('a crash at any point of the bootstrap never leaves partial settings', () => {
    for (let ms = 0; ms <= 200; ms += 10) {
      const cluster = new VirtualCluster(`founder ${ms}`, { engineBytes: { 2: 48 * MIB } });
      cluster.world.run(ms);
      const { process } = cluster.member(1);
      if (process.alive) process.kill();
      cluster.world.run(300);
      process.restart();
      cluster.elect();
      expect(settingsOf(cluster, cluster.leader()!.id)).toMatchObject(SMALL);
    }
  });

  test('a small node reports settings that exceed its memory', () => {
    const cluster = founded(8, { engineBytes: { 2: 48 * MIB } });
    cluster.converge();
    expect(cluster.opened(2).service.readiness().reasons).toEqual([]);
    const raised = { hardMemoryBytes: 256 * MIB };
    expect(cluster.write(1, { op: 'settings', patch: raised })).toMatchObject({ ok: true });
    cluster.converge();
    const { ok, reasons } = cluster.opened(2).service.readiness();
    expect(ok).toBe(true);
    expect(reasons.join()).toContain('hardMemoryBytes is 256 MiB');
    expect(cluster.opened(1).service.readiness().reasons).toEqual([]);
  });

  test('a small node cannot join until the settings fit it', () => {
    const cluster = founded(7, { configured: { 4: [1, 2, 3, 4] }, engineBytes: { 4: 48 * MIB } });
    cluster.start(4);
    cluster.world.run(5000);
    expect(cluster.status(1).members).toHaveLength(3);
    const leader = cluster.elect().id;
    expect(cluster.write(leader, { op: 'settings', patch: SMALL })).toMatchObject({ ok: true });
    cluster.until(
      () => cluster.status(1).members.filter(({ voter }) => voter).length === 4,
      20_000,
      'did not join',
    );
    cluster.converge();
    expect(settingsOf(cluster, 4)).toMatchObject(SMALL);
  });
});
