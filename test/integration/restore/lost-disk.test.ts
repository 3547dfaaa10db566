/** A node without data does not start empty beside its backups, or beside an unfinished restore. */
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import type { NodeConfig } from '../../../src/config/node-config.ts';
import { startNode } from '../../../src/runtime/node/start-node.ts';
import type { RunningNode } from '../../../src/runtime/servers/running-node.ts';
import { freePorts } from '../../support/process-cluster.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

const HAS_BACKUPS = { code: 'CONFIG_INVALID', hint: expect.stringMatching(/restore.*new path/) };
const UNFINISHED = { code: 'CONFIG_INVALID', hint: expect.stringContaining('repeat') };

/** A site whose only node has backed up the row 1, and is gone. */
async function lostSite(): Promise<Site> {
  const site = new Site();
  const node = await site.begin();
  await insert(node.client, 1);
  await node.shutdown();
  return site;
}

/** Returns a function that starts a member of one cluster, without waiting for that cluster. */
async function members(
  site: Site,
  count: number,
): Promise<(id: number, more?: NodeConfig) => Promise<RunningNode>> {
  const ports = await freePorts(count);
  const nodes = Object.fromEntries(ports.map((port, i) => [i + 1, `http://127.0.0.1:${port}`]));
  return async (id, more) => {
    const node = await startNode({
      id,
      nodes,
      listen: `127.0.0.1:${ports[id - 1]}`,
      dataDir: site.path(`node-${id}`),
      backup: site.backups,
      log: 'silent',
      sync: 'os',
      ...more,
    });
    onTestFinished(() => node.shutdown());
    return node;
  };
}

test('a node refuses to start empty beside backups, and each remedy works', async () => {
  const site = await lostSite();
  for (const name of ['command', 'option', 'empty'])
    await expect(site.start(name, {})).rejects.toMatchObject(HAS_BACKUPS);
  const shared = { dataDir: site.path('empty'), backup: site.backups, multiProcess: true };
  await expect(startNode({ ...shared, log: 'silent' })).rejects.toMatchObject(HAS_BACKUPS);

  await site.restored('command');
  expect(await numbers((await site.start('command')).client)).toEqual([1]);
  expect(await numbers((await site.start('option', { restoreIfEmpty: true })).client)).toEqual([1]);
  const newPath = { to: site.path('backups', '2') };
  await (await site.start('empty', newPath)).client.backups.flush();
  await expect(site.start('lost-again', newPath)).rejects.toMatchObject(HAS_BACKUPS);
});

test('a store that cannot be listed prevents only the first start', async () => {
  const site = new Site();
  const unreadable = { to: site.path('file') };
  writeFileSync(unreadable.to, '');
  await expect(site.start('new', unreadable)).rejects.toMatchObject({ code: 'STORAGE_FAILED' });
  await (await site.start('new')).shutdown();
  await (await site.start('new', unreadable)).client.execute('CREATE TABLE t (n)');
});

test('a node in memory serves nothing until its backup is restored', async () => {
  const site = await lostSite();
  const node = await startNode({ storage: 'memory', backup: site.backups, log: 'silent' });
  onTestFinished(() => node.shutdown());
  const db = node.client;
  const calls = [
    () => db.ready(),
    () => db.execute('CREATE TABLE t (n)'),
    () => db.query('SELECT 1', [], { consistency: 'stale' }),
    () => db.backups.flush(),
  ];
  expect(await db.backups.restore({ dryRun: true })).toMatchObject({ appliedIndex: null });
  for (const call of calls) await expect(call()).rejects.toMatchObject(HAS_BACKUPS);
  const [{ cluster } = { cluster: '' }] = await db.backups.list();
  expect(await db.backups.restore({ cluster })).toMatchObject({ cluster, undo: null });
  await insert(db, 2);
  await site.restored('successor');
  expect(await numbers((await site.start('successor')).client)).toEqual([1, 2]);
});

test('members do not bootstrap beside backups, but join a cluster that has the data', async () => {
  const site = await lostSite();
  const start = await members(site, 3);
  const [first, second] = [await start(1), await start(2), await start(3)];
  await expect(first.client.ready()).rejects.toMatchObject(HAS_BACKUPS);
  await first.client.backups.restore({});
  await expect
    .poll(() => first.service.status().members.filter(({ voter }) => voter))
    .toHaveLength(3);
  await insert(second.client, 2);

  await first.shutdown();
  rmSync(site.path('node-1'), { recursive: true });
  expect(await numbers((await start(1)).client)).toEqual([1, 2]);
});

test('the store of any member prevents the bootstrap', async () => {
  const site = await lostSite();
  const start = await members(site, 2);
  const [first, second] = [await start(1, { backup: undefined }), await start(2)];
  await expect(second.client.ready()).rejects.toMatchObject(HAS_BACKUPS);
  expect(first.service.status().members).toEqual([]);
  rmSync(site.backups, { recursive: true });
  await first.client.ready();
});

test('an unfinished restore prevents an empty start until it is repeated', async () => {
  const site = await lostSite();
  for (const name of ['command', 'option', 'old']) {
    mkdirSync(site.path(name, 'restore-unfinished'), { recursive: true });
    writeFileSync(site.path(name, 'restore-unfinished', 'identity'), 'partial');
  }
  await expect(site.start('command')).rejects.toMatchObject(UNFINISHED);
  expect((await site.restore('command', '--index', 1e9)).stderr).not.toBe('');
  await expect(site.start('command')).rejects.toMatchObject(UNFINISHED);
  const emptyStore = { to: site.path('empty'), restoreIfEmpty: true };
  await expect(site.start('option', emptyStore)).rejects.toMatchObject(UNFINISHED);

  await site.restored('command');
  const backups = { command: undefined, option: { restoreIfEmpty: true }, old: undefined };
  for (const [name, backup] of Object.entries(backups)) {
    expect(await numbers((await site.start(name, backup)).client)).toEqual([1]);
    expect(existsSync(site.path(name, 'restore-unfinished'))).toBe(false);
  }
});
