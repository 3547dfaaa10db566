/** Restores and verifications by a running node, from real backups. Faults of the cluster are in `simulator/restore.test.ts`. */
import { readdirSync, rmSync } from 'node:fs';
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/contract.ts';
import { FEATURE_LEVELS } from '../../../src/wire/feature-level.ts';
import { runHere } from '../../support/cli.ts';
import { eventually } from '../../support/process-cluster.ts';
import { insert, numbers, Site } from '../../support/restores.ts';

async function metric(db: Client, name: string): Promise<number> {
  return (await db.metrics()).find((one) => one.name === `quorlite_${name}`)!.value;
}

test.each([true, false])(
  'the undo point has every acknowledged write; continuous: %s',
  async (continuous) => {
    const site = new Site();
    const { client: db } = await site.begin({ continuous });
    const index = await insert(db, 0);
    expect(await db.backups.restore({ index, dryRun: true })).toMatchObject({ index, undo: null });
    const written: number[] = [];
    let isDone = false;
    const restoring = db.backups.restore({ index }).finally(() => (isDone = true));
    while (!isDone) {
      await db.execute('INSERT INTO t (n) VALUES (1)').then(
        (result) => written.push(result.index),
        (error) => expect(error.code).toBe('OVERLOADED'),
      );
    }
    const { undo, appliedIndex } = await restoring;
    expect(await numbers(db)).toHaveLength(1 + written.filter((at) => at > appliedIndex!).length);
    await db.backups.restore(undo!);
    expect(await numbers(db)).toHaveLength(1 + written.filter((at) => at < appliedIndex!).length);
    expect(readdirSync(site.path('old')).join()).not.toContain('restoring');
  },
);

test.each([-1, -2])('the undo point does not depend on a corrupt log segment, %i', async (at) => {
  const site = new Site();
  const { client: db } = await site.begin();
  const index = await insert(db, 1);
  await insert(db, 2);
  await insert(db, 3);
  site.damage(site.keys('log').at(at)!);
  const { undo } = await db.backups.restore({ index });
  await db.backups.restore(undo!);
  expect(await numbers(db)).toEqual([1, 2, 3]);
});

test('every point around a restore can be restored, and large writes work afterwards', async () => {
  const site = new Site();
  const { client: db } = await site.begin();
  const index = await insert(db, 1);
  await insert(db, 2);
  const { undo, appliedIndex } = await db.backups.restore({ index });
  await db.batch('CREATE TABLE large AS SELECT randomblob(2000000)');
  await db.execute('VACUUM');
  const { index: last } = await db.backups.flush();
  expect((await db.backups.verify()).verifiedIndex).toBe(last);
  for (let at = undo!.index; at <= appliedIndex!; at++) {
    await site.restored(`i${at}`, '--index', at);
    const { client: copy } = await site.start(`i${at}`);
    await copy.execute('INSERT INTO t (n) VALUES (3)');
    expect(await numbers(copy)).toEqual(at === appliedIndex ? [1, 3] : [1, 2, 3]);
  }
});

test("a new cluster restores another cluster's backups over HTTP, and can undo it", async () => {
  const site = new Site();
  const old = await site.begin();
  await insert(old.client, 1);
  const { client: db, url } = await site.startBeside('new', {
    listen: '127.0.0.1:0',
    secretApi: 'a'.repeat(32),
  });
  const post = (path: string, body: unknown, token = 'a'.repeat(32)): Promise<Response> =>
    fetch(url + path, {
      method: 'POST',
      headers: { 'content-type': 'application/json', authorization: `Bearer ${token}` },
      body: JSON.stringify(body),
    });
  const cluster = old.service.status().clusterId;
  expect((await post('/v1/restore', { cluster }, 'b')).status).toBe(401);
  const wrong = [
    { source: 'x' },
    { at: 'noon' },
    { at: '2999-01-01T00:00Z' },
    { at: '1m ago', index: 3 },
    { cluster: '..' },
    { key: 'x' },
  ];
  for (const body of wrong) expect((await post('/v1/restore', body)).status).toBe(400);
  expect(await (await post('/v1/backups/verify', { cluster })).json()).toMatchObject({ cluster });
  const { undo } = (await (await post('/v1/restore', { cluster })).json()) as { undo: object };
  expect(await numbers(db)).toEqual([1]);
  expect((await post('/v1/restore', undo)).status).toBe(200);
  expect(await db.query('SELECT * FROM sqlite_schema')).toEqual([]);
});

test('a backup with another numberBinding is restored only once the setting matches', async () => {
  const { client: db } = await new Site().begin();
  const index = await insert(db, 1);
  await db.settings.set({ numberBinding: 0 });
  await insert(db, 2);
  await expect(db.backups.restore({ index })).rejects.toMatchObject({ code: 'NOT_SUPPORTED' });
  await db.settings.set({ numberBinding: 1 });
  await db.backups.restore({ index });
  expect(await numbers(db)).toEqual([1]);
});

test('a backup of a higher feature level is rejected', async () => {
  const site = new Site();
  const { client: newer } = await site.begin();
  await newer.settings.set({ numberBinding: 0 });
  await insert(newer, 1);
  const { clusterId: cluster } = await newer.status();
  const { client: db } = await site.startBeside('new', { featureLevel: FEATURE_LEVELS[1] - 1 });
  await db.ready();
  await expect(db.backups.restore({ cluster })).rejects.toMatchObject({
    code: 'NOT_SUPPORTED',
    message: expect.stringContaining(`feature level ${FEATURE_LEVELS[1]}`),
  });
});

test('a concurrent restore, a mistyped option and a missing --yes are rejected', async () => {
  const { client: db, url } = await new Site().begin({}, { listen: '127.0.0.1:0' });
  const index = await insert(db, 1);
  const both = await Promise.allSettled([
    db.backups.restore({ index }),
    db.backups.restore({ index }),
  ]);
  expect(both).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'CONFLICT' } }]);
  await expect(db.backups.restore({ dryrun: true } as object)).rejects.toThrow('dryrun');
  await expect(db.backups.restore({ at: new Date(Number.NaN) })).rejects.toThrow('at must be');
  expect((await runHere(['backup', 'verify', url])).stdout).toContain('matches the recorded hash');
  expect((await runHere(['restore', url])).stderr).toContain('--yes');
  expect((await runHere(['restore', url, '--yes', '--from', 'x'])).stderr).toContain('not both');
});

test('an external verification updates the metric, and a scheduled one detects corruption and takes a new full backup', async () => {
  const site = new Site();
  const node = await site.begin();
  await insert(node.client, 1);
  expect(await metric(node.client, 'backup_verified_age_ms')).toBe(-1);
  await node.shutdown();
  expect((await runHere(['backup', 'verify', '--from', site.backups])).stdout).toContain(
    'matches the recorded hash',
  );
  const again = await site.start('old', {});
  await eventually(async () => (await metric(again.client, 'backup_verified_age_ms')) > 0);
  await again.shutdown();
  rmSync(site.path('backups', 'proofs'), { recursive: true });
  site.damage(site.keys('parts').at(-1)!);
  const { client: db } = await site.start('old', { verifyEvery: '1h' });
  await eventually(async () => (await metric(db, 'backup_ok')) === 0);
  await expect
    .poll(async () => (await db.status()).backup!.problem)
    .toContain('verification failed');
  await eventually(() => db.backups.verify().then(Boolean, () => false));
  await eventually(async () => (await metric(db, 'backup_ok')) === 1);
});
