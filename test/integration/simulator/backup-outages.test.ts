/** Backups in virtual time: outages of the store, the spool's bounds, leader changes, and the reporting of gaps and damage. */
import { expect, test } from 'vitest';
import { encodeObject } from '../../../src/backup/format/object.ts';
import { baseKey, headKey } from '../../../src/backup/format/object-keys.ts';
import type { ResolvedBackup } from '../../../src/config/backup-config.ts';
import type { BackupRequest, BackupStatus } from '../../../src/node/backup-contract.ts';
import type { Node } from '../../../src/node/node.ts';
import { Bucket } from '../../../src/tools/simulator/backups/bucket.ts';
import { administer } from '../../support/cluster-setup.ts';
import { drive } from '../../support/virtual-clients.ts';
import { VirtualCluster, type VirtualClusterOptions } from '../../support/virtual-cluster.ts';

const MIB = 1024 * 1024;
const SOLE = { size: 1 };

class Site {
  readonly cluster: VirtualCluster;
  readonly bucket: Bucket;
  readonly #nodes = new Map<number, Node>();
  freeBytes = Infinity;
  hasBackups = true;
  /** The name of the first backup. */
  name = '';

  constructor(options: VirtualClusterOptions, config: Partial<ResolvedBackup>) {
    this.cluster = new VirtualCluster(1, {
      ...options,
      openBackups: (node) => {
        this.#nodes.set(node.options.node, node);
        node.options.storage.folder!.freeBytes = () => this.freeBytes;
        return this.hasBackups ? this.bucket.openBackups(node) : (undefined as never);
      },
    });
    this.bucket = new Bucket(this.cluster, { cron: 'off', ...config });
  }

  get leader(): number {
    return this.cluster.elect().id;
  }

  get followers(): number[] {
    return [1, 2, 3].filter((id) => id !== this.leader);
  }

  status(id: number = this.leader): BackupStatus {
    return this.cluster.status(id).backup!;
  }

  metrics(): { readonly [name: string]: number } {
    return this.cluster.elect().service.backups!.numbers();
  }

  ask(request: BackupRequest, id: number = this.leader): Promise<unknown> {
    return drive(this.cluster.world, this.cluster.opened(id).service.backups!.ask(request, 30_000));
  }

  async pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 20) {
      this.cluster.world.run(Math.min(20, ms - passed));
      await new Promise(setImmediate);
    }
  }

  write(text: string = 'row'): number {
    this.cluster.execute(this.leader, 'REPLACE INTO t VALUES (1, ?)', [text]);
    return this.cluster.converge().index;
  }

  async erase(): Promise<void> {
    const runs = this.cluster.alive.map(({ id }) => {
      const { reclaimer, replica } = this.#nodes.get(id)!;
      const { index } = replica.stateMachine.applied;
      return new Promise((done) =>
        reclaimer.eraser.erase(index, (error, holder) => done(error ?? holder)),
      );
    });
    for (const result of await drive(this.cluster.world, Promise.all(runs)))
      expect(result).toBe('');
  }

  /** A power cut that loses all unsynced writes. */
  crash(): void {
    for (const { process } of this.cluster.members) {
      process.crash({ survives: () => false });
      process.start();
    }
    this.cluster.elect();
  }

  lead(id: number): void {
    if (this.leader !== id) administer(this.cluster, this.leader, { op: 'transfer', to: id });
    expect(this.leader).toBe(id);
  }

  /** The names of the files that contain `text`, on all nodes. */
  filesWith(text: string): string[] {
    return this.cluster.members.flatMap(({ process }) => {
      const folder = process.disk.folder('data');
      return folder.list().filter((name) => Buffer.from(folder.contentOf(name)).includes(text));
    });
  }

  keys(folder: string): string[] {
    return [...this.bucket.objects.keys()].filter((key) => key.includes(folder)).sort();
  }

  async endOutage(): Promise<void> {
    this.bucket.isDown = false;
    await this.pass(10_000);
  }

  async expectNoGap(index: number): Promise<void> {
    expect(this.status()).toMatchObject({ name: this.name, problem: '', gaps: [], lagMs: 0 });
    expect(await this.ask({ op: 'verify', index })).toMatchObject({ index });
    await this.ask({ op: 'verify' });
  }

  async expectGap(index: number): Promise<void> {
    const problem = expect.stringContaining(`indexes ${index} to`);
    expect(this.status().gaps).toMatchObject([{ name: this.name, problem }]);
    expect(this.metrics()).toMatchObject({
      backup_ok: 1,
      backup_gaps: 1,
      backup_spool_disk_bytes: 0,
    });
    await this.ask({ op: 'verify' });
  }
}

