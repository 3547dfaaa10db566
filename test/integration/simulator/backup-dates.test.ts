/** Retention, schedules, restores and searches of a sole voter whose date jumps, in virtual time. */

import { expect, test, vi } from 'vitest';
import type { ResolvedBackup } from '../../../src/config/backup-config.ts';
import type {
  BackupEntry,
  BackupLogMatches,
  BackupRequest,
} from '../../../src/node/backup-contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { Bucket } from '../../../src/tools/simulator/backups/bucket.ts';
import { drive } from '../../support/virtual-clients.ts';
import { VirtualCluster } from '../../support/virtual-cluster.ts';

const YEAR_MS = 365 * 86_400_000;
const KEEP_MS = 100_000;

class Site {
  readonly cluster: VirtualCluster;

  constructor(config: Partial<ResolvedBackup> = {}) {
    this.cluster = new VirtualCluster(1, {
      size: 1,
      started: [],
      openBackups: (node) => bucket.openBackups(node),
    });
    const bucket = new Bucket(this.cluster, config);
    this.cluster.start(1);
    this.cluster.elect();
    this.cluster.execute(1, 'CREATE TABLE t (a)');
  }

  get member() {
    return this.cluster.member(1);
  }

  get now(): number {
    return this.member.process.platform.clock.wallMs();
  }

  jump(ms: number): void {
    this.member.process.clock.jumpWall(ms);
  }

  restartAfter(ms: number): void {
    this.member.process.kill();
    this.jump(ms);
    this.member.process.restart();
    this.cluster.elect();
  }

  ask<T>(request: BackupRequest): Promise<T> {
    return drive(
      this.cluster.world,
      this.member.service.backups!.ask(request, 60_000, false),
    ) as Promise<T>;
  }

  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 20) {
      this.cluster.world.run(20);
      await new Promise(setImmediate);
    }
  }

  /** Writes and backs up a row, then lets three seconds pass. Resolves to its index. */
  async write(op: 'flush' | 'create' = 'flush'): Promise<number> {
    this.cluster.execute(1, 'INSERT INTO t VALUES (1)');
    const { index } = this.member.service.databaseHash();
    await this.ask({ op });
    await this.pass(3000);
    return index;
  }

  async oldest(): Promise<number> {
    return (await this.ask<BackupEntry[]>({ op: 'list' }))[0]!.from.index;
  }

  restore(time: number): Promise<{ index: number }> {
    return this.ask({ op: 'verify', at: new Date(time).toISOString() });
  }
}

test.each(['jump', 'restartAfter'] as const)(
  'a date that is a year ahead expires no backup, and prevents no expiry: %s',
  async (how) => {
    const site = new Site({ keep: KEEP_MS });
    const first = await site.write('create');
    await site.write('create');
    site[how](YEAR_MS);
    await site.write('create');
    const ahead = await site.write('create');
    expect(await site.oldest()).toBeLessThanOrEqual(first);
    site[how](-YEAR_MS);
    await site.write('create');
    await site.pass(KEEP_MS);
    await site.write('create');
    expect(await site.oldest()).toBeGreaterThan(ahead);
  },
);

test('a node that is mostly stopped expires its backups', async () => {
  const site = new Site({ keep: YEAR_MS });
  const first = await site.write('create');
  for (let start = 0; start < 13; start++) {
    site.restartAfter(YEAR_MS / 10);
    await site.write('create');
    if (start < 9) expect(await site.oldest()).toBeLessThanOrEqual(first);
  }
  expect(await site.oldest()).toBeGreaterThan(first);
});

test.each([YEAR_MS, -YEAR_MS])(
  'full backups and verification continue after jumps by %i ms and back',
  async (ms) => {
    const site = new Site({ verifyEvery: 2000 });
    await site.write();
    for (const jumpMs of [ms, -ms]) {
      site.jump(jumpMs);
      const jumpedAt = site.now;
      await site.write();
      await site.write();
      const { backups } = site.member.service;
      const copiedAt = Date.parse(backups!.status().copiedAt!);
      expect(copiedAt >= jumpedAt && copiedAt <= site.now).toBe(true);
      const ageMs = backups!.numbers()['backup_verified_age_ms']!;
      expect(ageMs > 0 && ageMs <= site.now - jumpedAt).toBe(true);
    }
  },
);

/** Writes before, while and after the date is ahead. Resolves to each index, and a true time after it. */
async function excursion(site: Site) {
  const before = { index: await site.write(), time: site.now - 100 };
  site.jump(YEAR_MS);
  await site.write();
  const during = { index: await site.write(), time: site.now - YEAR_MS - 100 };
  await site.write();
  site.jump(-YEAR_MS);
  await site.write();
  const after = { index: await site.write(), time: site.now - 100 };
  await site.write();
  return { before, during, after };
}

test('times around a corrected date are restored, and one within it is explained', async () => {
  const site = new Site();
  await site.write();
  const { before, during, after } = await excursion(site);
  for (const { index, time } of [before, after])
    expect(await site.restore(time)).toMatchObject({ index });
  await expect(site.restore(during.time)).rejects.toMatchObject({
    code: 'BAD_REQUEST',
    hint: expect.stringContaining(`--index ${during.index}`),
  });
  const { matches, warnings } = await site.ask<BackupLogMatches>({
    op: 'searchLog',
    untilMs: after.time,
  });
  expect(matches.at(-1)!.index).toBe(after.index);
  expect(warnings[0]).toContain('may miss writes');
});

test('a time during which the machine was suspended is refused with the right index', async () => {
  const site = new Site();
  await site.write();
  const index = await site.write();
  site.jump(60_000);
  const time = site.now - 1000;
  await site.write();
  await expect(site.restore(time)).rejects.toThrow(`suspended, index ${index} is right`);
});

test('a time is refused with the right index if the date stayed ahead, as at level 5', async () => {
  const site = new Site();
  // The backups of that level have no corrections.
  vi.spyOn((site.member.service.inside as Node).replica.dates, 'areBefore').mockReturnValue(false);
  await site.write();
  const { after } = await excursion(site);
  await expect(site.restore(after.time)).rejects.toMatchObject({
    hint: expect.stringContaining(`--index ${after.index}`),
  });
});

test('deleting before a time keeps what precedes a full backup with too early a date', async () => {
  const site = new Site();
  const first = await site.write('create');
  const before = new Date(site.now - 1).toISOString();
  await site.write('create');
  site.jump(-YEAR_MS);
  await site.write();
  await site.write('create');
  site.jump(YEAR_MS);
  await site.write('create');
  await site.ask({ op: 'delete', before });
  expect(await site.oldest()).toBe(first);
});
