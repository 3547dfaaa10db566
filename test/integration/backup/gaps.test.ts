/** The spool and the gap records on a real disk, and through the command line. */

import {
  cpSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, type TestContext, test, vi } from 'vitest';
import { startNode } from '../../../src/exports/index.ts';
import { FolderStore } from '../../../src/runtime/servers/backup-folder.ts';
import { openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { CREATE, INSERT, nodeWith, replayed, scratch } from '../../support/backups.ts';
import { runHere } from '../../support/cli.ts';
import { eventually } from '../../support/process-cluster.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

const QUIET = { listen: '127.0.0.1:0', log: 'silent' } as const;

vi.setConfig({ testTimeout: 90_000 });

/** Replaces a link in one step. A background check that found no directory in between would end the chain. */
function link(path: string, target: string): void {
  symlinkSync(target, `${path}-next`);
  renameSync(`${path}-next`, path);
}

/** Points a link at a file, so that every operation below it fails. */
function obstruct(path: string): void {
  writeFileSync(`${path}-file`, '');
  link(path, `${path}-file`);
}

test('the spool is encrypted, and is uploaded after a restart with another key', async (t) => {
  const [dataDir, volume, mount] = [scratch(t), scratch(t), join(scratch(t), 'mount')];
  const [oldKey, newKey] = ['1a'.repeat(32), '2b'.repeat(32)];
  const to = join(mount, 'backups');
  const options = { ...QUIET, dataDir, backup: { to, publicKey: 'none' } };
  const spooled = (): string[] => readdirSync(dataDir).filter((name) => name.endsWith('.spool'));
  link(mount, volume);
  const node = await startNode({ ...options, encryptionKey: oldKey });
  t.onTestFinished(() => node.shutdown());
  await node.client.execute(CREATE);
  const { name } = await node.client.backups.flush();
  obstruct(mount);
  await node.client.execute(INSERT, ['confidential']);
  expect(await runHere(['compact', '--skip-backup', node.url])).toMatchObject({ code: 0 });
  await node.shutdown();
  expect(spooled()).not.toEqual([]);
  for (const file of spooled())
    expect(readFileSync(join(dataDir, file)).includes('confidential')).toBe(false);

  link(mount, volume);
  const again = await startNode({
    ...options,
    encryptionKey: newKey,
    previousEncryptionKeys: [oldKey],
  });
  t.onTestFinished(() => again.shutdown());
  expect(await again.client.backups.flush()).toMatchObject({ name });
  expect(await replayed(openServerStore(to))).toEqual(['confidential']);
  await eventually(() => spooled().length === 0);
});

test('damage that the command line finds starts a full backup, and fails the status until it is acknowledged', async (t) => {
  const to = scratch(t);
  const node = await startNode({ ...QUIET, dataDir: scratch(t), backup: { to } });
  t.onTestFinished(() => node.shutdown());
  const { client: db, url } = node;
  await db.execute(CREATE);
  for (let value = 0; value < 5; value++) {
    await db.execute(INSERT, [value]);
    await db.backups.flush();
  }
  const names = readdirSync(to, { recursive: true, encoding: 'utf8' }).sort();
  rmSync(join(to, names.filter((name) => /log.\d+.\d+$/.test(name)).at(-3)!));
  expect(await runHere(['backup', 'verify', '--from', to])).toMatchObject({ code: 1 });
  await db.backups.flush();
  expect(await runHere(['backup', 'verify', '--from', to])).toMatchObject({ code: 0 });
  const { record } = (await db.status()).backup!.gaps![0]!;
  const stdout = expect.stringContaining(record);
  expect(await runHere(['backup', 'status', url])).toMatchObject({ code: 1, stdout });
  rmSync(join(to, record));
  await db.backups.flush();
  expect(await runHere(['backup', 'status', url])).toMatchObject({ code: 0 });
});

test('a node that verifies its backup finds that the newest log object is missing', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  await insert(db, 1);
  const before = await insert(db, 2);
  const index = await insert(db, 3);
  rmSync(join(site.backups, site.keys('log').at(-1)!));
  await db.backups.verify({ index: before });
  await expect(db.backups.verify()).rejects.toMatchObject({ code: 'CORRUPT' });
  await db.backups.flush();
  expect((await db.backups.verify()).index).toBeGreaterThanOrEqual(index);
  const problem = expect.stringContaining('ends before index');
  expect((await db.status()).backup!.gaps).toMatchObject([{ problem }]);
});