async function begin(
  options: VirtualClusterOptions = {},
  config: Partial<ResolvedBackup> = {},
): Promise<Site> {
  const site = new Site(options, config);
  site.cluster.execute(site.leader, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  await site.pass(2000);
  await site.ask({ op: 'flush' });
  site.name = site.status().name!;
  return site;
}

/** Starts an outage, and erases a row that was written during it. Returns the index of that write. */
async function spoolSecret(site: Site): Promise<number> {
  site.bucket.isDown = true;
  const index = site.write('secret'.repeat(30_000));
  site.write();
  await site.erase();
  return index;
}

test('erasures and power cuts during an outage leave no gap, and the upload erases the spool', async () => {
  const site = await begin();
  const index = await spoolSecret(site);
  expect(site.filesWith('secret')).toEqual(Array(3).fill(expect.stringMatching(/\.spool$/)));
  site.crash();
  site.write();
  await site.erase();
  site.crash();
  await site.endOutage();
  await site.expectNoGap(index);
  expect(await site.ask({ op: 'verify', index })).toMatchObject({ verifiedIndex: index });
  expect(site.filesWith('secret')).toEqual([]);
});

test('with a healthy store, no member writes a spool file, even between rare uploads', async () => {
  const site = await begin({ checkpoint: { bytes: 1000, ms: 300 } }, { interval: 3_600_000 });
  const touched = new Set<string>();
  for (const { process } of site.cluster.members) {
    process.disk.plan = ({ file }) => {
      touched.add(file.replace(/.*\./, ''));
      return null;
    };
  }
  for (let round = 0; round < 3; round++) {
    site.write('secret');
    site.write();
    await site.erase();
  }
  expect(touched).toContain('seg');
  expect(touched).not.toContain('spool');
  expect(site.filesWith('secret')).toEqual([]);
});

test('the backup continues after its last entry was erased, and checkpoints have passed it', async () => {
  const site = await begin(SOLE);
  await site.erase();
  const index = await spoolSecret(site);
  site.crash();
  await site.endOutage();
  await site.expectNoGap(index);
});

/** The node gets the entries of the outage only as a snapshot. */
async function missErasure(site: Site, id: number): Promise<number> {
  const { process } = site.cluster.member(id);
  process.kill();
  const index = await spoolSecret(site);
  process.start();
  site.cluster.converge();
  return index;
}

test('a leader that installed a snapshot during the outage reads the entries from another member', async () => {
  const site = await begin();
  const [id] = site.followers;
  const index = await missErasure(site, id!);
  site.lead(id!);
  await site.endOutage();
  await site.expectNoGap(index);
});

test('a member spools its log before a snapshot replaces it', async () => {
  const site = await begin();
  site.bucket.isDown = true;
  site.write('earlier');
  const { id, service } = site.cluster.member(site.followers[0]!);
  await drive(site.cluster.world, new Promise((done) => service.checkpoint(done)));
  await missErasure(site, id);
  expect(site.filesWith('earlier').filter((name) => name.endsWith('.spool'))).toHaveLength(3);
});

test.each([true, false])(
  'with damaged spool files, the leader waits for a stopped voter; it returns: %s',
  async (returns) => {
    const site = await begin();
    const index = await spoolSecret(site);
    site.crash();
    const { process } = site.cluster.member(site.followers[0]!);
    process.kill();
    for (const member of site.cluster.alive) {
      const folder = member.process.disk.folder('data');
      for (const name of folder.list().filter((one) => one.endsWith('.spool')))
        folder.damage(name, (content) => void content.fill(7, 2000, 2001));
    }
    await site.endOutage();
    expect(site.status().problem).toContain('may have');
    if (returns) process.start();
    await site.pass(returns ? 10_000 : 70_000);
    await (returns ? site.expectNoGap(index) : site.expectGap(index));
  },
);

test('a gap beyond spoolDiskBytes is reported by every later leader, until the earlier backup is deleted', async () => {
  const site = await begin({}, { spoolDiskBytes: 100_000 });
  const index = await spoolSecret(site);
  expect(site.filesWith('secret')).toEqual([]);
  site.crash();
  await site.endOutage();
  await site.expectGap(index);
  site.crash();
  site.lead(site.followers[0]!);
  await site.pass(3000);
  await site.expectGap(index);
  expect(site.status(site.followers[0]).gaps).toHaveLength(1);
  await site.ask({ op: 'delete', name: site.name });
  expect([site.status().gaps, site.keys('gaps/')]).toEqual([[], []]);
});

test.each(['is nearly full', 'fills up later', 'refuses the write'])(
  'the spool gives way if the disk %s',
  async (how) => {
    const site = await begin(SOLE);
    const nearlyFull = 64 * MIB + 100_000;
    if (how === 'is nearly full') site.freeBytes = nearlyFull;
    if (how === 'refuses the write') {
      site.cluster.member(1).process.disk.plan = ({ kind, file }) =>
        kind === 'write' && file.endsWith('.spool') ? { type: 'error', kind: 'no-space' } : null;
    }
    const index = await spoolSecret(site);
    expect(site.filesWith('secret')).toHaveLength(how === 'fills up later' ? 1 : 0);
    site.freeBytes = nearlyFull;
    await site.pass(500);
    expect(site.filesWith('secret')).toEqual([]);
    site.write();
    site.crash();
    await site.endOutage();
    await site.expectGap(index);
  },
);

test('a node that no longer has the backup option erases its spool', async () => {
  const site = await begin(SOLE);
  await spoolSecret(site);
  site.hasBackups = false;
  site.crash();
  await site.erase();
  expect(site.filesWith('secret')).toEqual([]);
});

test.each([
  ['/log/', { op: 'verify' }],
  ['/log/', { op: 'fork', from: 'main', to: 'past' }],
  ['/parts/', { op: 'restore', dryRun: true }],
] as const)(
  'damage in %s that a follower finds with %o starts one full backup, and stays reported',
  async (folder, request) => {
    const site = await begin();
    let index = 0;
    for (let piece = 0; piece < 3; piece++) {
      index = site.write();
      await site.ask({ op: 'flush' });
    }
    site.write();
    const key = site.keys(folder).at(-1)!;
    const bytes = site.bucket.objects.get(key)!;
    site.bucket.objects.set(key, bytes.slice(0, -1));
    const replay = site.ask({ ...request, index }, site.followers[0]);
    await expect(replay).rejects.toMatchObject({ code: 'CORRUPT' });
    for (let step = 0; step < 100 && site.status().problem === ''; step++) await site.pass(20);
    expect(site.status().problem).toContain(key);
    expect(site.metrics()).toMatchObject({ backup_ok: 0, backup_gaps: 1 });

    site.crash();
    await site.pass(10_000);
    expect(site.keys('/base/')).toHaveLength(2);
    await site.ask({ op: 'verify' });
    await site.ask({ op: 'flush' });
    expect(site.metrics()).toMatchObject({ backup_ok: 1, backup_gaps: 1 });

    site.bucket.objects.set(key, bytes);
    await site.ask({ op: 'verify', index });
    await site.ask({ op: 'flush' });
    expect(site.status().gaps).toEqual([]);
  },
);

test('a damaged head is rewritten, which ends its report', async () => {
  const site = await begin(SOLE);
  site.bucket.objects.set(`${site.name}/head`, new Uint8Array(3));
  await expect(site.ask({ op: 'verify' })).rejects.toMatchObject({ code: 'CORRUPT' });
  await site.pass(5000);
  expect(site.keys('/base/')).toHaveLength(2);
  await site.expectNoGap(site.status().index);
});

/** A cluster whose first full backup takes a few seconds, and has just begun. */
async function beginLarge(config: Partial<ResolvedBackup> = {}): Promise<Site> {
  const site = new Site({}, config);
  site.cluster.execute(site.leader, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
  site.cluster.execute(site.leader, 'CREATE TABLE big (v)');
  for (let row = 0; row < 2; row++)
    site.cluster.execute(site.leader, 'INSERT INTO big VALUES (randomblob(1000000))');
  while (site.keys('/parts/').length === 0) await site.pass(20);
  return site;
}

/** Writes and moves the leadership until `isDone`. Returns the number of transfers. */
async function rotateUntil(site: Site, isDone: () => boolean): Promise<number> {
  let transfers = 0;
  for (; transfers < 30 && !isDone(); transfers++) {
    site.write();
    site.lead((site.leader % 3) + 1);
    await site.pass(700);
  }
  return transfers;
}

/** The other fields of a manifest. */
const NEWER = {
  wall: 1,
  crc: 0,
  takenAt: 1,
  parts: 0,
  bytes: 0,
  storedBytes: 0,
  engine: 'sqlite',
  keys: [],
};

function uploadsIn(site: Site): number {
  return new Set(site.keys('/parts/').map((key) => key.split('/')[2])).size;
}

test.each([true, false])(
  'one upload completes each full backup while the leadership moves; continuous: %s',
  async (continuous) => {
    const site = await beginLarge(continuous ? {} : { continuous, cron: 'by the run' });
    expect(await rotateUntil(site, () => site.keys('/base/').length > 0)).toBeGreaterThan(2);
    await site.pass(2000);
    expect([uploadsIn(site), site.keys('/base/').length]).toEqual([1, 1]);
    for (const id of [1, 2, 3]) expect(site.status(id)).toMatchObject({ problem: '', gaps: [] });
    await site.ask({ op: 'verify' });
    if (!continuous) return;

    const created = site.cluster.elect().service.backups!.ask({ op: 'create' }, 60_000);
    await site.pass(1000);
    expect(uploadsIn(site)).toBe(2);
    expect(await rotateUntil(site, () => site.keys('/base/').length > 1)).toBeGreaterThan(2);
    const index = site.write();
    await site.pass(2000);
    expect(await drive(site.cluster.world, created)).toMatchObject({ copies: { length: 2 } });
    expect(await site.ask({ op: 'list' })).toMatchObject([{ to: { index } }]);
    expect(uploadsIn(site)).toBe(2);
    await site.ask({ op: 'verify', index });
  },
);

test('a requested full backup succeeds if the term ends while the leader updates its pointers', async () => {
  const site = await beginLarge();
  const { name } = (await site.ask({ op: 'flush' })) as { name: string };
  const { world } = site.cluster;
  const index = site.write();
  const created = site.cluster.elect().service.backups!.ask({ op: 'create' }, 60_000);
  while (site.keys('/base/').length < 2) await site.pass(1);
  const head = site.bucket.objects.get(headKey(name));
  while (site.bucket.objects.get(headKey(name)) === head) await site.pass(1);
  site.lead((site.leader % 3) + 1);
  world.run(200);
  expect(await drive(world, created)).toMatchObject({ name, copies: { length: 2 } });
  expect(await site.ask({ op: 'verify', index })).toMatchObject({ index });
});

test('a leader takes its own full backup if the node whose upload it waits for crashes', async () => {
  const site = await beginLarge();
  const { id, process } = site.cluster.elect();
  site.lead((id % 3) + 1);
  await site.pass(700);
  process.kill();
  const { index } = (await site.ask({ op: 'flush' })) as { index: number };
  expect(await site.ask({ op: 'verify' })).toMatchObject({ index });
});

test('a former leader discards its upload if a newer full backup exists, whose retention may delete its parts', async () => {
  const site = await beginLarge();
  site.lead((site.leader % 3) + 1);
  await site.pass(300);
  const [chain] = site.keys('/parts/')[0]!.split('/');
  const key = baseKey(chain!, '0000000000099999-abcdef');
  const manifest = await encodeObject(key, { ...NEWER, index: 99_999, piece: 100_000 });
  site.bucket.objects.set(key, manifest);
  const first = site.keys('/parts/')[0]!;
  for (let step = 0; step < 100 && site.bucket.objects.has(first); step++) await site.pass(100);
  expect([site.bucket.objects.has(first), site.keys('/base/')]).toEqual([false, [key]]);
});
