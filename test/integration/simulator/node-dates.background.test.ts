/** The date of log entries under wrong clocks: `docs/reference/clocks.md`. */

import { describe, expect, test } from 'vitest';
import { searchNodeLog } from '../../../src/node/reports/log-search.ts';
import { ADD } from '../../../src/wire/modules/counters.ts';
import { DELETE, FORK } from '../../../src/wire/modules/databases.ts';
import { founded } from '../../support/cluster-setup.ts';
import { execute } from '../../support/entries.ts';
import type { VirtualClusterOptions, VirtualMember } from '../../support/virtual-cluster.ts';

const START = 1_800_000_000_000;
const HOUR = 3_600_000;
const YEAR = 365 * 24 * HOUR;

function scene(options: VirtualClusterOptions) {
  const cluster = founded('dates', { ...options, world: { wallMs: START } });
  const { world } = cluster;
  const now = () => START + world.nowMs;
  /** The error of a write's date, to the nearest ten seconds. */
  function errorMs(id = cluster.elect().id): number {
    cluster.execute(id, "REPLACE INTO t VALUES (1, unixepoch('subsec') * 1000)");
    const date = Number(cluster.rows(id, 'SELECT v FROM t')[0]![0]);
    return Math.round((date - now()) / 10_000) * 10_000 + 0;
  }
  function restart(jumpMs: number, downMs = 0): void {
    for (const { process } of cluster.members) process.kill();
    jump(cluster.members, jumpMs);
    world.run(downMs);
    for (const { process } of cluster.members) process.restart();
    cluster.elect();
  }
  world.run(1000);
  return { cluster, world, now, errorMs, restart, leader: cluster.elect() };
}

function metric({ service }: VirtualMember, name: string): number {
  return service.metrics().find((one) => one.name === `quorlite_${name}`)!.value;
}

function jump(members: readonly VirtualMember[], ms: number): void {
  for (const { process } of members) process.clock.jumpWall(ms);
}

describe.each([YEAR, -8 * HOUR, -START])('a clock that is off by %i ms', (ms) => {
  test.each([2, 3])('on any one of %i voters does not reach a write', (size) => {
    const { cluster, world, errorMs, leader } = scene({ size });
    for (const member of cluster.members) {
      jump([member], ms);
      expect(errorMs()).toBe(0);
      world.run(10_000);
      expect(errorMs()).toBe(0);
      expect(metric(leader, 'clock_skew_ms')).toBeCloseTo(Math.abs(ms), -3);
      jump([member], -ms);
      world.run(1000);
    }
    expect(metric(leader, 'clock_skew_ms')).toBe(0);
  });

  test.each([0, 1])('does not reach the first entries of a new leader (survivor %i)', (at) => {
    const { cluster, errorMs, leader, now } = scene({});
    jump([cluster.members.filter((one) => one !== leader)[at]!], ms);
    leader.process.kill();
    expect(errorMs()).toBe(0);
    const { entries } = cluster.elect().service.log!({ limit: 100 });
    expect(Math.max(...entries.map(({ wallMs }) => wallMs ?? 0))).toBeLessThanOrEqual(now());
  });
});

test.each([1, 2, 3])('%i idle voters correct a date that all their clocks had', (size) => {
  const { cluster, world, errorMs, leader } = scene({ size });
  jump(cluster.members, YEAR);
  world.run(1000);
  expect(errorMs()).toBe(YEAR);
  jump(cluster.members, -YEAR);
  expect(metric(leader, 'log_date_ahead_ms')).toBeGreaterThan(YEAR - HOUR);
  const { index } = cluster.converge();
  world.run(5000);
  expect(cluster.converge().index).toBe(index + 1);
  for (const member of cluster.members) expect(metric(member, 'log_date_ahead_ms')).toBe(0);
  expect(errorMs()).toBe(0);
});

test('a date that is less than a minute ahead stands still', () => {
  const { cluster, world, errorMs } = scene({ size: 1 });
  jump(cluster.members, 50_000);
  errorMs();
  jump(cluster.members, -50_000);
  world.run(20_000);
  expect(errorMs()).toBe(30_000);
});

test.each([1, 3])('%i voters correct a date from level 5 once the level rises', (size) => {
  const oldLog = { level: 5, commands: [execute('CREATE TABLE early (a)')], wall: START + YEAR };
  const { world, errorMs } = scene({ size, oldLog });
  world.run(5000);
  expect(errorMs()).toBe(0);
});

test('the date advances while no clock is set', () => {
  const { world, errorMs, restart } = scene({});
  restart(-START);
  world.run(20_000);
  expect(errorMs()).toBe(0);
});

describe.each([
  ['its log', {}],
  ['a checkpoint', { checkpoint: { bytes: 1, ms: 100 } }],
])('a sole voter that restarts from %s', (_, options) => {
  test.each([-START, -YEAR])('expires nothing when its clock returns from %i ms', (ms) => {
    const { cluster, world, errorMs, restart } = scene({ size: 1, ...options });
    const params = ['visits', 1, HOUR];
    expect(cluster.write(1, { op: 'call', code: ADD.code, params }).ok).toBe(true);
    restart(ms);
    errorMs();
    world.run(3000);
    restart(-ms, HOUR / 2);
    expect([errorMs(), cluster.counter(1, 'visits')]).toEqual([0, 1]);
    restart(0, HOUR / 2);
    expect([errorMs(), cluster.counter(1, 'visits')]).toEqual([0, 0]);
  });
});

test('a search by date finds the entries before a correction', () => {
  const { cluster, errorMs, leader } = scene({ size: 1 });
  for (const ms of [0, -HOUR, HOUR]) {
    jump(cluster.members, ms);
    errorMs();
  }
  const { matches } = searchNodeLog((request) => leader.service.log!(request), { sinceMs: START });
  expect(matches.filter((one) => JSON.stringify(one).includes('REPLACE'))).toHaveLength(2);
});

test.each([YEAR, -YEAR])('the age of an undo point ignores a jump by %i ms', (ms) => {
  const { cluster, world } = scene({ size: 1 });
  cluster.write(1, { op: 'call', code: FORK.code, params: ['main', 'undo', '{}'] });
  jump(cluster.members, ms);
  for (const isDeleted of ['false', 'true']) {
    const outcome = cluster.write(1, { op: 'call', code: DELETE.code, params: ['undo', 1, 5000] });
    expect(outcome).toMatchObject({ result: { result: { rows: [[isDeleted]] } } });
    world.run(5001);
  }
});