test.for(['spool', 'log'])('cluster recover reports what waits in the %s', async (place) => {
  const site = new Site();
  const volume = scratch();
  link(site.backups, volume);
  const node = await site.begin({}, QUIET);
  await insert(node.client, 1);
  const { name, index: uploaded } = await node.client.backups.flush();
  obstruct(site.backups);
  await node.client.execute('DELETE FROM t');
  if (place === 'spool') await runHere(['compact', '--skip-backup', node.url]);
  await node.shutdown();
  const flags = place === 'spool' ? [] : ['--backup', `to=${site.backups}`];
  const command = ['cluster', 'recover', '--data-dir', site.path('old'), '--yes', '--json'];
  const { warnings, keptIndex } = JSON.parse((await runHere([...command, ...flags])).stdout);
  const from = place === 'spool' ? `from index ${uploaded}` : 'up';
  expect(warnings).toEqual([
    expect.stringContaining(`${from} to index ${keptIndex}`),
    ...(place === 'log' ? [expect.stringContaining('the backup may have later writes')] : []),
  ]);

  link(site.backups, volume);
  const problem = expect.stringContaining(`indexes ${uploaded + 1} to ${keptIndex} `);
  for (let start = 0; start < 2; start++) {
    const recovered = await site.start('old', {});
    await recovered.client.backups.flush();
    const { backup } = await recovered.client.status();
    expect(backup).toMatchObject({ problem: '', gaps: [{ name, problem }] });
    await recovered.shutdown();
  }
});

test('cluster recover refuses a directory that is behind its backup, unless --before discards the rest', async () => {
  const site = new Site();
  const early = await site.begin();
  await insert(early.client, 1);
  await early.shutdown();
  cpSync(site.path('old'), site.path('behind'), { recursive: true });
  const later = await site.start('old', {});
  await insert(later.client, 2);
  await later.shutdown();
  const command = ['cluster', 'recover', '--backup', `to=${site.backups}`, '--yes'];
  const recover = (name: string, ...flags: string[]) =>
    runHere([...command, '--data-dir', site.path(name), ...flags]);

  const { code, stderr } = await recover('behind');
  expect(code).not.toBe(0);
  expect(stderr).toMatch(/nothing was changed.*quorlite restore/s);
  expect(await recover('old')).toMatchObject({ code: 0 });
  const before = /--before (\d+)/.exec(stderr)![1]!;
  expect(await recover('behind', '--before', before)).toMatchObject({ code: 0 });
  expect(await numbers((await site.start('behind')).client)).toEqual([1]);
});

test('cluster recover leaves no gap if everything was uploaded', async () => {
  const site = new Site();
  await (await site.begin()).shutdown();
  await runHere(['cluster', 'recover', '--data-dir', site.path('old'), '--yes']);
  const { client: db } = await site.start('old', {});
  await db.backups.flush();
  expect((await db.status()).backup!.gaps).toEqual([]);
});

test('a store that is empty after a restart is reported with its path, until that is acknowledged', async () => {
  const site = new Site();
  link(site.backups, scratch());
  await (await site.begin()).shutdown();
  link(site.backups, scratch());
  const error = vi.fn();
  const log = { debug() {}, info() {}, warn() {}, error };
  const { client: db } = await site.start('old', {}, { log });
  await db.backups.flush();
  expect(error.mock.calls).toMatchObject([
    [expect.stringContaining('empty'), { to: site.backups }],
  ]);
  const { gaps = [], problem } = (await db.status()).backup!;
  expect([problem, gaps]).toMatchObject(['', [{ problem: expect.stringContaining(site.backups) }]]);
  rmSync(join(site.backups, gaps[0]!.record));
  await db.backups.flush();
  expect((await db.status()).backup!.gaps).toEqual([]);
});

test('a store whose backups were deleted by command is not reported as empty', async () => {
  const { client: db } = await new Site().begin();
  const { name } = await db.backups.flush();
  await db.backups.delete({ name, force: true });
  await insert(db, 1);
  expect((await db.status()).backup!.gaps).toEqual([]);
});

/** Backs up the values 1 and 2 to a volume. Unmounting it leaves an empty, writable directory. */
async function onVolume(t: TestContext) {
  const [volume, empty, to] = [scratch(t), scratch(t), join(scratch(t), 'mount')];
  link(to, volume);
  const { client: db } = await nodeWith({ to, interval: 10, cron: 'off' }, scratch(t), t);
  await db.backups.flush();
  for (const value of [1, 2]) {
    const { index } = await db.execute(INSERT, [value]);
    await eventually(async () => (await db.status()).backup!.index >= index);
  }
  await db.backups.flush();
  return { db, to, mount: () => link(to, volume), unmount: () => link(to, empty) };
}

