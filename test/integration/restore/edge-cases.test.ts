/**
 * Tests backup stores that look healthier than they are, and restore requests that are easy to get
 * wrong.
 */
import { cpSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { runHere } from '../../support/cli.ts';
import { eventually } from '../../support/process-cluster.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

test("the backup of a cloned disk is not mistaken for the original's", async () => {
  const site = new Site();
  await (await site.begin()).shutdown();
  cpSync(site.path('old'), site.path('clone'), { recursive: true });
  const { client: db } = await site.start('old', {});
  await insert(db, 1);
  const { client: clone } = await site.start('clone', {});
  await insert(clone, 7);
  await insert(db, 2);
  const index = await insert(db, 3);
  for (const n of [8, 9, 10]) await insert(clone, n);
  expect((await site.restore('new')).stderr).toContain('overlap');
  await site.restored('new', '--cluster', (await db.backups.flush()).name);
  expect(await numbers((await site.start('new')).client)).toEqual([1, 2, 3]);
  await db.backups.restore({ index });
  expect(await numbers(db)).toEqual([1, 2, 3]);
});

test('a restored copy does not succeed an idle original that is still running', async () => {
  const site = new Site();
  const original = await site.begin();
  await insert(original.client, 1);
  const copy = await site.start('staging', { restoreIfEmpty: true });
  await insert(copy.client, 7);
  const { name } = await copy.client.backups.flush();
  await copy.shutdown();
  await original.client.backups.flush();
  expect((await site.restore('new')).stderr).toMatch(/several clusters[\s\S]*--cluster/);
  await original.client.backups.delete({ name, force: true });
  await site.restored('new');
  expect(await numbers((await site.start('new')).client)).toEqual([1]);
});

test('--if-empty fails if the full backup was deleted', async () => {
  const site = new Site();
  const node = await site.begin();
  const { name } = await node.client.backups.flush();
  await node.shutdown();
  rmSync(site.path('backups', name, 'base'), { recursive: true });
  expect(await site.restore('new', '--if-empty')).toMatchObject({
    code: 1,
    stderr: expect.stringContaining('is missing'),
  });
});

test.each([true, false])(
  'a flush into an emptied store can be restored; continuous: %s',
  async (continuous) => {
    const site = new Site();
    const { client: db } = await site.begin({ continuous });
    const index = await insert(db, 1);
    rmSync(site.backups, { recursive: true });
    await db.backups.flush();
    expect((await site.restored('new')).index).toBeGreaterThanOrEqual(index);
  },
);

test('a corrupt manifest fails verification only until there is a newer full backup', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  await insert(db, 1);
  const { name } = await db.backups.create();
  const key = `${name}/base/${readdirSync(site.path('backups', name, 'base'))
    .sort()
    .at(-1)}`;
  await insert(db, 2);
  await db.backups.create();
  site.damage(key, 30);
  expect((await db.backups.verify()).warnings).toEqual([expect.stringContaining(key)]);
  site.damage(
    `${name}/base/${readdirSync(site.path('backups', name, 'base'))
      .sort()
      .at(-1)}`,
    30,
  );
  await expect(db.backups.verify()).rejects.toMatchObject({ code: 'CORRUPT' });
});

test('an outdated full backup does not count for a later time or as a recent verification', async () => {
  const { client: db } = await new Site().begin({ continuous: false });
  await db.execute('INSERT INTO t (n) VALUES (1)');
  await eventually(async () => (await db.status()).backup!.lagMs > 50);
  await expect(db.backups.restore({ at: new Date() })).rejects.toThrow('no backup covers');
  await db.backups.verify();
  const values = new Map((await db.metrics()).map(({ name, value }) => [name, value]));
  expect(values.get('quorlite_backup_verified_age_ms')).toBe(values.get('quorlite_backup_lag_ms'));
});

test('common mistakes in naming the backup source get a corrective hint', async () => {
  const site = new Site();
  const { name } = await (await site.begin()).client.backups.flush();
  writeFileSync(site.path('today.tar'), '');
  const said = async (...words: string[]) =>
    (await runHere(['restore', '--dry-run', ...words])).stderr;
  expect(await said(site.backups)).toContain('with --from');
  expect(await said('--from', site.path('today.tar'))).toContain('tar -xf');
  expect(await said('--from', site.path('backups', name))).toContain(`--cluster ${name}`);
});
