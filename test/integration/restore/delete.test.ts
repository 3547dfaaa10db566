/** `backup delete` leaves every other point restorable. */
import { readdirSync } from 'node:fs';
import { expect, test } from 'vitest';
import { newChainName } from '../../../src/backup/format/object-keys.ts';
import type { Client } from '../../../src/client/contract.ts';
import { createSystemEntropy } from '../../../src/runtime/entropy.ts';
import { openServerStore } from '../../../src/runtime/servers/backup-store.ts';
import { runHere } from '../../support/cli.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

/** Writes three rows with a full backup after each. Resolves to their indexes. */
async function history(db: Client): Promise<number[]> {
  const indexes: number[] = [];
  for (const n of [1, 2, 3]) {
    indexes.push(await insert(db, n));
    await db.backups.create();
  }
  return indexes;
}

function objects(site: Site): string[] {
  return readdirSync(site.backups, { recursive: true, encoding: 'utf8' }).sort();
}

async function names(db: Client): Promise<string[]> {
  return (await db.backups.list()).map(({ name }) => name);
}

test('deleting before a point keeps the full backup and the log that it needs', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  await insert(db, 0);
  await db.backups.create();
  const old = await insert(db, 1);
  await insert(db, 2);
  const base = (await db.backups.create()).copies.at(-1)!.index;
  const index = await insert(db, 3);
  await history(db);
  const before = objects(site);
  const planned = await db.backups.delete({ beforeIndex: index, dryRun: true });
  expect(planned).toMatchObject({ deleted: [{ fullBackups: 2, from: { index: base } }], kept: [] });
  expect(objects(site)).toEqual(before);
  const pieces = site.keys('log').length;
  expect(await db.backups.delete({ beforeIndex: index })).toEqual(planned);
  expect(site.keys('log').length).toBeLessThan(pieces);
  for (const point of [{ index }, { index: await insert(db, 4) }])
    expect(await db.backups.verify(point)).toMatchObject({ ...point, warnings: [] });
  await expect(db.backups.verify({ index: old })).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('deleting before a point removes an earlier backup that never had a full backup', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  const { clusterId } = await db.status();
  // Retention, which runs in the background, would remove a much older one.
  const [earlier, later] = [-60_000, 60_000].map((offset) =>
    newChainName(clusterId, Date.now() + offset, createSystemEntropy()),
  );
  for (const name of [earlier, later])
    await openServerStore(site.backups).put(`${name}/log/0/1`, Uint8Array.of(1));
  const { deleted } = await db.backups.delete({ before: '0s ago' });
  expect(deleted).toContainEqual({ name: earlier, fullBackups: 0, bytes: 0, from: null });
  expect(objects(site).join()).not.toContain(`${earlier}/log/0/1`);
  expect(objects(site).join()).toContain(later);
});

test('the last backup needs force, and a new one starts afterwards', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  await history(db);
  const [name] = await names(db);
  await expect(db.backups.delete({ name })).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await db.backups.delete({ beforeIndex: 1e9 })).toMatchObject({
    deleted: [{ name, fullBackups: 3 }],
    kept: [{ name, needs: 'force' }],
  });
  await db.backups.verify();
  await db.execute('INSERT INTO t (n) VALUES (4)');
  await db.backups.delete({ name, force: true });
  expect(objects(site).join()).not.toContain(name);
  await db.backups.restore({});
  expect(await numbers(db)).toEqual([1, 2, 3, 4]);
});

test('the undo point survives force, until it is discarded', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  const [index] = await history(db);
  await insert(db, 4);
  const { undo } = await db.backups.restore({ index });
  await history(db);
  const [name] = await names(db);
  await expect(db.backups.delete({ name, force: true })).rejects.toMatchObject({
    code: 'CONFLICT',
  });
  expect(await db.backups.delete({ beforeIndex: 1e9, force: true })).toMatchObject({
    deleted: [{ fullBackups: 3 }],
    kept: [{ name, needs: 'discardUndo' }],
  });
  await db.backups.verify(undo!);
  await db.backups.delete({ beforeIndex: 1e9, discardUndo: true });
  await expect(db.backups.verify(undo!)).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('backups from before a restore are deleted, those of other clusters only on request', async () => {
  const site = new Site();
  const lost = await site.begin();
  await insert(lost.client, 1);
  await lost.shutdown();
  await site.restored('new');
  const other = await site.startBeside('other');
  const { name: foreign, cluster } = await other.client.backups.create();
  await other.shutdown();
  const { client: db } = await site.start('new', {});
  const { name: own } = await db.backups.flush();
  const [predecessor] = await names(db);
  expect((await db.backups.delete({ name: predecessor, dryRun: true })).deleted).toHaveLength(1);
  const { deleted } = await db.backups.delete({ before: new Date() });
  expect(deleted).toMatchObject([{ name: predecessor, from: null }]);
  expect(await names(db)).toEqual([foreign, own]);

  const local = (...args: string[]) =>
    runHere(['backup', 'delete', '--from', site.backups, ...args]);
  const older = ['--before-index', '1000000'];
  expect((await local(...older)).code).toBe(1);
  expect(await local(foreign)).toMatchObject({ code: 1, stderr: expect.stringMatching(/--force/) });
  expect((await local(...older, '--cluster', cluster)).code).toBe(0);
  expect(await names(db)).toEqual([foreign, own]);
  expect((await local(...older, '--cluster', cluster, '--force')).code).toBe(0);
  expect(await names(db)).toEqual([own]);
  await db.backups.verify();
});

test.each([true, false])('a damaged full backup replaces none; continuous: %s', async (on) => {
  const site = new Site();
  const { client: db } = await site.begin({ continuous: on });
  await history(db);
  const { name, copies } = (await db.backups.list()).at(-1)!;
  const { index } = copies.at(-1)!;
  site.damage(site.keys('parts').findLast((key) => key.startsWith(name))!);
  const before = objects(site);
  await expect(db.backups.delete({ beforeIndex: index })).rejects.toMatchObject({
    code: 'CORRUPT',
    outcome: 'not-applied',
  });
  expect(objects(site)).toEqual(before);
});

test('an incomplete or mistyped selection deletes nothing', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  await history(db);
  const [name] = await names(db);
  const before = objects(site);
  const refused = [
    [{}, 'BAD_REQUEST'],
    [{ name, beforeIndex: 5 }, 'BAD_REQUEST'],
    [{ before: '7d' }, 'BAD_REQUEST'],
    [{ before: '2999-01-01T00:00Z' }, 'BAD_REQUEST'],
    [{ before: new Date(Number.NaN) }, 'BAD_REQUEST'],
    [{ beforeIndex: 1e9, cluster: '' }, 'BAD_REQUEST'],
    [{ name: '' }, 'NOT_FOUND'],
    [{ name: name!.slice(0, -1) }, 'NOT_FOUND'],
  ] as const;
  for (const [request, code] of refused)
    await expect(db.backups.delete({ ...request, force: true })).rejects.toMatchObject({ code });
  expect(objects(site)).toEqual(before);
});