test.for(['before', 'after'])(
  'an unmounted period is a gap if the leader changes %s a backup has started beneath the mount point',
  async (when) => {
    const [site, volume] = [new Site(), scratch()];
    link(site.backups, volume);
    const first = await site.begin();
    const { name } = await first.client.backups.flush();
    if (when === 'before') await first.shutdown();
    link(site.backups, scratch());
    if (when === 'after') await insert(first.client, 1);
    await first.shutdown();
    const { client: db } = await site.start('old', {});
    await insert(db, 2);
    await insert(db, 3);
    link(site.backups, volume);
    await insert(db, 4);
    const problem = expect.stringContaining('not mounted');
    expect((await db.status()).backup!.gaps).toMatchObject([{ name, problem }]);
  },
);

test('a restore on a running cluster names a store that is unmounted', async (t) => {
  const { db, to, unmount } = await onVolume(t);
  const { index } = await db.backups.flush();
  await db.execute(INSERT, [3]);
  unmount();
  const message = expect.stringMatching(`missing from ${to}.*mounted`);
  for (const dryRun of [true, false]) {
    await expect(db.backups.restore({ index, dryRun })).rejects.toMatchObject({ message });
    expect((await db.backups.restore({ dryRun })).warnings).toEqual([message]);
  }
});

test('without continuous backup, a restore also names a store that is unmounted', async () => {
  const site = new Site();
  link(site.backups, scratch());
  const { client: db } = await site.begin({ continuous: false });
  link(site.backups, scratch());
  await expect(db.backups.restore({ dryRun: true })).rejects.toThrow('not mounted');
});

test('a volume that is briefly unmounted gets no hole in its log', async (t) => {
  const { db, to, mount, unmount } = await onVolume(t);
  unmount();
  await db.execute(INSERT, [3]);
  await sleep(500);
  mount();
  await db.execute(INSERT, [4]);
  await db.backups.flush();
  expect(await replayed(openServerStore(to))).toEqual([1, 2, 3, 4]);
});

/** Wraps the next upload whose key contains `folder`. Resolves after it. */
function aroundUpload(
  t: TestContext,
  method: 'create' | 'put',
  folder: string,
  before: () => void,
  after: () => void,
): Promise<void> {
  const original = FolderStore.prototype[method];
  const spy = vi.spyOn(FolderStore.prototype, method as 'create');
  t.onTestFinished(() => spy.mockRestore());
  return new Promise((resolve) => {
    spy.mockImplementation(async function (this: FolderStore, key, bytes) {
      const upload = () => Reflect.apply(original, this, [key, bytes]);
      if (!key.includes(folder)) return upload();
      spy.mockRestore();
      before();
      const result = await upload();
      after();
      resolve();
      return result;
    });
  });
}

test.for(['immediately', 'later'])(
  'an unmount during an upload of log leaves no hole if the volume returns %s',
  async (when, t) => {
    const { db, to, mount, unmount } = await onVolume(t);
    const uploaded = aroundUpload(
      t,
      'create',
      '/log/',
      unmount,
      when === 'later' ? () => {} : mount,
    );
    await db.execute(INSERT, [3]);
    await uploaded;
    await db.execute(INSERT, [4]);
    mount();
    await db.backups.flush();
    expect(await replayed(openServerStore(to))).toEqual([1, 2, 3, 4]);
  },
);

test('a full backup fails if one of its parts was written beneath the mount point', async (t) => {
  const { db, mount, unmount } = await onVolume(t);
  void aroundUpload(t, 'put', '/parts/', unmount, mount);
  await expect(db.backups.create()).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
  await db.backups.create();
  await db.backups.verify();
});

test('what was backed up beneath a mount point is a gap once the volume returns', async (t) => {
  const { db, to, mount, unmount } = await onVolume(t);
  const { name, index } = await db.backups.flush();
  unmount();
  await db.execute(INSERT, [3]);
  await db.backups.flush();
  await db.execute(INSERT, [4]);
  await db.backups.flush();
  const missing = expect.stringContaining(`missing from ${to}`);
  expect((await db.status()).backup!.gaps).toMatchObject([{ problem: missing }]);
  mount();
  await db.backups.flush();
  const problem = expect.stringContaining(`indexes ${index + 1} to`);
  expect((await db.status()).backup!.gaps).toMatchObject([{ name, problem }]);
});
